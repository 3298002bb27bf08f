/** Replicas stay identical through restores, failures and changes of code, or report that they are not. */
import t from 'tap';
import type { Command, LogLogError, MachineOptions } from '../../index.js';
import { Machine } from '../../index.js';
import { backUp, recover, restore, startAlone } from '../../testing/disaster-recovery.js';
import { add, counters } from './machine-fixture.js';
import { trimPastCursors } from '../support/trim-past-cursors.js';
import { appendRecord, machineLog, machineStatus } from '../support/machine-log.js';

for (const how of ['restore', 'recover']) {
  t.test(`stores drop the commands that ${how} has lost`, async (t) => {
    const { cluster, run, open, logged } = await counters();
    const [running, early, late] = [await open('running'), await open('early'), await open('late')];
    for (let i = 0; i < 5; i += 1) await run(running.submit('1'));
    const [node] = cluster.others(await cluster.leader());
    const hasCommands = async () => (await machineStatus(node)).commitOffset >= running.applied;
    await cluster.until('the follower to commit the commands', hasCommands);
    const backup = await backUp(cluster, node);
    node.crash();
    for (let i = 0; i < 5; i += 1) await run(running.submit('100'));
    for (const machine of [early, late]) await run(machine.barrier().then(() => machine.close()));
    await (how === 'restore' ? restore(cluster, node, backup) : recover(cluster, node));
    await startAlone(cluster, node);
    await run(running.barrier());
    t.equal(running.store.get('sum'), 5, 'a replica that kept running');
    t.equal((await open('early')).store.get('sum'), 5, 'a store beyond the end of the log');
    for (let i = 0; i < 20; i += 1) await run(running.submit('1'));
    t.equal((await open('late')).store.get('sum'), 25, 'a store that the log has overtaken');
    t.equal(logged.filter((line) => line.includes('HISTORY_CHANGED')).length, 3);
  });
}

t.test('a changed apply is reported by both replicas, and a snapshot repairs it', async (t) => {
  const { clock, run, open, diverged, logged } = await counters();
  const before = await open('old');
  await run(before.submit('1').then(() => before.close()));
  const apply = (command: Command) => add(command) && add(command);
  const [old, added] = [await open('old', { apply }), await open('added', { apply })];
  await clock.pass(2000);
  const { offset, digest, otherDigest } = diverged.get('old') ?? {};
  t.strictSame(diverged.get('added'), { offset, digest: otherDigest, otherDigest: digest });
  t.match(logged, [/replicas have diverged/, /replicas have diverged/]);

  await run(added.close());
  await run(old.snapshot());
  diverged.clear();
  t.equal((await open('rebuilt', { apply })).store.get('sum'), 1);
  await clock.pass(2000);
  t.equal(diverged.size, 0);
});

t.test('replicas are compared after a change, and append nothing while idle', async (t) => {
  const { clock, run, open, diverged } = await counters();
  const [one] = [await open('one'), await open('other', { apply: () => 0 })];
  await clock.pass(5000);
  const { applied } = one;
  await clock.pass(130_000);
  t.same([one.applied, diverged.size], [applied, 0]);
  await run(one.submit('1'));
  await clock.pass(61_000);
  t.equal(diverged.size, 2);
});

t.test('an upgrade migrates every replica once, at the same offset', async (t) => {
  const { clock, run, open, diverged } = await counters();
  const inCents: Partial<MachineOptions<number>> = {
    version: 2,
    migrate: ({ store }) => store.set('sum', 100 * (store.get<number>('sum') ?? 0)),
    apply({ command, version, ...rest }) {
      const amount = Number(command) * (version === 1 ? 1 : 100);
      return add({ ...rest, command: Buffer.from(String(amount)) });
    },
  };
  const old = await open('old');
  await run(old.submit('0'));
  const [one, two] = [await open('1', inCents), await open('2', inCents)];
  t.same([await run(old.submit('1')), await run(one.submit('1'))], [1, 2], 'during the rollout');
  await run(Promise.all([one.upgrade(), two.upgrade()]));
  t.equal(await run(two.submit('1')), 300);
  await t.rejects(run(old.barrier()), { code: 'FORMAT_UNKNOWN', message: /upgraded to version 2/ });
  await run(Promise.all([old.close(), two.close()]));
  await t.rejects(open('2'), { code: 'FORMAT_UNKNOWN' }, 'old code on an upgraded store');
  const others = [await open('old', inCents), await open('2', inCents), await open('new', inCents)];
  await run(one.snapshot());
  others.push(await open('from the snapshot', inCents));
  for (const { version, store } of others) t.same([version, store.get('sum')], [2, 300]);
  await t.rejects(open('old code'), { code: 'FORMAT_UNKNOWN' });
  await clock.pass(2000);
  t.equal(diverged.size, 0);
});

