/** State that outlives the commands it was made of. In the simulator: retention removes them all the time. */
import { once } from 'node:events';
import t from 'tap';
import { internal } from '../../../client/internal.js';
import { Scope } from '../../../common/call-scope.js';
import { CommandCodec, sessionBytes } from '../../../machine/command.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { Machine } from '../../../machine/machine.js';
import type { Command, MachineOptions } from '../../../machine/machine-options.js';
import { Provenance } from '../../../machine/provenance.js';
import { Snapshots } from '../../../machine/snapshots/snapshots.js';
import type { LogLogError } from '../../../proto/errors.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { trimPastCursors } from '../../support/trim-past-cursors.js';
import { appendRecord, machineLog, machineStatus } from '../../support/machine-log.js';

const segmentBytes = 64 * 1024;

/** Appends to one of 50 texts; the newest 1000 characters stay. */
function write({ command, store }: Command): number {
  const [key = '', text = ''] = command.toString().split(' ');
  const value = ((store.get<string>(key) ?? '') + text).slice(-1000);
  store.set(key, value);
  store.set('count', (store.get<number>('count') ?? 0) + 1);
  return value.length;
}

const options: MachineOptions<number> = {
  name: 'texts',
  apply: write,
  snapshotBytes: 2 * segmentBytes,
};

async function started(node: object = {}) {
  const cluster = await SimulatedCluster.start({ node, diskDelayMs: () => 1 });
  const open = (name: string, machine = options) =>
    cluster.clock.run(Machine.open(cluster.client(name), machine));
  return { cluster, open, clock: cluster.clock };
}

async function submit(machine: Machine<number>, count: number): Promise<void> {
  for (let i = 0; i < count; i += 10) {
    const batch = Array.from(
      { length: 10 },
      (_, j) => `key${(i + j) % 50} ${String(i).padEnd(400, '.')}`,
    );
    await Promise.all(batch.map((command) => machine.submit(command)));
  }
}

t.test('a new machine has the state of commands that the log has lost', async (t) => {
  const { cluster, open, clock } = await started({ retainBytes: 4 * segmentBytes });
  const first = await open('first');
  await clock.run(submit(first, 3000));
  await clock.pass(10_000);
  const { firstOffset, endOffset } = await machineStatus(await cluster.leader());
  t.ok(firstOffset > 500_000, `the log begins at ${firstOffset}`);
  t.ok(endOffset - firstOffset < 12 * segmentBytes, 'and is short');
  const second = await open('second');
  t.equal(second.store.get('count'), 3000);
  t.same([...second.store.entries()], [...first.store.entries()]);
  await clock.run(Promise.all([submit(first, 500), submit(second, 500)]));
  await clock.run(Promise.all([first.barrier(), second.barrier()]));
  t.equal(second.store.get('count'), 4000);
  t.same([...second.store.entries()], [...first.store.entries()]);
  await clock.run(Promise.all([first.close(), second.close()]));
  await cluster.close();
});

t.test('a cursor that was saved late does not lose the state', async (t) => {
  const { cluster, open, clock } = await started({ retainBytes: 4 * segmentBytes });
  const first = await open('first');
  await clock.run(submit(first, 3000));
  await clock.pass(10_000);
  const cursor = cluster.client().cursor('machine/texts');
  const { firstOffset } = await machineStatus(await cluster.leader());
  for (const late of [0, firstOffset]) {
    await clock.run(cursor.save(late));
    const second = await open(`after ${late}`);
    t.equal(second.store.get('count'), 3000, `the cursor is at ${late}`);
    await clock.run(second.close());
  }
  await clock.run(first.close());
  await cluster.close();
});

t.test(
  'after a trim past the cursor, new replicas cannot open until a running one has written a snapshot',
  async (t) => {
    const { cluster, open, clock } = await started();
    const first = await open('first', { ...options, snapshotBytes: 2 ** 40 });
    await clock.run(submit(first, 500));
    const client = cluster.client();
    await clock.run(trimPastCursors(machineLog(client)));
    await clock.pass(1000); // until every node has removed it
    await t.rejects(open('second'), { code: 'OFFSET_TRIMMED' });
    await clock.pass(10_000);
    t.equal((await open('third')).store.get('count'), 500);
    await clock.run(first.close());
    await cluster.close();
  },
);

