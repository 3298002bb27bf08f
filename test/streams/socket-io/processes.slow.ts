/** Applications in processes of their own, which are killed and stopped while they broadcast. */
import type { ChildProcess } from 'node:child_process';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { fileURLToPath } from 'node:url';
import type { Test } from 'tap';
import t from 'tap';
import { planNodes } from '../../../cli/serve/local-cluster.js';
import type { OpenOptions } from '../../../index.js';
import { connect } from '../../../index.js';
import { freeBasePort } from '../../support/ports.js';
import { owned } from '../../support/processes.js';
import { atQuickSize } from '../../support/sizes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { baseVariables } from '../../support/host-process.js';
import { StreamsProcesses } from '../streams-processes.js';
import { range, TestClient } from './clients.js';

const main = fileURLToPath(new URL('./application-main.js', import.meta.url));

/** These tests kill the leader, so a client may ask a node during the election. */
const electionWarning =
  /^\(node:\d+\) LogLogWarning: the cluster has no leader\nterm=\d+\n(\(Use .*\n)?/gm;

interface Application {
  readonly port: number;
  readonly child: ChildProcess;
  readonly client: TestClient;
  readonly ended: Promise<{ code: unknown; signal: unknown; errors: string }>;
}

async function start(t: Test, options: OpenOptions): Promise<Application> {
  const child = owned(
    t,
    spawn(process.execPath, [main, JSON.stringify(options)], { env: baseVariables }),
  );
  let errors = '';
  child.stderr.on('data', (data: Buffer) => (errors += data.toString()));
  const ended = once(child, 'close').then(([code, signal]) => ({
    code,
    signal,
    errors: errors.replace(electionWarning, ''),
  }));
  const [line] = await Promise.race([once(child.stdout, 'data'), ended.then(() => [])]);
  if (line === undefined) throw new Error(`the application has not started: ${errors}`);
  const port = Number(String(line));
  const client = await TestClient.connect(t, { port });
  await client.received('hello');
  return { port, child, client, ended };
}

/** Broadcasts numbers from `source` around `disturb`. Every client must get each of them once and in order. */
async function checkCounting(
  t: Test,
  source: TestClient,
  clients: readonly TestClient[],
  disturb: () => Promise<void>,
): Promise<void> {
  const counted = source.socket.emitWithAck('count', 'number') as Promise<number>;
  await Promise.all(clients.map((client) => client.received('number', 20)));
  await disturb();
  const more = source.values('number').length + 20;
  await Promise.all(clients.map((client) => client.received('number', more)));
  source.socket.emit('stop');
  const count = await counted;
  for (const client of clients) {
    await client.received('number', count);
    t.same(client.values('number'), range(count));
  }
}

t.test('three embedded nodes lose their leader, and then restart together', async (t) => {
  const plans = planNodes(await temporaryDirectory(t), await freeBasePort(3), 3);
  const peers = Object.fromEntries(plans.map(({ id, peerAddress }) => [id, peerAddress]));
  const startAll = (): Promise<Application[]> =>
    Promise.all(plans.map(({ id, directory }) => start(t, { id, directory, peers })));
  const all = await startAll();
  const roles = await Promise.all(all.map(({ client }) => client.socket.emitWithAck('role')));
  const [killed] = all.splice(Math.max(0, roles.indexOf('leader')), 1);
  const [source, other] = all;
  if (!killed || !source || !other) throw new Error('three applications were started');
  const moved = killed.client;
  t.equal(await source.client.socket.emitWithAck('fetch'), 3);

  await checkCounting(t, source.client, [source.client, other.client, moved], async () => {
    killed.child.kill('SIGKILL');
    await moved.disconnected();
    t.equal(await moved.reconnect(other), true, 'the session of the killed process is recovered');
  });
  t.same(await moved.socket.emitWithAck('data'), { since: killed.child.pid });
  t.equal(await source.client.socket.emitWithAck('fetch'), 3);

  for (const { child } of all) child.kill('SIGKILL');
  await Promise.all(all.map(({ ended }) => ended));
  const [restarted] = await startAll();
  t.equal(await moved.reconnect(restarted ?? source), true, 'and again after a restart of all');
  t.equal(await moved.socket.emitWithAck('fetch'), 4);
});

t.test(
  'applications without a disk lose the leader, and close in any order',
  { skip: atQuickSize },
  async (t) => {
    const cluster = await StreamsProcesses.start(t, 3);
    const addresses = cluster.nodes.map(({ address }) => address);
    const all = await Promise.all(range(4).map(() => start(t, { cluster: addresses })));
    const [stays, ioFirst, loglogFirst, signalled] = all;
    if (!stays || !ioFirst || !loglogFirst || !signalled) throw new Error('four were started');
    await using admin = await connect(addresses);
    const leader = await cluster.leader(admin);
    const clients = all.map(({ client }) => client);
    await checkCounting(t, stays.client, clients, () => cluster.killNodes([leader]));
    t.equal(await stays.client.socket.emitWithAck('fetch'), 4);

    ioFirst.client.socket.emit('close', 'io');
    loglogFirst.client.socket.emit('close', 'loglog');
    signalled.child.kill('SIGTERM');
    t.same(await ioFirst.ended, { code: 0, signal: null, errors: '' });
    t.same(await loglogFirst.ended, { code: 0, signal: null, errors: '' });
    t.same(await signalled.ended, { code: null, signal: 'SIGTERM', errors: '' });
    await stays.client.received('farewell', 2);
    for (const { client } of [ioFirst, loglogFirst, signalled])
      t.equal(await client.reconnect(stays), true);
    t.equal(await stays.client.socket.emitWithAck('fetch'), 4);
    stays.child.kill('SIGTERM');
    t.has(await stays.ended, { errors: '' }, 'no instance had to be evicted');
  },
);
