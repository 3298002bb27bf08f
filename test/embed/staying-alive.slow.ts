/** After a signal, every public call keeps the process alive, whenever it began, and no longer than it lasts. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { Machine, open } from '../../index.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { publicCalls, withoutRow } from './public-calls.js';

t.jobs = 3;

const cellMsMax = 60_000;

async function startOwner(t: Test, directory: string) {
  const source = `
    import { open } from '${new URL('../../index.js', import.meta.url).href}';
    const { node } = await open({ directory: process.argv[1], listen: '127.0.0.1:0' });
    console.log(node.address);`;
  const child = owned(
    t,
    spawn(process.execPath, ['--input-type=module', '--eval', source, directory]),
  );
  return { child, address: String(await once(child.stdout, 'data')).trim() };
}

for (const mode of ['as the owner', 'attached', 'as a client of a cluster'])
  t.test(mode, async (t) => {
    const directory = await temporaryDirectory(t);
    const owner = mode === 'as the owner' ? undefined : await startOwner(t, directory);
    const options =
      mode === 'as a client of a cluster' ? { cluster: owner?.address } : { directory };
    const main = fileURLToPath(new URL('staying-alive-main.js', import.meta.url));
    const args = [main, JSON.stringify(options), ...(owner ? [String(owner.child.pid)] : [])];
    const child = owned(t, spawn(process.execPath, args));
    let [output, errors] = ['', ''];
    child.stdout.on('data', (data: Buffer) => (output += data.toString()));
    child.stderr.on('data', (data: Buffer) => (errors += data.toString()));
    // A cell that hangs is then named by the last line.
    const watchdog = setTimeout(() => child.kill('SIGKILL'), cellMsMax);
    child.stdout.on('data', () => watchdog.refresh());
    const exit = await once(child, 'close');
    clearTimeout(watchdog);
    if (owner?.child.kill('SIGKILL') === true) await once(owner.child, 'exit');
    const lines = output.trim().split('\n');
    t.same(
      lines.filter((line) => line.includes('COUNTED')),
      [],
    );
    t.same([lines.at(-1), exit], ['finished', [0, null]], 'it exits after the last call', {
      errors,
    });
  });

t.test('every public method has a row', async (t) => {
  await using loglog = await open({ temporary: true });
  const { client, streams, keys, locks, node } = loglog;
  const rows = Object.keys(await publicCalls(loglog)).map((row) => row.split(' ')[0]);
  const known = new Set([...rows, ...Object.values(withoutRow).flat()]);
  const instances = {
    Client: client,
    Logs: client.logs,
    Cursor: client.cursor('c'),
    Writer: client.writer(),
    Streams: streams,
    Groups: streams.groups,
    Keys: keys,
    Locks: locks,
    Node: node,
    Machine: Object.create(Machine.prototype) as object,
  };
  const methods = Object.entries(instances).flatMap(([type, instance]) =>
    Object.entries(Object.getOwnPropertyDescriptors(Object.getPrototypeOf(instance)))
      .filter(([name, { value }]) => name !== 'constructor' && typeof value === 'function')
      .map(([name]) => `${type}.${name}`),
  );
  t.ok(methods.includes('Keys.get'));
  t.same(
    methods.filter((method) => !known.has(method)),
    [],
  );
});
