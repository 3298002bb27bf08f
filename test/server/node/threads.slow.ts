/** A node in a thread of its own. */
import { spawnSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import { Node } from '../../../index.js';
import { EmbeddedCluster } from '../../support/embedded-cluster.js';
import { stableElectionTimeoutMs } from '../../support/stable-leader.js';
import { temporaryDirectory } from '../../support/temporary.js';

const writerProgram = fileURLToPath(new URL('steady-writer.js', import.meta.url));

/** The longest that a follower waits before it campaigns. */
const blockedMs = 2 * stableElectionTimeoutMs;

t.test(
  'an application that blocks its thread does not hold up the writers of others',
  async (t) => {
    const options = { thread: true, electionTimeoutMs: stableElectionTimeoutMs };
    const cluster = await EmbeddedCluster.start(t, 3, options);
    const leader = await cluster.leader();
    const before = await leader.status();
    // This thread is blocked until the writer exits, so an append that needs it never completes.
    const args = [writerProgram, String(blockedMs), ...cluster.addresses];
    const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    t.equal(status, 0, stderr);
    t.ok(Number(stdout) > 1, `${stdout.trim()} appends`);
    const { role, term } = await leader.status();
    t.same({ role, term }, { role: 'leader', term: before.term });
  },
);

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