t.test('a failed command can be skipped when no replica can be opened', async (t) => {
  const { run, open } = await counters();
  const machine = await open('one');
  await run(machine.submit('1'));
  await run((await open('offline')).close());
  const { end = 0 } = (await run(machine.submit('x').catch((error) => error))) as LogLogError;
  await run(machine.close());
  await t.rejects(open('one'), { code: 'MACHINE_STOPPED', message: `skip: [${end}]` });
  t.equal(await run((await open('one', { skip: [end] })).submit('1')), 2);
  const fixed = (command: Command) => add({ ...command, command: Buffer.from('1') });
  t.equal((await open('offline', { apply: fixed })).store.get('sum'), 2);
  t.equal(
    (await open('new', { apply: fixed })).store.get('sum'),
    2,
    'it stays skipped after a fix',
  );
});

t.test('a read error is local and cannot be skipped, even if apply catches it', async (t) => {
  const { run, open, disks } = await counters();
  const first = await open('one');
  await run(first.submit('1').then(() => first.close()));
  const apply = (command: Command) => {
    try {
      return add(command);
    } catch {
      return -1;
    }
  };
  const machine = await open('one', { apply, compareIntervalMs: Infinity });
  const read = () => {
    throw new Error('IO error');
  };
  Object.assign(disks.get('one') ?? {}, { read });
  await t.rejects(run(machine.submit('1')), { code: 'DISK_FAILED', outcome: 'unknown' });
  await t.rejects(machine.skip(machine.applied), { code: 'INVALID_ARGUMENT' });
  t.equal((await open('one')).store.get('sum'), 2);
});

t.test('a small change reaches the disk within two seconds', async (t) => {
  const { clock, run, open, disks } = await counters();
  await run((await open('one')).submit('7'));
  await clock.pass(2000);
  t.equal(disks.get('one')?.read('sum'), '7');
});

t.test('an object as a command is rejected with the expected form', async (t) => {
  const machine = await (await counters()).open('one');
  await t.rejects(machine.submit({ a: 1 } as never), {
    code: 'INVALID_ARGUMENT',
    message: /JSON\.stringify/,
  });
});

for (const hasLost of [false, true]) {
  t.test(
    `a store that cannot be rebuilt after a recovery is kept (loss: ${hasLost})`,
    async (t) => {
      const { cluster, clock, run, open } = await counters();
      const [machine, client] = [await open('one', { snapshotBytes: Infinity }), cluster.client()];
      for (let i = 0; i < 5; i += 1) await run(machine.submit('1'.padEnd(40_000)));
      await run(trimPastCursors(machineLog(client)));
      await clock.pass(500);
      if (hasLost) cluster.node('n1').crash();
      if (hasLost) await run(appendRecord(client, 'lost').then(() => machine.barrier()));
      await run(machine.close());
      await recover(cluster, cluster.node('n1'));
      await startAlone(cluster, cluster.node('n1'));
      await run(appendRecord(client, '.'.repeat(2000)));
      const { lineage } = await run(machineLog(client).end());
      if (hasLost) {
        const message = `acceptLineage: ${lineage}`;
        await t.rejects(open('one'), { code: 'OFFSET_TRIMMED', message });
        await run((await open('one', { acceptLineage: lineage })).close());
      }
      t.equal((await open('one')).store.get('sum'), 5);
    },
  );
}

t.test('an unused machine appends nothing, and closing its client is not a failure', async (t) => {
  const { cluster, clock, run } = await counters();
  const client = cluster.client();
  const machine = await run(Machine.open(client, { name: 'unused', apply: add }));
  machine.on('stopped', (reason) => t.fail(reason.message));
  await clock.pass(5000);
  t.equal((await run(machineLog(client).end())).dataEnd, 0);
  await run(client.close());
  await clock.pass(1000);
});

t.test("an application's error with an errno code is deterministic", async (t) => {
  const { run, open } = await counters();
  const apply = () => {
    throw Object.assign(new Error('over quota'), { code: 'EDQUOT' });
  };
  await t.rejects(run((await open('one', { apply })).submit('1')), { code: 'MACHINE_STOPPED' });
});
