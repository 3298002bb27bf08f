/** Faults in reading the log as an event log. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const consumer = 'a consumer misses nothing';
const holder = 'only the holder moves a cursor';
const checkpoint = 'a checkpoint applies each entry once';
const start = 'a read begins where it is told';
const age = 'old entries go by themselves';

export const consumerMutations: readonly Mutation[] = [
  breaks(consumer, 'delivered-is-done', 'saves the entry that is being processed', [
    'const { aborts } = tenure;',
    'const { aborts } = tenure; tenure.done = item.end;',
    '#deliverPage',
  ]),
  breaks(consumer, 'failed-is-done', 'continues after a failed entry', [
    'throw this.#failed(error, item);',
    ';',
    '#deliverPage',
  ]),
  breaks(consumer, 'aborted-is-done', 'counts an attempt that gave up at its signal', [
    'tenure.aborts !== aborts',
    'false',
    '#deliverPage',
  ]),
  breaks(consumer, 'lease-never-grows', 'repeats an entry forever that blocks beyond the lease', [
    'this.#expiredAt === saved',
    'false',
    'noteExpiry',
  ]),
  breaks(consumer, 'crash-repeats-all', 'saves no sooner after a crash', [
    'crashes !== undefined',
    'false',
    'Tenure',
  ]),
  breaks(consumer, 'failed-move-releases', 'moves the cursor of a feed before its checkpoint', [
    'position < cursor.position ? position : cursor.position',
    'position',
    'changed',
  ]),
  breaks(consumer, 'trim-passes-feed', 'trims under the consumer of a feed', [
    'if (known === undefined) return enqueue(',
    'if (known === undefined) return false && enqueue(',
    'holdTrim',
  ]),
  breaks(checkpoint, 'checkpoint-ignored', 'continues at the cursor instead of the position', [
    'this.#tenure.restartAt(await saved.load(this.#signal));',
    'await saved.load(this.#signal);',
    '#load',
  ]),
  breaks(checkpoint, 'commit-unlimited', 'waits for a commit that hangs despite attemptMs', [
    "scope.abort(overdue('transaction', attemptMs))",
    'undefined',
    '#transact',
  ]),
  breaks(holder, 'old-failure-ends-script', 'rejects for the failure of a dead holder', [
    'attempts > first.attempts',
    'true',
    'holderWatch',
  ]),
  breaks(checkpoint, 'move-not-obeyed', "confirms an operator's move without saving it", [
    'last?.isMoved === true',
    'false',
    '#serve',
  ]),
  breaks(consumer, 'point-unchecked', 'saves a position into a reverted log', [
    'request.name, request.move?.point',
    'request.name, undefined',
    'CursorRequests',
  ]),
  breaks(consumer, 'later-start-wins', 'overwrites the start of a cursor that was just created', [
    '{ name, ...position, ifAbsent: true }',
    '{ name, ...position }',
    'ensureCursor',
  ]),
  breaks(
    consumer,
    'lost-cursor-kept-ahead',
    'creates a lost cursor after the entries of a restored log',
    ['Math.min(offset, restoredAt)', 'known.end', 'recreateCursor'],
  ),
  breaks(consumer, 'id-is-offset', 'reuses an ID after a restore', [
    'chain.slice(0, idChainDigits)',
    '(offset + batch.at)',
    'EntryPage',
  ]),
  breaks(consumer, 'future-wait-unmeasured', 'reports no wait for an entry with a future time', [
    'this.#arrivals.note(dataEnd, clock.monotonicMs());',
    ';',
    'CursorLags',
  ]),
  breaks(
    consumer,
    'missed-entries-unreported',
    'does not report that retention has passed a cursor',
    ['lag.offset < missedBefore', 'false', '#consumersOf'],
  ),
  breaks(holder, 'move-from-anywhere', 'applies a delayed save', [
    'move.expect !== saved',
    'false',
    'CursorLeases',
  ]),
  breaks(holder, 'move-in-any-epoch', 'applies the save of an earlier epoch', [
    '(epoch ?? hold.epoch) === hold.epoch',
    'true',
    '#holdOf',
  ]),
  breaks(holder, 'set-keeps-hold', 'lets a holder overwrite what an operator has set', [
    'const saving = orderer.saveCursor(name, offset, kept);',
    'const saving = orderer.saveCursor(name, offset, hold);',
    'CursorRequests',
  ]),
  breaks(holder, 'skip-unconditional', 'skips from a position that the cursor has left', [
    'expect !== undefined && expect !== saved',
    'false',
    'CursorRequests',
  ]),
  breaks(holder, 'election-frees-cursor', 'lets a standby take over after an election', [
    'clock.monotonicMs() + leaseMs',
    '0',
    'review',
  ]),
  breaks(holder, 'expired-holder-continues', 'begins entries without a lease', [
    'await this.#tenure.renewed(signal);',
    ';',
    '#pause',
  ]),
  breaks(holder, 'removed-cursor-recreated', 'begins again after its cursor was removed', [
    'if (this.#isRemoved) throw this.#removed();',
    ';',
    'Consumer',
  ]),
  breaks(consumer, 'trimmed-entries-skipped', 'passes over trimmed entries silently', [
    'dataEnd === undefined || dataEnd > offset',
    'false',
    'baseOfEmptyGap',
  ]),
  breaks(consumer, 'save-over-entries-skipped', 'skips a save that passes entries', [
    'from <= saved && saved <= offset',
    '0 <= saved && saved <= offset',
    'Orderer',
  ]),
  breaks(consumer, 'unconfirmed-end-accepted', 'ends a read normally without a quorum', [
    'throw unconfirmedEnd(known.end);',
    ';',
    'pagesOf',
  ]),
  breaks(consumer, 'abort-looks-complete', 'ends an aborted read normally', [
    'if (isAborted && this.#mayEndEarly) return { done: true, value: undefined };',
    'if (isAborted) return { done: true, value: undefined };',
    'Reader',
  ]),
  breaks(consumer, 'lost-offset-accepted', 'continues inside an entry of a restored log', [
    'if (boundary <= at) return;',
    'return;',
    'checkSavedOffset',
  ]),
  breaks(consumer, 'trim-passes-consumer', 'trims entries that a consumer has not read', [
    'before <= limit',
    'true',
    'manualTrim',
  ]),
  breaks(start, 'since-excludes-its-time', 'omits the entries of exactly that time', [
    '(header.timeMs < timeMs) low',
    '(header.timeMs <= timeMs) low',
    'LogSearch',
  ]),
  breaks(consumer, 'outage-skips-entry', 'skips an entry because the database is down', [
    "trouble === 'general'",
    'false',
    'entryToSkip',
  ]),
  breaks(
    consumer,
    'hang-skips-transaction',
    'advises a skip that loses the rest of a transaction',
    ['!row.hasCheckpoint', 'true', 'isSkipAdvised'],
  ),
  breaks(start, 'last-counts-beyond-to', 'counts the rest of the batch at `to`', [
    'entry.offset < to && !isOldRecord(entry, this.#recordsEnd)',
    '!isOldRecord(entry, this.#recordsEnd)',
    'LogSearch',
  ]),
  breaks(start, 'short-read-reads-ahead', 'requests four pages for one entry', [
    'readsAhead: expectedBytes >= pageCreditsMax * pageBytes',
    'readsAhead: true',
    'windowFor',
  ]),
  breaks(age, 'empty-segment-rolled', 'rolls an idle log without end', [
    'Math.min(store.committed.dataEnd, store.readableOffset) <= start',
    'store.readableOffset <= start',
    'AgeRoller',
  ]),
  breaks(age, 'finished-cursor-holds', 'keeps entries for a consumer that has read them', [
    'offset < state.dataEnd',
    'true',
    'holdingCursors',
  ]),
];
