/** A signal gives the running jobs of `open` their time. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Test } from 'tap';
import t from 'tap';
import { open } from '../../index.js';
import { owned } from '../support/processes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { textOf } from '../streams/simulated-streams.js';

const hosts = {
  'has no handler': '',
  'closes its worker':
    "process.once('SIGTERM', () => worker.close().then(() => streams.append('done', '!')));",
  'closes the instance': "process.once('SIGTERM', close);",
};

async function start(t: Test, directory: string, jobMs: number, host = '') {
  const source = `
    import { setTimeout } from 'node:timers/promises';
    import { open } from '${new URL('../../index.js', import.meta.url).href}';
    const { streams, close } = await open({ directory: process.argv[1] });
    for (const path of ['jobs', 'done']) await streams.create(path, { contentType: 'text/plain' });
    const worker = await streams.consume('g', { prefix: 'jobs' }, async ({ data, signal }) => {
      console.log('started');
      await setTimeout(${jobMs}, undefined, { signal });
      await streams.append('done', data);
    });
    ${host}
    for (const job of ['a', 'b']) await streams.append('jobs', job);`;
  const child = owned(
    t,
    spawn(process.execPath, ['--input-type=module', '--eval', source, directory]),
  );
  await once(child.stdout, 'data');
  return child;
}

t.jobs = 4;

for (const [name, host] of Object.entries(hosts))
  t.test(`on SIGTERM, a job of 6 s finishes if the host ${name}`, async (t) => {
    const directory = await temporaryDirectory(t);
    const child = await start(t, directory, 6000, host);
    await new Promise((resolve) => setTimeout(resolve, 200));
    child.kill('SIGTERM');
    t.same(await once(child, 'exit'), host === '' ? [null, 'SIGTERM'] : [0, null]);
    await using instance = await open({ directory });
    t.equal(await textOf(instance.streams.read('done')), host.includes('!') ? 'a!' : 'a');
    t.has(await instance.streams.groups.list(), [{ pendingBytes: 1, leased: 0, retrying: 0 }]);
  });

t.test('a second Ctrl-C aborts the jobs', async (t) => {
  const directory = await temporaryDirectory(t);
  const child = await start(t, directory, 20_000);
  const repeating = setInterval(() => child.kill('SIGINT'), 300);
  t.same(await once(child, 'exit'), [null, 'SIGINT']);
  clearInterval(repeating);
  await using instance = await open({ directory });
  t.has(await instance.streams.groups.list(), [{ pendingBytes: 2, leased: 0, retrying: 0 }]);
});

t.test('a signal during open applies to the instance', async (t) => {
  const source = `
    import { open } from '${new URL('../../index.js', import.meta.url).href}';
    process.once('SIGTERM', () => {});
    const opening = open({ directory: process.argv[1] });
    process.kill(process.pid, 'SIGTERM');
    const { keys, streams } = await opening;
    await streams.consume('g', { prefix: 'jobs' }, () => {});
    await keys.set('last', 'write');`;
  const directory = await temporaryDirectory(t);
  const args = ['--input-type=module', '--eval', source, directory];
  t.same(await once(owned(t, spawn(process.execPath, args)), 'exit'), [0, null]);
  await using instance = await open({ directory });
  t.has(await instance.keys.get('last'), { value: 'write' });
});

t.test('without a handler, a signal during open ends the process before it serves', async (t) => {
  const source = `
    import { open } from '${new URL('../../index.js', import.meta.url).href}';
    const opening = open({ directory: process.argv[1] });
    process.kill(process.pid, 'SIGTERM');
    await opening;
    process.exit(7);`;
  const args = ['--input-type=module', '--eval', source, await temporaryDirectory(t)];
  t.same(await once(owned(t, spawn(process.execPath, args)), 'exit'), [null, 'SIGTERM']);
});