t.test(
  'a machine that is closed while it restores its state does not take it for empty',
  async (t) => {
    const { cluster, open, clock } = await started();
    const machine = await open('machine');
    await clock.run(submit(machine, 500));
    await clock.run(machine.snapshot());
    const { lineage } = await clock.run(machineLog(cluster.client()).end());
    const counts = new Set<number | undefined>();
    for (let delayMs = 0; delayMs < 30; delayMs += 1) {
      const store = await KeyValueStore.open(null);
      const snapshots = new Snapshots({
        client: await clock.run(cluster.client()[internal].machineClient()),
        logId: 'log',
        name: 'texts',
        codec: new CommandCodec('texts'),
        store,
        provenance: new Provenance(store),
        session: Buffer.alloc(sessionBytes),
        bytesMin: Infinity,
        signal: new AbortController().signal,
        onFailed: () => undefined,
      });
      const scope = new Scope(clock, 'restoring', { timeoutMs: delayMs });
      await clock.run(snapshots.restore(scope.signal, lineage).catch(() => undefined));
      if (store.applied > 0) counts.add(store.get('count'));
    }
    t.same([...counts], [machine.store.get('count')]);
    await clock.run(machine.close());
    await cluster.close();
  },
);

t.test(
  'a machine that has to restore its state while there is no leader waits for one',
  async (t) => {
    const { cluster, open, clock } = await started({ retainBytes: 4 * segmentBytes });
    const [first, behind] = [await open('first'), await open('behind')];
    for (const { address } of cluster.nodes) cluster.clients.cut('behind', address);
    await clock.run(submit(first, 3000));
    await clock.pass(10_000);
    const leader = await cluster.leader();
    const others = cluster.others(leader);
    for (const node of others) node.kill();
    cluster.clients.heal();
    await clock.pass(60_000);
    await clock.run(Promise.all(others.map((node) => node.start())));
    await clock.run(behind.barrier());
    t.equal(behind.store.get('count'), 3000);
    await clock.run(Promise.all([first.close(), behind.close()]));
    await cluster.close();
  },
);

t.test('a machine that misses how a command was skipped goes on with a copy', async (t) => {
  const { cluster, open, clock } = await started({ retainBytes: 4 * segmentBytes });
  const apply = (command: Command) => {
    if (String(command.command) === 'bad') throw new Error('this is bad');
    return write(command);
  };
  const machine = { ...options, apply };
  const [first, behind] = [await open('first', machine), await open('behind', machine)];
  const stops = [first, behind].map((each) => once(each, 'stopped'));
  await clock.run(t.rejects(first.submit('bad'), { code: 'MACHINE_STOPPED' }));
  const [[reason]] = (await clock.run(Promise.all(stops))) as [[LogLogError]];
  for (const { address } of cluster.nodes) cluster.clients.cut('behind', address);
  await clock.run(first.skip(reason.end ?? -1));
  await clock.run(submit(first, 3000));
  await clock.pass(10_000);
  t.ok((await machineStatus(await cluster.leader())).firstOffset > (reason.end ?? Infinity));
  cluster.clients.heal();
  await cluster.until('it to go on', () => behind.store.get('count') === 3000);
  await clock.run(behind.submit('key0 .'));
  await clock.run(Promise.all([first.close(), behind.close()]));
  await cluster.close();
});

t.test('a copy of a state that is replaced meanwhile is not completed', async (t) => {
  const { cluster, clock } = await started();
  const client = await clock.run(cluster.client()[internal].machineClient());
  const codec = new CommandCodec('texts');
  const store = await KeyValueStore.open(null);
  store.transact(() => {
    for (let i = 0; i < 300; i += 1) store.set(`key${i}`, '.'.repeat(10_000));
  });
  const session = Buffer.alloc(sessionBytes);
  const snapshots = new Snapshots({
    client,
    logId: 'log',
    name: 'texts',
    codec,
    store,
    provenance: new Provenance(store),
    session,
    bytesMin: Infinity,
    signal: new AbortController().signal,
    onFailed: () => undefined,
  });
  const data = Buffer.alloc(0);
  const begin = { kind: 'begin', session, number: 1, data } as const;
  snapshots.received(begin, { offset: 0, end: 1, time: new Date(0), data, position: '' });
  const { lineage } = await clock.run(client.end());
  await clock.run(snapshots.restore(new Scope(clock, 'restoring', {}).signal, lineage));
  await clock.pass(5000);
  const kinds = new Set<string | undefined>();
  const read = async () => {
    for await (const entry of client.read()) kinds.add(codec.decode(entry.data)?.kind);
  };
  await clock.run(read());
  t.same([...kinds], ['piece']);
  await cluster.close();
});

