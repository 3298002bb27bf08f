/** A lease measures the silence of its holder: outages, replays, slow links and late commands. */
import t from 'tap';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import type { Client, Delivery } from '../../../index.js';
import { Streams } from '../../../index.js';
import { awaitWork } from '../../../streams/service/group-reads.js';
import { openGateway } from '../../../streams/service/open-gateway.js';
import { waitsPerNodeMax } from '../../../host/router.js';
import { RelayClient } from '../../../streams/routing/relay-client.js';
import { decodeFrame, encodeFrame } from '../../../streams/routing/relay-frames.js';
import { groupsIn } from '../../../streams/state/groups.js';
import type { Settlement } from '../../../streams/state/leases.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import type { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';
import { firstSeed } from '../../support/seeds.js';
import { LocalStreams } from '../../streams/local-streams.js';
import { itemsOf } from '../../streams/random-commands.js';
import { ShardedCluster } from '../../streams/sharded-cluster.js';
import { all, codeOf, json, simulated, text, textOf } from '../../streams/simulated-streams.js';
import { machineLog } from '../../support/machine-log.js';

const options = { prefix: 'a/', leaseMs: 6000, onError() {} };

async function processOf(cluster: SimulatedCluster, name: string) {
  const clock = new ProcessClock(cluster.clock, 0);
  return { clock, streams: await Streams.open(cluster.client(name, clock)) };
}

async function withJob(streams: Streams): Promise<Streams> {
  await streams.create('a/1', json);
  await streams.append('a/1', [1]);
  return streams;
}

async function loseQuorum(cluster: SimulatedCluster, durationMs: number): Promise<void> {
  const nodes = cluster.others(await cluster.leader());
  for (const node of nodes) node.kill();
  await cluster.sleep(durationMs);
  await Promise.all(nodes.map((node) => node.start()));
  await cluster.leader();
}

const forever = () => new Promise<void>(() => {});

t.test(
  'a writer keeps its lease through an outage, and one that died during it loses it afterwards',
  simulated(async (t, { cluster, open, pause }) => {
    const reader = await open();
    const ends = [];
    const writers = [];
    for (const path of ['living', 'dead']) {
      const { clock, streams } = await processOf(cluster, path);
      await streams.create(path, text);
      const source = async function* () {
        yield 'one ';
        await new Promise<void>((resolve) => clock.after(40_000, resolve));
        yield 'two';
      };
      streams.pipe(path, source(), { leaseMs: 10_000 }).catch(() => {});
      ends.push(codeOf(textOf(reader.read(path, { follow: true }))));
      writers.push(clock);
    }
    await pause(1000);
    // The reader is the first to reach the new leader.
    writers[0]?.pause(19_000);
    writers[1]?.end();
    await loseQuorum(cluster, 15_000);
    t.equal((await reader.inspect('living'))?.closed, false);
    await pause(13_000);
    t.equal((await reader.inspect('dead'))?.error, 'lease-expired');
    t.same(await Promise.all(ends), ['ok', 'STREAM_CLOSED']);
  }),
);

t.test(
  'an outage neither passes a lease to another worker nor costs an attempt',
  simulated(async (t, { cluster, open, pause }) => {
    const [holder, rival] = [await processOf(cluster, 'holder'), await withJob(await open())];
    const events: string[] = [];
    const handler = async ({ attempt }: Delivery) => {
      // The first run ignores its signal, and outlasts the rest of the lease.
      if (events.push(`start ${attempt}`) === 1) await pause(40_000);
      events.push('end');
    };
    const strict = { ...options, attempts: 1 };
    await holder.streams.consume('g', strict, handler);
    await pause(500);
    await rival.consume('g', strict, handler);
    await loseQuorum(cluster, 15_000);
    await pause(40_000);
    t.same(events, ['start 1', 'end', 'start 1', 'end']);
    t.has(await rival.groups.list(), [{ parked: 0, pendingBytes: 0 }]);
  }),
);

