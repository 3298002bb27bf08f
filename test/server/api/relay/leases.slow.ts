/** Leases are renewed while the large calls of their process wait for memory on the node. */
import { once } from 'node:events';
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { localHost } from '../../../../cli/serve/local-cluster.js';
import { deferred } from '../../../../common/call-scope.js';
import { batchBytesMax } from '../../../../proto/limits.js';
import { loglogMethods } from '../../../../proto/methods.js';
import { smallMessageBytesMax } from '../../../../proto/relay-stream.js';
import { application } from '../../../records/application.js';
import { freeBasePort } from '../../../support/ports.js';
import { temporaryDirectory } from '../../../support/temporary.js';
import { grpcMessage } from '../raw-http2.js';

/** Two leases are shorter than the time after which the node closes a connection that holds its memory. */
const leaseMs = 3000;

/** Announces large requests without sending them, until the node has no memory for another. Returns a function that ends that. */
async function holdMemory(address: string): Promise<() => void> {
  const sessions = [1, 2, 3].map(() => connect(`http://${address}`).on('error', () => {}));
  for (const session of sessions) {
    if (session.connecting) await once(session, 'connect');
    const headers = { ':method': 'POST', ':path': loglogMethods.relay.path };
    const stream = session.request({ ...headers, 'content-type': 'application/grpc' });
    stream.on('error', () => {}).write(grpcMessage(Buffer.alloc(0), batchBytesMax));
    for (const _ of [1, 2]) await new Promise((resolve) => session.ping(resolve));
  }
  return () => sessions.forEach((session) => session.destroy());
}

t.test('a lock, a job, a group and a consumer keep their leases', async (t) => {
  const listen = `${localHost}:${await freeBasePort(1)}`;
  const owner = await application(t, { directory: await temporaryDirectory(t), listen });
  const remote = await application(t, { cluster: listen });
  const { keys, locks, streams, client } = remote.loglog;
  const large = 'x'.repeat(2 * smallMessageBytesMax);
  await Promise.all([streams.create('work/1', { content: [1] }), client.append('entry')]);
  await remote.queue().add('job', {});

  const [done, runs] = [deferred<void>(), [] as string[]];
  const signals: AbortSignal[] = [];
  const work = (name: string, signal?: AbortSignal): Promise<void> => {
    runs.push(name);
    if (signal !== undefined) signals.push(signal);
    return done.promise;
  };
  const start = async ({ loglog, worker }: typeof remote): Promise<void> => {
    worker(() => work('job'), { lockDuration: leaseMs, stalledInterval: 500 });
    await loglog.streams.consume('g', { prefix: 'work/', leaseMs }, ({ signal }) =>
      work('group', signal),
    );
    await loglog.client.consume('c', { leaseMs }, ({ signal }) => work('consumer', signal));
  };
  const locked = locks.request('lock', { leaseMs }, (lock) => work('lock', lock?.signal));
  await start(remote);
  while (runs.length < 4) await sleep(10);
  // The owner needs no connection, and takes over whatever the remote process loses.
  await start(owner);
  const rival = owner.loglog.locks.request('lock', () => work('lock'));
  for (let count = 0; count < 4; count += 1) await keys.set('large', large);

  const release = await holdMemory(listen);
  let hasSettled = false;
  const calls = [keys.set('large', large), streams.create('large', { content: [large] })];
  void Promise.race(calls).then(() => (hasSettled = true));
  await sleep(2 * leaseMs);
  t.notOk(hasSettled, 'the large calls wait');
  t.strictSame(runs.toSorted(), ['consumer', 'group', 'job', 'lock']);
  t.notOk(signals.some(({ aborted }) => aborted));
  release();
  await Promise.all(calls);
  done.resolve();
  await Promise.all([locked, rival]);
});
