/** A store, snapshot or cursor is used only in the history that it comes from. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { Command, Machine, StateStore } from '../../../index.js';
import { CommandCodec } from '../../../machine/command.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { copyAll } from '../../../testing/disaster-recovery.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import { add, counters } from '../../machine/machine-fixture.js';
import { appendRecord, machineLog } from '../../support/machine-log.js';

const ahead = { code: 'DATA_CORRUPT', message: /may be their last copy.*loglog salvage/ };

/** The store `left` has the sum 201, and the reverted log the sum 1. */
async function reverted() {
  const site = await counters();
  const { cluster, run, open } = site;
  const left = await open('left');
  await run(left.submit('1'));
  const revert = await copyAll(cluster);
  for (const command of ['100', '100']) await run(left.submit(command));
  const { applied } = left;
  await run(left.close());
  await revert();
  const overtake = async () => {
    const other = await open('other');
    while (other.applied <= applied) await run(other.submit('0'));
    await run(other.submit('010').then(() => other.close()));
  };
  return { ...site, overtake };
}

/** Enough for a snapshot to be due. */
async function churn(
  { run, clock }: Awaited<ReturnType<typeof counters>>,
  machine: Machine<number>,
) {
  for (let i = 0; i < 30; i += 1) await run(machine.submit('0'.padEnd(40_000)));
  await clock.pass(10_000);
}

t.test('a store from before a revert is rebuilt', async (t) => {
  const { open, overtake, logged } = await reverted();
  await overtake();
  t.equal((await open('left')).store.get('sum'), 11);
  t.match(logged, [/HISTORY_CHANGED.*was reverted/]);
});

t.test('a store that is ahead of its log is kept, also when the log has grown', async (t) => {
  const { open, overtake, disks } = await reverted();
  await t.rejects(open('left'), ahead);
  await overtake();
  await t.rejects(open('left'), ahead);
  t.equal(disks.get('left')?.read('sum'), '201');
  disks.delete('left');
  t.equal((await open('left')).store.get('sum'), 11, 'the remedy');
});

t.test('a store that was ahead is used again when the log is put back', async (t) => {
  const { cluster, run, open } = await counters();
  const machine = await open('one');
  const toEarly = await copyAll(cluster);
  for (let i = 0; i < 5; i += 1) await run(machine.submit('1'));
  await run(machine.close());
  const toLate = await copyAll(cluster);
  await toEarly();
  await t.rejects(open('one'), ahead);
  await toLate();
  const again = await open('one');
  t.equal(again.store.get('sum'), 5);
  t.ok(again[internal].point());
});

t.test('a replica and a reader that run through a revert notice it', async (t) => {
  const { cluster, clock, run, open } = await counters();
  const running = await open('running');
  const revert = await copyAll(cluster);
  await run(running.submit('100'));
  const reading = (async () => {
    for await (const _ of machineLog(cluster.client('running')).read({ follow: true }));
  })().catch((error) => error);
  await clock.pass(100);
  for (const { address } of cluster.nodes) cluster.clients.cut('running', address);
  await revert();
  const other = await open('other');
  for (let i = 0; i < 10; i += 1) await run(other.submit('1'));
  cluster.clients.heal();
  t.match(await run(reading), { code: 'HISTORY_CHANGED', message: /reverted/ });
  await clock.pass(10_000);
  t.equal(running.store.get('sum'), 10);
});

t.test('a store of an earlier release gains its proof without a rebuild', async (t) => {
  const { run, open, disks } = await counters();
  const first = await open('one');
  await run(first.submit('1').then(() => first.close()));
  const outdated = disks.get('one')?.metadata.point;
  // Such a release either has no proof, or keeps the one that it has found.
  for (const point of [undefined, outdated]) {
    const earlier = await open('one');
    await run(earlier.submit('1').then(() => earlier.close()));
    const disk = disks.get('one') as MemoryStateDisk;
    disk.metadata = { ...disk.metadata, point };
    await run((await open('one', { apply: () => t.fail('replayed') as never })).close());
    t.equal(disks.get('one')?.metadata.point?.end, disks.get('one')?.applied);
  }
  t.equal((await open('one')).store.get('sum'), 3);
});

t.test('a store without a proof is rebuilt if its offset is inside an entry', async (t) => {
  const { run, open, disks } = await counters();
  const first = await open('one');
  await run(first.submit('1').then(() => first.close()));
  const disk = disks.get('one') as MemoryStateDisk;
  await run(disk.write([['sum', '9']], disk.applied - 1, { ...disk.metadata, point: undefined }));
  t.equal((await open('one')).store.get('sum'), 1);
});