t.test(
  'a worker that dies with the leader is replaced one lease after the election',
  simulated(async (t, { cluster, open, pause }) => {
    const [holder, rival] = [await processOf(cluster, 'holder'), await withJob(await open())];
    const long = { ...options, leaseMs: 30_000 };
    await holder.streams.consume('g', long, forever);
    await pause(500);
    const takeovers: number[] = [];
    await rival.consume('g', long, () => takeovers.push(cluster.clock.monotonicMs()));
    holder.clock.end();
    await loseQuorum(cluster, 10_000);
    const electedMs = cluster.clock.monotonicMs();
    await pause(70_000);
    t.same(
      takeovers.map((atMs) => Math.round((atMs - electedMs) / 10_000)),
      [3],
    );
  }),
);

/** A writer and a worker that die with their leases. Returns which of these have ended. */
async function abandonLeases(cluster: SimulatedCluster, leaseMs: number) {
  const { clock, streams } = await processOf(cluster, 'holder');
  await withJob(streams);
  await streams.create('reply', { ...text, leaseMs });
  await streams.consume('g', { ...options, leaseMs }, forever);
  await cluster.sleep(500);
  clock.end();
  return async (observer: Streams) => {
    let isDelivered = false;
    await observer.consume('g', { ...options, leaseMs }, () => void (isDelivered = true));
    await cluster.sleep(1000);
    return [(await observer.inspect('reply'))?.closed, isDelivered];
  };
}

t.test(
  'a lease that has expired in a quiet log does not return with the next leader',
  simulated(async (t, { cluster, open, pause }) => {
    const observer = await open();
    const ended = await abandonLeases(cluster, 6000);
    await pause(17_000);
    await loseQuorum(cluster, 5000);
    t.same(await ended(observer), [true, true]);
  }),
);

t.test(
  'a lease counts the time between outages, and then nothing more is written',
  simulated(async (t, { cluster, open, pause }) => {
    const observer = await open();
    const ended = await abandonLeases(cluster, 20_000);
    for (let term = 0; term < 5; term += 1) {
      await pause(8000);
      await loseQuorum(cluster, 60_000);
    }
    t.same(await ended(observer), [true, true]);
    const client = machineLog(cluster.client('admin'));
    // Replicas compare their state once after a change.
    await pause(90_000);
    const before = await client.end();
    await pause(60_000);
    t.same(await client.end(), before);
  }),
);

t.test(
  'a lease counts the time of short runs that began after it',
  simulated(async (t, { cluster, open, pause }) => {
    const ended = await abandonLeases(cluster, 20_000);
    for (let run = 0; run < 4; run += 1) {
      await loseQuorum(cluster, 60_000);
      const environment = { ...cluster.client().environment, localNode: 'n1' };
      const seeds = cluster.nodes.map(({ address }) => address);
      const streams = await Streams.open(createClient({ ...environment, seeds }));
      await pause(8000);
      await streams.close();
    }
    await loseQuorum(cluster, 60_000);
    t.same(await ended(await open()), [true, true]);
  }),
);

t.test('a worker without a replica keeps a short lease while the leader is frozen', async (t) => {
  const sharded = await ShardedCluster.start(firstSeed);
  const { cluster } = sharded;
  const signals: AbortSignal[] = [];
  // Each worker chooses a node at random, and one of them the leader.
  for (let index = 0; index < 12; index += 1) {
    const streams = await cluster.clock.run(sharded.outside(`worker ${index}`));
    if (index === 0) await cluster.clock.run(withJob(streams));
    const handler = ({ signal }: Delivery) => new Promise(() => signals.push(signal));
    await cluster.clock.run(streams.consume(`g${index}`, options, handler));
  }
  await cluster.clock.pass(3000);
  for (let round = 0; round < 3; round += 1) {
    (await cluster.leader()).pause(15_000);
    await cluster.clock.pass(20_000);
  }
  t.same(
    signals.map(({ aborted }) => aborted),
    Array(12).fill(false),
  );
});

t.test(
  'a handler that blocks the event loop uses up its attempts',
  simulated(async (t, { cluster, pause }) => {
    const { clock, streams } = await processOf(cluster, 'blocked');
    await withJob(streams);
    await streams.consume('g', { ...options, attempts: 2 }, () => {
      clock.pause(7000);
      return new Promise<void>((resolve) => clock.after(7100, resolve));
    });
    await pause(30_000);
    t.match(await all(streams.groups.failures('g')), [
      { attempts: 2, error: /blocks the event loop/ },
    ]);
  }),
);

