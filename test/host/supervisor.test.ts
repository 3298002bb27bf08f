/** The states of a supervisor, and the closing of a host. */
import { EventEmitter } from 'node:events';
import t from 'tap';
import { internal } from '../../client/internal.js';
import { deferred } from '../../common/call-scope.js';
import { Host } from '../../host/host.js';
import type { Replica, ReplicaSource } from '../../host/supervisor.js';
import { Supervisor } from '../../host/supervisor.js';
import type { ErrorCode } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

/** Its attempts fail with `codes`, one each, and then succeed. */
function supervised(codes: ErrorCode[], source: Partial<ReplicaSource<Replica>> = {}) {
  const clock = new VirtualClock();
  const seen = { attemptsMs: [] as number[], reported: [] as string[], open: 0, openMax: 0 };
  const machines: EventEmitter[] = [];
  const startMs = clock.monotonicMs();
  const pause = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  const supervisor = new Supervisor<Replica>(clock, {
    async open() {
      seen.attemptsMs.push(clock.monotonicMs() - startMs);
      const code = codes.shift();
      if (code !== undefined) throw new LogLogError(code, 'it failed');
      seen.openMax = Math.max(seen.openMax, (seen.open += 1));
      const machine = new EventEmitter();
      machines.push(machine);
      return { machine, close: () => pause(3000).then(() => void (seen.open -= 1)) };
    },
    onFailure: ({ code }) => void seen.reported.push(code),
    ...source,
  });
  const stop = () => machines.at(-1)?.emit('stopped', new LogLogError('DISK_FAILED', 'it broke'));
  return { clock, supervisor, seen, stop };
}

t.test('transient failures are retried each second, and permanent ones each minute', async (t) => {
  const { clock, supervisor, seen } = supervised(['DEADLINE', 'DEADLINE', 'FORMAT_UNKNOWN']);
  await clock.run(supervisor.started);
  t.same(seen.attemptsMs, [0, 1000, 2000, 62_000]);
  t.same(seen.reported, ['DEADLINE', 'FORMAT_UNKNOWN'], 'a repeated code is reported once');
  t.equal(supervisor.failure, undefined);
});

t.test('a replica that stops is replaced after it has closed', async (t) => {
  const { clock, supervisor, seen, stop } = supervised([]);
  const first = await clock.run(supervisor.started);
  stop();
  t.same([supervisor.replica, supervisor.failure?.code], [undefined, 'DISK_FAILED']);
  const [one, other] = await clock.run(Promise.all([supervisor.open(), supervisor.open()]));
  t.ok(one !== first && one === other);
  t.same([seen.attemptsMs, seen.openMax], [[0, 3000], 1]);
});

t.test('a failure is fatal only before the first replica', async (t) => {
  const fatal = supervised(['DISK_FAILED'], { isFatal: () => true });
  await t.rejects(fatal.clock.run(fatal.supervisor.started), { code: 'DISK_FAILED' });
  await fatal.clock.pass(120_000);
  t.match(fatal.seen, { attemptsMs: { length: 1 }, reported: { length: 0 } });
  const codes: ErrorCode[] = [];
  const { clock, supervisor, stop } = supervised(codes, { isFatal: () => true });
  await clock.run(supervisor.started);
  codes.push('DISK_FAILED');
  stop();
  await clock.pass(5000);
  t.ok(supervisor.replica);
});

t.test('a replica that is not needed opens only for a call', async (t) => {
  const { clock, supervisor, seen } = supervised([], { isNeeded: async () => false });
  await clock.pass(600_000);
  t.same(seen.attemptsMs, []);
  t.equal(await clock.run(supervisor.open()), supervisor.replica);
});

t.test('closing leaves nothing open, in every state', async (t) => {
  for (const state of ['opening', 'open', 'retiring']) {
    const { clock, supervisor, seen, stop } = supervised([]);
    if (state === 'opening') void supervisor.open();
    else await clock.run(supervisor.started);
    if (state === 'retiring') stop();
    await clock.run(Promise.all([supervisor.close(), supervisor.close()]));
    t.equal(seen.open, 0, state);
    await t.rejects(clock.run(supervisor.open()), { code: 'SHUTTING_DOWN' });
    await clock.pass(120_000);
    t.equal(seen.attemptsMs.length, 1);
  }
});

t.test('a host withdraws its services before it closes anything', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: 1, size: 1 });
  const { relays } = cluster.node('n1').service;
  const node = { id: 'n1', client: () => cluster.client(), [internal]: relays };
  const host = new Host(node);
  host.serve('echo', async (_call, _signal, isLocal) => Buffer.from(String(isLocal)));
  const [closed, released] = [[] as string[], deferred<void>()];
  host.onClose(() => closed.push('first'));
  host.onClose(() => released.promise.then(() => closed.push('second')));
  t.equal(String(await relays.callLocal('echo')), 'false');
  const closing = host.close();
  t.equal(await relays.callLocal('echo'), undefined);
  released.resolve();
  await cluster.clock.run(closing);
  t.same([closed, host.client[internal].isClosed()], [['second', 'first'], true]);
});
