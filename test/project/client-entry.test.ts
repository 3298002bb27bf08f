/** What a program loads that only talks to a cluster. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import t from 'tap';
import { readText, repositoryRoot } from './repository.js';

/** Prints the URL of every module that V8 parses while the entry is imported. */
const program = `
  import { Session } from 'node:inspector';
  const session = new Session();
  session.connect();
  session.on('Debugger.scriptParsed', ({ params }) => console.log(params.url));
  session.post('Debugger.enable');
  await import(process.argv[1]);`;

async function modulesOf(entry: string): Promise<string[]> {
  const args = ['--input-type=module', '--eval', program, entry];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: repositoryRoot });
  return [...new Set(stdout.split('\n'))].filter((url) => /^file:.*\/dist\//.test(url));
}

t.test('the client comes without the server, the machines and the streams', async (t) => {
  const names = (await modulesOf('@loglog/loglog/client')).map((url) => url.split('/dist/')[1]);
  t.same(names, ['client/index.js', 'bundle/client.js']);
  t.notMatch(readText('dist/bundle/client.js'), /^\/\/ .*dist\/(server|streams|machine)\//m);
  t.match(readText('dist/bundle/main.js'), /^\/\/ .*dist\/(server|streams|machine)\//m);
});