t.test('replicas that have diverged release no history until one is rebuilt', async (t) => {
  const site = await counters();
  const { cluster, clock, run, open, disks, logged } = site;
  const cursor = cluster.client().cursor('machine/counter');
  const twice = (command: Command) => add(command) && add(command);
  let [right, wrong] = [await open('right'), await open('wrong', { apply: twice })];
  await run(right.submit('1'));
  await clock.pass(61_000);
  await churn(site, right);
  t.equal(await run(cursor.position()), 0);
  t.equal(logged.filter((line) => /has diverged.*writes no snapshot/.test(line)).length, 2);

  await run(Promise.all([right.close(), wrong.close()]));
  wrong = await open('wrong');
  await churn(site, wrong);
  t.equal(await run(cursor.position()), 0, 'nor after a restart, alone');

  await run(wrong.close());
  disks.delete('wrong');
  right = await open('right');
  const rebuilt = await open('wrong', { snapshotBytes: Infinity });
  await churn(site, rebuilt);
  t.not(await run(cursor.position()), 0, 'a rebuilt replica confirms the other');
  t.equal((await open('new')).store.get('sum'), 1);
});

t.test('a store without metadata writes snapshots only on request once reopened', async (t) => {
  const site = await counters();
  const { cluster, clock, run, open, logged } = site;
  const cursor = cluster.client().cursor('machine/counter');
  let disk = new MemoryStateDisk(clock);
  const store = async () => {
    const inner = await KeyValueStore.open((disk = new MemoryStateDisk(clock, disk)));
    const get = (_: object, name: keyof KeyValueStore) => {
      const value = name === 'metadata' ? undefined : inner[name];
      return typeof value === 'function' ? value.bind(inner) : value;
    };
    return new Proxy({}, { get }) as StateStore<KeyValueStore>;
  };
  const first = await open('one', { store });
  await churn(site, first);
  await run(first.close());
  const position = await run(cursor.position());
  t.not(position, 0, 'it was built from the log in this process');
  const second = await open('one', { store });
  await churn(site, second);
  t.equal(await run(cursor.position()), position);
  t.match(logged, [/without metadata.*call snapshot\(\)/]);
  await run(second.snapshot());
  t.not(await run(cursor.position()), position);
});

for (const kinds of [['end'], ['begin', 'end']] as const) {
  t.test(`a snapshot of which only ${kinds.join(' and ')} survive moves no cursor`, async (t) => {
    const { cluster, clock, run, open } = await counters();
    const client = cluster.client();
    const codec = new CommandCodec('counter');
    const append = (kind: 'begin' | 'end', text: string) =>
      run(
        appendRecord(
          client,
          codec.encode({ kind, session: Buffer.alloc(8), number: 1, data: Buffer.from(text) }),
        ),
      );
    const first = await open('one');
    await run(first.submit('5'));
    const { offset } = kinds[0] === 'begin' ? await append('begin', '') : { offset: first.applied };
    await run(first.barrier().then(() => first.close()));
    await append('end', JSON.stringify({ bytes: 10, sha256: '', version: 1, offset }));
    t.equal((await open('new', { snapshotBytes: Infinity })).store.get('sum'), 5);
    await open('one');
    await clock.pass(20_000);
    t.not(await run(client.cursor('machine/counter').position()), offset);
    t.equal((await open('later')).store.get('sum'), 5);
  });
}

t.test('an offset from before a revert moves no cursor', async (t) => {
  const { cluster, run, open } = await counters();
  const client = cluster.client();
  const machine = await open('one');
  const revert = await copyAll(cluster);
  await run(machine.submit('1'));
  const point = machine[internal].point() as NonNullable<
    ReturnType<Machine[typeof internal]['point']>
  >;
  await run(machine.close());
  await revert();
  await run(appendRecord(client, '.'.repeat(2000)));
  const cursor = client.cursor('machine/counter');
  await t.rejects(run(cursor[internal](point.end, { point })), { code: 'HISTORY_CHANGED' });
  const { lineage } = await run(machineLog(client).end());
  const report = { machine: 'counter', stateBytes: 1, beginsSnapshot: false, lineage, point };
  await run(machineLog(client)[internal].reportState({ ...report, snapshotOffset: point.end }, {}));
  t.equal(await run(cursor.position()), 0);
});
