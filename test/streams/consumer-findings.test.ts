/** What `loglog status` says about consumers whose handlers hang or end the process, in virtual time. */
import t from 'tap';
import type { NextEntry } from '../../cli/commands/cursors/cursor-targets.js';
import { entryToSkip } from '../../cli/commands/cursors/repair.js';
import { consumerFindings } from '../../client/checks/consumer-findings.js';
import type { ConsumerRow } from '../../client/checks/consumer-rows.js';
import { deferred } from '../../common/call-scope.js';
import { MemoryDatabase } from '../client/memory-checkpoint.js';
import type { Sources } from './consumer-sources.js';
import { onEachSource } from './consumer-sources.js';

async function rowIn(world: Sources): Promise<ConsumerRow> {
  const source = world.key.startsWith('feed:') ? { feed: 'o/' } : { log: null };
  return {
    name: 'c',
    offset: 0,
    oldestWaitMs: 0,
    ...source,
    ...(await world.state()),
  } as ConsumerRow;
}

const findingsIn = async (world: Sources) => consumerFindings(await rowIn(world));

const hangAt =
  (wanted: number) =>
  ({ n }: { n: number }) =>
    n === wanted && deferred().promise;

onEachSource(t, 'a handler that hangs is a notice, and later a problem', async (t, world) => {
  await world.write([1, 2]);
  await (await world.replica()).consume({ onError() {} }, hangAt(2));
  await world.pause(65_000);
  t.match(await findingsIn(world), [
    { kind: 'consumerSlow', text: /is waiting at .*cursors skip c --offset/ },
  ]);
  const later = { ...(await rowIn(world)), oldestWaitMs: 900_000 };
  t.match(consumerFindings(later), [{ kind: 'consumerHangs' }]);
});

onEachSource(t, 'a transaction that hangs at its second entry is not skipped', async (t, world) => {
  await world.write([1, 2]);
  await (
    await world.replica()
  ).consume({ checkpoint: new MemoryDatabase(), onError() {} }, hangAt(2));
  await world.pause(65_000);
  t.match(await findingsIn(world), [{ text: /and set attemptMs, which aborts/ }]);
  const row = await rowIn(world);
  const first = { offset: row.next?.position ?? row.offset } as NextEntry;
  await t.rejects(entryToSkip({ nextEntry: async () => first }, row, row.failure?.offset), {
    message: /earlier entries, which would be lost/,
  });
});

onEachSource(t, 'a crash is not called a failed attempt', async (t, world) => {
  await world.write([1]);
  const first = await world.replica();
  await first.consume({ onError() {} }, hangAt(1));
  await world.pause(2000);
  first.kill();
  await (await world.replica()).consume({ onError() {} }, hangAt(1));
  await world.pause(25_000);
  t.match(await findingsIn(world), [
    { kind: 'consumerRetrying', text: /was interrupted at .*: a holder has stopped/ },
  ]);
});

onEachSource(t, 'no entry is skipped while the database is down', async (t, world) => {
  const checkpoint = Object.assign(new MemoryDatabase(), { isDown: true });
  await world.write([1]);
  await (await world.replica()).consume({ checkpoint, onError() {} }, () => {});
  await world.pause(3000);
  t.match(await findingsIn(world), [{ text: /cannot continue.*skipping one would not help$/ }]);
  await t.rejects(
    entryToSkip({ nextEntry: async () => undefined }, await rowIn(world), undefined),
    {
      message: /no entry is at fault/,
    },
  );
});

t.test('a gap is not skipped before the running consumer has reported it', async (t) => {
  const row: ConsumerRow = {
    ...{ name: 'c', feed: 'o/', offset: 'before', afterGap: 'after' },
    ...{ lagBytes: 1, oldestWaitMs: 0, holder: { process: 'worker', leaseLeftMs: 1000 } },
  };
  const nextEntry = () => Promise.reject(new Error('the read has reached the gap'));
  await t.rejects(entryToSkip({ nextEntry }, row, undefined), {
    code: 'CONDITION_FAILED',
    message: /^nothing was skipped: .* may have read them; repeat this command/,
  });
});
