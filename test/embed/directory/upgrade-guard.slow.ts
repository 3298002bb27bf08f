/** `loglog upgrade` after the next release was installed in place, while a process of this one is still running. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { cp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises';
import { join, relative } from 'node:path';
import t from 'tap';
import { packageVersion } from '../../../proto/generated.js';
import { current, loglog } from '../../compat/releases.js';
import { owned } from '../../support/processes.js';
import { temporaryDirectory } from '../../support/temporary.js';

const nextVersion = '99.0.0';

const program = `
  import { open } from '@loglog/loglog';
  const { keys } = await open({ directory: 'data' });
  const write = async () => process.send(await keys.set('key', 1));
  process.on('message', write);
  await write();`;

/** Installs this build under the number of any release. */
async function install(version: string, project: string): Promise<void> {
  const [built, dist] = [join(current.root, 'dist'), join(project, 'dist')];
  const filter = (path: string) => !/^(test|bench)$|\.(map|ts|cache)$/.test(relative(built, path));
  await rm(dist, { recursive: true, force: true });
  cpSync(built, dist, { recursive: true, filter });
  await cp(join(current.root, 'package.json'), join(project, 'package.json'));
  for (const name of await readdir(join(dist, 'bundle'))) {
    const path = join(dist, 'bundle', name);
    const source = await readFile(path, 'utf8');
    await writeFile(path, source.replace(/(?<=packageVersion = ")[^"]+/, version));
  }
}

t.test('an earlier worker prevents the upgrade, as the owner and when attached', async (t) => {
  const cwd = await temporaryDirectory(t);
  const run = (...args: string[]) => loglog(current, ...args, '--data', join(cwd, 'data'));
  await install(packageVersion, cwd);
  await symlink(join(current.root, 'node_modules'), join(cwd, 'node_modules'), 'junction');
  await writeFile(join(cwd, 'app.js'), program);
  const start = async () => {
    const child = owned(t, fork('app.js', { cwd, execArgv: [], env: {}, silent: true }));
    await once(child, 'message');
    return {
      write: () => (child.send('write'), once(child, 'message')),
      kill: () => (child.kill('SIGKILL'), once(child, 'close')),
    };
  };
  const [web, worker] = [await start(), await start()];
  await install(nextVersion, cwd);
  await web.kill();
  await worker.write();
  const { nodes } = JSON.parse(await run('status', '--json'));
  t.equal(nodes[0].version, nextVersion, 'the worker runs the installed node');
  const refusal = /a process of an earlier release has the data directory open/;
  await t.rejects(run('upgrade', '--yes'), refusal);
  await worker.kill();

  await start();
  await install(packageVersion, cwd);
  const attached = await start();
  await t.rejects(run('upgrade', '--yes'), refusal);
  await attached.kill();
  t.match(await run('upgrade', '--yes'), /complete/);
});