t.test('of two copies that begin at the same time, only the first is written', async (t) => {
  const { cluster, clock } = await started();
  const client = await clock.run(cluster.client()[internal].machineClient());
  const codec = new CommandCodec('texts');
  const store = await KeyValueStore.open(null);
  store.transact(() => store.set('key', 'value'));
  const session = Buffer.alloc(sessionBytes);
  const snapshots = new Snapshots({
    client,
    logId: 'log',
    name: 'texts',
    codec,
    store,
    provenance: new Provenance(store),
    session,
    bytesMin: Infinity,
    signal: new AbortController().signal,
    onFailed: () => undefined,
  });
  const data = Buffer.alloc(0);
  for (const [index, owner] of [Buffer.alloc(sessionBytes, 1), session].entries()) {
    const begin = { kind: 'begin', session: owner, number: 1, data } as const;
    snapshots.received(begin, {
      offset: index,
      end: index + 1,
      time: new Date(index),
      data,
      position: '',
    });
  }
  await clock.pass(5000);
  const read = async () => {
    for await (const entry of client.read()) t.fail(String(codec.decode(entry.data)?.kind));
  };
  await clock.run(read());
  await cluster.close();
});

t.test('a copy whose writer has gone is followed by another', async (t) => {
  const { cluster, open, clock } = await started({ keepHistory: true });
  const machine = await open('machine');
  const client = cluster.client();
  const lost = { session: Buffer.alloc(sessionBytes, 1), number: 1, data: Buffer.alloc(0) };
  await clock.run(
    appendRecord(client, new CommandCodec('texts').encode({ kind: 'begin', ...lost })),
  );
  await clock.run(submit(machine, 500));
  await clock.pass(10_000);
  const cursor = client.cursor('machine/texts');
  t.equal(await clock.run(cursor.position()), 0, 'one copy is written at a time');
  const early = await open('early');
  t.same([...early.store.entries()], [...machine.store.entries()], 'half a copy is left out');
  await clock.run(early.close());
  await clock.pass(30_000);
  await clock.run(submit(machine, 10));
  await clock.pass(10_000);
  t.not(await clock.run(cursor.position()), 0);
  const other = await open('other');
  t.same([...other.store.entries()], [...machine.store.entries()]);
  await clock.run(Promise.all([machine.close(), other.close()]));
  await cluster.close();
});

t.test('a snapshot is completed over a link of 1 Mbit/s', async (t) => {
  const { cluster, clock } = await started();
  const client = await clock.run(cluster.client('slow')[internal].machineClient());
  const apply = ({ command, store }: Command) => store.set(command.toString(), 'x'.repeat(2 ** 20));
  const machine = await clock.run(Machine.open(client, { name: 'large', apply }));
  for (const key of 'abcde') await clock.run(machine.submit(key));
  const append = client.append.bind(client);
  let [freeMs, longestMs] = [0, 0];
  client.append = (async (entry: Buffer) => {
    const nowMs = clock.monotonicMs();
    freeMs = Math.max(freeMs, nowMs) + Math.ceil(entry.length / 125);
    longestMs = Math.max(longestMs, freeMs - nowMs);
    await new Promise<void>((resolve) => clock.after(freeMs - nowMs, resolve));
    return append(entry);
  }) as typeof append;
  await clock.run(machine.snapshot());
  t.ok(longestMs > 8000 && longestMs < 30_000, `within an append's deadline: ${longestMs} ms`);
  await clock.run(machine.close());
  await cluster.close();
});
