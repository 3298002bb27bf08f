/** Faults in reading the log as an event log. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const consumer = 'a consumer misses nothing';
const start = 'a read begins where it is told';
const age = 'old entries go by themselves';

export const consumerMutations: readonly Mutation[] = [
  breaks(consumer, 'delivered-is-done', 'saves the entry that is being processed', [
    '[this.#done, this.#page]',
    '[this.#delivered, this.#page]',
    'Consumer',
  ]),
  breaks(consumer, 'save-without-point', 'saves a position into a restored log', [
    'point: pointAfter(header)',
    '',
    'Consumer',
  ]),
  breaks(consumer, 'later-start-wins', 'overwrites the start of a cursor that was just created', [
    'offset, ifAbsent: true,',
    'offset,',
    'startOfCursor',
  ]),
  breaks(consumer, 'trimmed-entries-skipped', 'passes over trimmed entries silently', [
    'base.dataEnd > offset',
    'false',
    'hasTrimmedEntries',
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
    'batch.header.timeMs < timeMs',
    'batch.header.timeMs <= timeMs',
    'LogSearch',
  ]),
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
