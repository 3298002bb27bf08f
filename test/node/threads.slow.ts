/** A node in a thread of its own. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { Node } from '../../index.js';
import { EmbeddedCluster } from '../harness/embedded-cluster.js';
import { temporaryDirectory } from '../harness/temporary.js';
import type { Measured } from './steady-writer.js';

const writerProgram = fileURLToPath(new URL('steady-writer.js', import.meta.url));

/** Longer than it takes the others to elect another leader. */
const blockedMs = 1500;

/** An idle machine answers in a few milliseconds. */
const waitMsMax = 400;

function compute(durationMs: number): void {
  const endMs = performance.now() + durationMs;
  while (performance.now() < endMs);
}

t.test('an application that computes does not hold up the writers of others', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, { thread: true, electionTimeoutMs: 500 });
  const leader = await cluster.leader();
  const before = await leader.status();
  const writer = fork(writerProgram, cluster.addresses);
  t.teardown(() => writer.kill());
  await once(writer, 'message');
  compute(blockedMs);
  writer.send('stop');
  const [{ count, longestMs }] = (await once(writer, 'message')) as [Measured];
  const { role, term } = await leader.status();
  t.same({ role, term }, { role: 'leader', term: before.term });
  t.ok(longestMs < waitMsMax, `${count} appends, the longest took ${longestMs} ms`);
});

for (const thread of [true, false]) {
  t.test(`an application hears who leads, ${thread ? 'from' : 'without'} a thread`, async (t) => {
    const directory = await temporaryDirectory(t);
    const node = await Node.start({ id: 'n1', clusterName: 'test', directory, thread });
    t.teardown(() => node.stop());
    const leader = await new Promise((resolve) =>
      node.on('leader', (change) => change.leader && resolve(change.leader)),
    );
    t.same(leader, { id: 'n1', address: 'local:n1' });
  });
}

t.test('a node in a thread logs, stops, and says why it cannot start', async (t) => {
  const lines: string[] = [];
  const note = (_: object, message: string) => void lines.push(message);
  const logger = { debug: note, info: note, warn: note, error: note };
  const directory = await temporaryDirectory(t);
  const options = { id: 'n1', clusterName: 'test', directory, logger };
  const node = await Node.start(options);
  const client = node.client();
  await client.append('hello');
  t.ok(lines.includes('serving'));

  const again = Node.start(options);
  await t.rejects(again, { code: 'DIRECTORY_IN_USE' });

  await Promise.all([node.stop(), node.stop()]);
  await t.rejects(node.status(), { code: 'SHUTTING_DOWN', outcome: 'none' });
  await client.close({ timeoutMs: 0 });

  const restarted = await Node.start(options);
  t.ok((await restarted.status()).commitOffset > 0);
  await restarted.stop();
});
