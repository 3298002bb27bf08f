/** A script that runs as root in the data directory of a service. */
import { spawn, spawnSync } from 'node:child_process';
import { lstatSync, readdirSync } from 'node:fs';
import { chmod, chown, link, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { assignOwner, preserveOwner } from '../../../common/file-owner.js';
import { savedLeadIn } from '../../../embed/clock-lead.js';
import { loglogProgram } from '../../support/program.js';
import { resultOf } from '../../cli/shell.js';
import { temporaryDirectory } from '../../support/temporary.js';

const skip = process.geteuid?.() !== 0 && 'needs root';
const service = 4321;

async function runScript(
  directory: string,
  body: string,
  prefix: readonly string[] = [],
): Promise<string> {
  const program = `
    import { open } from '${new URL('../../../index.js', import.meta.url).href}';
    process.umask(0o077);
    const { keys, client, streams, close } = await open({ directory: process.argv[1] });
    ${body}`;
  const node = [process.execPath, '--input-type=module', '-e', program, directory];
  const child = spawn('env', [...prefix, ...node]);
  return (await resultOf(child)).stderr;
}

const namesIn = (directory: string): string[] =>
  readdirSync(directory, { recursive: true, encoding: 'utf8' });

for (const [state, ending] of [
  ['used', 'await close()'],
  ['used', "process.kill(process.pid, 'SIGKILL')"],
  ['empty', "process.kill(process.pid, 'SIGKILL')"],
]) {
  t.test(`new files belong to the service: ${state} directory, ${ending}`, { skip }, async (t) => {
    const directory = await temporaryDirectory(t);
    if (state === 'used') t.equal(await runScript(directory, 'await close()'), '');
    for (const name of ['.', ...namesIn(directory)])
      await chown(join(directory, name), service, service);
    const work = `
      await keys.set('key', 1);
      await streams.create('large', { content: Buffer.alloc(2 ** 20) });
      await client.logs.create('named');
      await client.log('named').append('entry');`;
    t.equal(await runScript(directory, work + ending), '');
    t.ok(namesIn(directory).includes('jobs/CURRENT'));
    const isForeign = (name: string): boolean => {
      const { uid, gid } = lstatSync(join(directory, name));
      return uid !== service || gid !== service;
    };
    t.same(namesIn(directory).filter(isForeign), []);
  });
}

const withoutSetpriv = skip || (spawnSync('setpriv', ['-V']).status !== 0 && 'needs setpriv');

t.test('root with only CAP_CHOWN keeps its files', { skip: withoutSetpriv }, async (t) => {
  const directory = await temporaryDirectory(t);
  await chown(directory, service, service);
  await chmod(directory, 0o777);
  const confined = ['setpriv', '--bounding-set=-all,+chown', '--inh-caps=-all'];
  t.equal(await runScript(directory, "await keys.set('key', 1).then(close)", confined), '');
});

t.test('root runs commands on a volume of another user', { skip: withoutSetpriv }, async (t) => {
  const directory = await temporaryDirectory(t);
  await chown(directory, service, service);
  t.equal(await runScript(directory, 'await close()'), '');
  const set = [process.execPath, loglogProgram, 'keys', 'set', 'a', '1', '--data', directory];
  t.equal((await resultOf(spawn('env', set))).status, 0);
  t.same(
    namesIn(directory).filter((name) => lstatSync(join(directory, name)).uid !== service),
    [],
  );
  const confined = spawn('setpriv', ['--bounding-set=-chown', '--inh-caps=-all', ...set]);
  t.match(await resultOf(confined), { status: 7, stderr: /run the command as its user/ });
});

t.test('a link gives the service no file outside its directory', { skip }, async (t) => {
  const [directory, outside] = [await temporaryDirectory(t), await temporaryDirectory(t)];
  await chown(directory, service, service);
  t.teardown(preserveOwner(directory, directory));
  for (const name of ['a', 'b', 'c']) await writeFile(join(outside, name), '');
  await symlink(join(outside, 'a'), join(directory, 'symbolic'));
  await link(join(outside, 'b'), join(directory, 'hard'));
  await symlink(outside, join(directory, 'parent'));
  await writeFile(join(directory, 'own'), '');
  for (const name of ['symbolic', 'hard', 'parent/c', 'own']) assignOwner(join(directory, name));
  await symlink(join(outside, 'a'), join(directory, 'clock-lead'));
  savedLeadIn(directory).save(5000);
  t.equal(lstatSync(join(directory, 'clock-lead')).uid, service);
  t.equal(lstatSync(join(outside, 'a')).size, 0);
  t.same(
    namesIn(outside).map((name) => lstatSync(join(outside, name)).uid),
    [0, 0, 0],
  );
  t.equal(lstatSync(join(directory, 'own')).uid, service);
});

/** Runs a process of another user in the group `service`, and returns its error. */
async function runAs(uid: number, directory: string, umask: string): Promise<string> {
  const program = `
    import { open } from '${new URL('../../../index.js', import.meta.url).href}';
    process.umask(${umask});
    await open({ directory: process.argv[1] }).then(
      ({ keys, close }) => keys.increment('runs').then(close),
      ({ message }) => console.error(message),
    );`;
  const user = [`--reuid=${uid}`, `--regid=${service}`, '--clear-groups'];
  const node = [process.execPath, '--input-type=module', '-e', program, directory];
  return (await resultOf(spawn('setpriv', [...user, ...node]))).stderr;
}

const readsPackage = [
  '--reuid=1',
  '--regid=1',
  '--clear-groups',
  'test',
  '-r',
  fileURLToPath(import.meta.url),
];
const withoutUsers =
  withoutSetpriv ||
  (spawnSync('setpriv', readsPackage).status !== 0 && 'other users cannot read the package');

t.test('a second user of the group is told how to share', { skip: withoutUsers }, async (t) => {
  for (const [name, mode] of [
    ['.', 640],
    ['new', 700],
  ] as const) {
    const volume = await temporaryDirectory(t);
    await chmod(volume, 0o777);
    const directory = join(volume, name);
    t.equal(await runAs(1001, directory, '0o022'), '');
    const message = await runAs(1002, directory, '0o002');
    t.match(message, new RegExp(`has mode ${mode}, and belongs to user 1001`));
    t.notMatch(message, 'chown');
    t.equal(spawnSync('sh', ['-c', message.split('as root: ')[1] ?? 'false']).status, 0);
    for (const uid of [1002, 1001]) t.equal(await runAs(uid, directory, '0o002'), '');
  }
});