t.test(
  'a gateway that replays the log offers an expired lease at once',
  simulated(async (t, { cluster, pause }) => {
    const { clock, streams } = await processOf(cluster, 'holder');
    const long = { ...options, leaseMs: 30_000 };
    await (await withJob(streams)).consume('g', long, forever);
    await pause(500);
    clock.end();
    await pause(40_000);
    // As on a shard, where joining the group submits no command.
    const gateway = await openGateway(
      cluster.client('replaying'),
      { logger: undefined, hotBytes: Infinity },
      {},
    );
    const { name, token } = groupsIn(gateway.store)[0] ?? { name: '', token: '' };
    const request = {
      name,
      token,
      worker: 1,
      takesSuspect: true,
      applied: gateway.parts.machine.applied,
    };
    t.equal((await awaitWork(gateway, request)).ready, true);
  }),
);

t.test(
  'a lease that is shorter than a round trip is reported, and costs no attempt',
  simulated(async (t, { cluster, open, pause }) => {
    const streams = await withJob(await open());
    cluster.clients.delayMsMax = 2000;
    const errors: unknown[] = [];
    const short = {
      prefix: 'a/',
      leaseMs: 100,
      attempts: 3,
      onError: (error: unknown) => errors.push(error),
    };
    await streams.consume('g', short, () => {});
    await pause(20_000);
    t.match(
      String(errors[0]),
      /a lease of 100 ms expired before its appends were read.*raise leaseMs/,
    );
    t.same(await all(streams.groups.failures('g')), []);
  }),
);

t.test('from version 4 on, a settlement moves neither back nor past the tail', async (t) => {
  for (const [version, expected] of [
    [3, [2, 1, 1, 9]],
    [4, [2, 2, 2, 2]],
  ] as const) {
    const local = await LocalStreams.open(version);
    const settings = { prefix: '', onFailure: 'park', trim: false, skipsExisting: true } as const;
    local.apply({ op: 'group', action: 'create', name: 'g', ...settings });
    local.apply({ op: 'create', path: 'a', isClosed: false }, 'xyz');
    const [group] = groupsIn(local.store);
    if (group === undefined) return void t.fail('the group exists');
    const worker = {
      name: 'g',
      token: group.token,
      worker: 1,
      leaseMs: 1000,
      attemptsMax: 10,
      takesSuspect: false,
    };
    const { fence = '', claims } =
      local.apply({ op: 'work', ...worker, claims: 1, settlements: [] }).work ?? {};
    const changes = [
      { position: 2 },
      { position: 1 },
      { position: version === 3 ? 1 : 3, failure: { error: '', end: 4 } },
      { position: 9 },
    ];
    const positions = changes.map((change) => {
      const settlement: Settlement = {
        key: claims?.[0]?.key ?? '',
        fence,
        outcome: 'renew',
        attempts: 1,
        ...change,
      };
      local.apply({ op: 'work', ...worker, claims: 0, settlements: [settlement] });
      return itemsOf(local.store, group)[0]?.position;
    });
    t.same(positions, expected, `version ${version}`);
  }
});

t.test('workers share the limit on relayed waits, and poll beyond it', async (t) => {
  const clock = new VirtualClock();
  let waiting = 0;
  const relay = async ({ payload }: { payload: Buffer }) => {
    if (!('isPoll' in Object(decodeFrame(payload).value))) {
      waiting += 1;
      await forever();
    }
    return encodeFrame({ tag: 'result', value: { ready: false, suspect: false } });
  };
  const client = {
    environment: { clock },
    [internal]: { relay, view: {}, knownMachineClient: () => undefined },
  } as unknown as Client;
  const relays = new RelayClient(client, new AbortController().signal);
  const target = { log: undefined, node: 'n1', timeoutMs: 8000 };
  const calls = Array.from({ length: waitsPerNodeMax + 300 }, () =>
    relays.send(target, 'awaitWork', {}),
  );
  const beganMs = clock.monotonicMs();
  t.equal(waiting, waitsPerNodeMax);
  await clock.run(Promise.all(calls.slice(waitsPerNodeMax)));
  t.equal(clock.monotonicMs() - beganMs, 1000);
});
