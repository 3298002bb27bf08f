/** What a node deletes, and when. */
import t from 'tap';
import { batchEnd, buildBatch } from '../../../proto/batch.js';
import type { LogLogError } from '../../../proto/errors.js';
import { quiet } from '../../../common/logger.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import { Store } from '../../../server/replica/store.js';
import { Trimmer } from '../../../server/replica/space/trimmer.js';
import { encodeBase, stateAt } from '../../../server/log/base.js';
import { cursorBody } from '../../../server/log/cursors.js';
import { manualTrim } from '../../../server/replica/space/removal-checks.js';
import type { RemovalRequest } from '../../../server/replica/space/removal-checks.js';
import { spaceBody } from '../../../server/log/space-state.js';
import type { Trim } from '../../../server/log/trim.js';
import { trimBody } from '../../../server/log/trim.js';
import { Batches, clusterId } from '../log/log-fixture.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { directory } from '../../../testing/simulated-cluster.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

/** A node with a committed log of several segments, and what orders its trims. */
async function started() {
  const clock = new VirtualClock();
  const ignore = () => undefined;
  const store = await Store.open(
    {
      disk: new MemoryDisk(),
      clock,
      donor: { batchesFrom: async () => undefined },
      onRepaired: ignore,
    },
    directory,
    { clusterId, segmentBytesMax: 65_536, recentBytesMax: 2 ** 20, checkpointBytesMax: 2 ** 20 },
  );
  await store.start({ onDurable: ignore, onFailed: ignore, onStalled: ignore });
  store.adopt(new Batches().many(40, 20_000));
  const settle = async () => {
    while (store.log.durableOffset < store.log.endOffset) await new Promise(setImmediate);
  };
  await settle();
  store.commit(store.endOffset);
  const failures: LogLogError[] = [];
  const ordered: Trim[] = [];
  const trimmer = new Trimmer({
    clock,
    store,
    lineage: 1,
    bases: { forTrim: () => undefined },
    grace: { delays: () => false },
    orderer: { problem: undefined, trim: async (trim) => void ordered.push(trim) },
    logger: quiet,
    onTrimmed: ignore,
    onFailed: (error) => failures.push(error as LogLogError),
  });
  /** The leader's batch arrives; returns its end. */
  const append = (kind: 'trim' | 'cursor' | 'space', body: Buffer) => {
    const { endOffset: offset, endChain, lastTerm: term, lastTimeMs: timeMs } = store.tip;
    const batch = buildBatch({ ...ownProposal(kind, body), offset, term, timeMs }, body, endChain);
    store.adopt([batch]);
    return batchEnd(batch.header);
  };
  const receive = (trim: Trim) => append('trim', trimBody(trim));
  await clock.run(trimmer.trim(store.endOffset, manualTrim(store, store.endOffset)));
  const [trim] = ordered;
  if (trim === undefined) throw new Error('a trim is ordered');
  return { clock, store, trimmer, trim, ordered, append, receive, settle, failures };
}

t.test('nothing is deleted before the trim is committed', async (t) => {
  const { clock, store, trimmer, trim, receive, settle } = await started();
  const end = receive(trim);
  await settle();
  trimmer.advance();
  await clock.pass(5000);
  t.equal(store.log.firstOffset, 0);
  store.commit(end);
  trimmer.advance();
  await clock.pass(5000);
  t.equal(store.log.firstOffset, trim.offset);
});

t.test('a trim waits until it is on disk, and not for what is committed after it', async (t) => {
  const { clock, store, trimmer, trim, receive, settle } = await started();
  store.commit(receive(trim));
  trimmer.advance();
  await settle();
  t.equal(store.log.firstOffset, 0);
  // The log grows all the time: the others have a batch that this disk does not have yet.
  store.commit(receive(trim));
  trimmer.advance();
  await clock.pass(5000);
  t.equal(store.log.firstOffset, trim.offset);
});

t.test('a defective policy cannot order a trim that loses data', async (t) => {
  const { clock, trimmer, trim, ordered, append } = await started();
  const order = (by: RemovalRequest['by']) =>
    clock.run(trimmer.trim(trim.offset, { by, isAllowed: () => true }));
  const fails = (by: RemovalRequest['by'], message: RegExp) =>
    t.rejects(order(by), { code: 'INTERNAL', message });
  await fails('reclaiming', /records that policy/);
  append('space', spaceBody({ reclaims: true, from: 0, to: trim.offset - 1 }));
  await fails('reclaiming', /no entry of an application/);
  append('space', spaceBody({ reclaims: true, from: 0, to: trim.offset }));
  append('cursor', cursorBody('billing', 0));
  await fails('reclaiming', /past no cursor/);
  append('cursor', cursorBody('machine/orders', 0));
  await fails('retention', /latest snapshot/);
  await fails('operator', /latest snapshot/);
  t.same(ordered, [trim]);
});

t.test('a committed trim past a machine is executed regardless of its origin', async (t) => {
  const { clock, store, trimmer, trim, append, receive, settle, failures } = await started();
  append('cursor', cursorBody('machine/orders', 0));
  store.commit(receive(trim));
  await settle();
  trimmer.advance();
  await clock.pass(5000);
  t.same([store.log.firstOffset, failures], [trim.offset, []]);
});

t.test('a node whose base differs from the leader’s stops, and deletes nothing', async (t) => {
  const { clock, store, trimmer, trim, receive, settle, failures } = await started();
  const segments = [...store.log.segments];
  store.commit(receive({ ...trim, digest: 'ab'.repeat(32) }));
  await settle();
  trimmer.advance();
  await clock.pass(5000);
  t.match(failures, [{ code: 'DATA_CORRUPT', message: /nothing was deleted/ }]);
  t.strictSame(store.log.segments, segments);
});

t.test('a trim does not take back a log that began later meanwhile', async (t) => {
  const { clock, store, trimmer, trim, ordered, receive, settle, failures } = await started();
  const { disk, directory, format } = store.files;
  const state = await stateAt(disk, directory, format, store.genesis, trim.offset);
  const later = { ...(await encodeBase(state)), state };
  await clock.run(trimmer.trim(trim.offset - 1, manualTrim(store, trim.offset - 1)));
  const earlier = ordered.at(-1);
  if (earlier === undefined) throw new Error('a trim is ordered');
  t.ok(earlier.offset < later.offset);
  store.commit(receive(earlier));
  await settle();
  trimmer.advance();
  await clock.run(store.install(later, 1));
  await clock.pass(5000);
  t.equal(store.log.firstOffset, later.offset);
  t.same(failures, []);
});
