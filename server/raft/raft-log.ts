/**
 * What the core knows of its own log: offsets, terms, memberships and the newest marks, never the
 * bytes.
 */
import { assert } from './types.js';
import type {
  LogEnd,
  LogSummary,
  Mark,
  Membership,
  MembershipAt,
  RaftStart,
  Rejection,
  TermStart,
} from './types.js';

export interface Log {
  /**
   * Where each term begins, ascending. One leader writes a term, so the term of the byte before an
   * offset identifies the whole log up to there, and two tables tell how far two logs are equal.
   */
  readonly terms: TermStart[];
  /**
   * The founding list and every membership since; the last one is in force. Like the term table it grows and
   * is cut with the log.
   */
  readonly memberships: MembershipAt[];
  /** At least everything after the commit or the durable offset, whichever is smaller. */
  readonly marks: RecentMarks;
  /**
   * Where the kept log begins. What was before that is committed, so it is the same in every leader's
   * log, although nothing here can show it.
   */
  firstOffset: number;
  /** The chain value there. */
  firstChain: string;
  endOffset: number;
  durableOffset: number;
  commitOffset: number;
  /**
   * Counts the truncations. A sync can be under way when the log is cut and rewritten. It reports an offset
   * of the old bytes: without the generation, new batches would be acknowledged that are not on disk.
   */
  generation: number;
  /** The tick at which the durable offset last advanced, or the disk got new data to sync. */
  syncTick: number;
}

export function createLog(start: RaftStart, founding: Membership): Log {
  const { firstOffset, firstChain, endOffset } = start;
  const commitOffset = Math.max(start.commitOffset, firstOffset);
  assert(commitOffset <= endOffset, 'a log is committed beyond its end');
  const beginning = { firstOffset, firstChain, commitOffset };
  const first = { ...founding, offset: 0, end: 0 };
  const log = { ...summarized(start, first), ...beginning, generation: 0, syncTick: 0 };
  forgetTerms(log.terms, firstOffset);
  return log;
}

/** Puts a base, which is committed and durable, in place of the whole log. */
export function replaceLog(log: Log, base: LogSummary): void {
  const { endOffset, endChain } = base;
  const beginning = { firstOffset: endOffset, firstChain: endChain, commitOffset: endOffset };
  const [founding] = log.memberships;
  assert(founding !== undefined, 'a cluster has a founding list');
  Object.assign(log, summarized(base, founding), beginning, { generation: log.generation + 1 });
  forgetTerms(log.terms, endOffset);
}

/** The fields of a log that follow from a summary. */
function summarized(summary: LogSummary, founding: MembershipAt) {
  const { endOffset, endChain, terms } = summary;
  const memberships = [founding, ...summary.memberships];
  const marks: RecentMarks = { items: [], startOffset: endOffset, startChain: endChain };
  return { terms: [...terms], memberships, marks, endOffset, durableOffset: endOffset };
}

/** The log begins at `offset` from now on. */
export function trimLog(log: Log, offset: number, chain: string): void {
  // The disk may still have been trimming the old log when a leader's base replaced it here.
  if (offset < log.firstOffset) return;
  assert(
    offset <= Math.min(log.commitOffset, log.durableOffset),
    'only what is committed and durable is trimmed',
  );
  log.firstOffset = offset;
  log.firstChain = chain;
  forgetTerms(log.terms, offset);
}

/** Whether the log has everything up to the end of a base, which is committed. */
export type Coverage = 'covered' | 'lacking' | 'contradiction';

export function coverageOf(
  log: Log,
  base: { readonly offset: number; readonly lastTerm: number; readonly chain: string },
): Coverage {
  const { offset, lastTerm: term, chain } = base;
  if (offset <= log.firstOffset) return 'covered';
  // An equal term at one offset means equal logs up to that offset.
  if (offset <= log.endOffset && termBefore(log.terms, offset) === term) {
    return sameChain(log, offset, chain) ? 'covered' : 'contradiction';
  }
  return offset <= log.commitOffset ? 'contradiction' : 'lacking';
}

/** The membership in force: the last one in the log, committed or not. */
export function membershipOf({ memberships }: Log): MembershipAt {
  const last = memberships.at(-1);
  assert(last !== undefined, 'a cluster has a founding list');
  return last;
}

export function lastTerm({ terms }: { readonly terms: readonly TermStart[] }): number {
  return terms.at(-1)?.term ?? 0;
}

/** The end of what is synced and the term there: all that an election may count. */
export function durableEnd(log: Log): LogEnd {
  const endOffset = log.durableOffset;
  return { lastTerm: termBefore(log.terms, endOffset), endOffset };
}

export function committedEnd({ terms, commitOffset }: Log): LogEnd {
  return { lastTerm: termBefore(terms, commitOffset), endOffset: commitOffset };
}

/**
 * Whether `end` is at least as up to date as `other`. The last term decides before the length: a deposed leader
 * may hold many batches that no other node has, and would lack what was committed since.
 */
export function isUpToDate(end: LogEnd, other: LogEnd): boolean {
  if (end.lastTerm !== other.lastTerm) return end.lastTerm > other.lastTerm;
  return end.endOffset >= other.endOffset;
}

/** Appends batches at the log's end. */
export function extendLog(log: Log, marks: readonly Mark[], tick: number): void {
  assert(isContiguous(marks, log.endOffset, lastTerm(log)), 'new batches do not follow the log');
  if (log.durableOffset === log.endOffset) log.syncTick = tick;
  for (const mark of marks) {
    extendTerms(log.terms, mark.term, mark.offset);
    const { offset, end, membership } = mark;
    if (membership !== undefined) log.memberships.push({ ...membership, offset, end });
    log.marks.items.push(mark);
    log.endOffset = mark.end;
  }
}

/** Cuts the log back to `offset`, the end of a batch at or after the commit offset. */
export function truncateLog(log: Log, offset: number): void {
  assert(offset >= log.commitOffset, 'a truncation reaches below the commit offset');
  truncateTerms(log.terms, offset);
  log.memberships.length = log.memberships.findLastIndex(({ end }) => end <= offset) + 1;
  truncateMarks(log.marks, offset);
  log.endOffset = offset;
  log.durableOffset = Math.min(log.durableOffset, offset);
  log.generation += 1;
}

/** Records the durable offset; returns whether it advanced. */
export function markSynced(log: Log, generation: number, offset: number, tick: number): boolean {
  if (generation !== log.generation || offset <= log.durableOffset) return false;
  assert(
    offset <= log.endOffset && chainAt(log.marks, offset) !== null,
    `no batch ends at ${offset}, which is said to be synced`,
  );
  log.durableOffset = offset;
  log.syncTick = tick;
  return true;
}

/** How a batch that the leader sent compares with what the log has in its place. */
export type MarkMatch = 'same' | 'absent' | 'conflict' | 'contradiction';

/** Compares a batch that follows a matching prefix. */
export function compareMark(log: Log, mark: Mark): MarkMatch {
  if (mark.offset === log.endOffset) return 'absent';
  if (mark.end <= log.endOffset && termBefore(log.terms, mark.end) === mark.term) {
    return sameChain(log, mark.end, mark.chain) ? 'same' : 'contradiction';
  }
  // One leader wrote the term: it cannot have put two different batches at one offset.
  return termBefore(log.terms, mark.offset + 1) === mark.term ? 'contradiction' : 'conflict';
}

/** False only if the chain value at `offset` is known and differs. */
export function sameChain(log: Log, offset: number, chain: string): boolean {
  const known = chainAt(log.marks, offset);
  return known === null || known === chain;
}

/** The term of the byte before `offset`, which must not lie after the log's end; 0 at 0. */
export function termBefore(terms: readonly TermStart[], offset: number): number {
  return terms[countBefore(terms, offset) - 1]?.term ?? 0;
}

/** The last of those entries that begin below `offset`, at most `countMax`. */
export function termsBelow(
  terms: readonly TermStart[],
  offset: number,
  countMax: number,
): TermStart[] {
  const count = countBefore(terms, offset);
  return terms.slice(Math.max(0, count - countMax), count);
}

/** Records that a batch of `term` begins at `startOffset`, the log's end. */
export function extendTerms(terms: TermStart[], term: number, startOffset: number): void {
  if (terms.at(-1)?.term !== term) terms.push({ term, startOffset });
}

export function truncateTerms(terms: TermStart[], offset: number): void {
  terms.length = countBefore(terms, offset);
}

/** Where to look next for the end of what two logs share. */
export type CommonPoint =
  | { readonly type: 'found'; readonly offset: number }
  /** The rejection does not reach back far enough: the logs differ at least down to here. */
  | { readonly type: 'below'; readonly offset: number }
  /** One term has two beginnings, which no correct leader can have written. */
  | { readonly type: 'contradiction'; readonly offset: number };

/** Compares a leader's own table with what a follower said it has below the rejected offset. */
export function findCommonPoint(
  own: readonly TermStart[],
  ownEnd: number,
  rejection: Rejection,
): CommonPoint {
  let otherEnd = Math.min(rejection.endOffset, rejection.prevOffset);
  for (const other of rejection.terms.toReversed()) {
    const index = own.findLastIndex((entry) => entry.term === other.term);
    if (index >= 0) {
      if (own[index]?.startOffset !== other.startOffset) {
        return { type: 'contradiction', offset: other.startOffset };
      }
      return { type: 'found', offset: Math.min(endOf(own, index, ownEnd), otherEnd) };
    }
    otherEnd = other.startOffset;
  }
  const oldest = rejection.terms[0];
  if (oldest === undefined) return { type: 'found', offset: 0 };
  return { type: 'below', offset: lastBoundary(own, ownEnd, oldest) };
}

/** The last beginning or end of a term older than `bound.term`, at or below its start. */
function lastBoundary(own: readonly TermStart[], ownEnd: number, bound: TermStart): number {
  for (let index = own.length - 1; index >= 0; index -= 1) {
    const entry = own[index];
    assert(entry !== undefined, 'a loop stays within the table');
    if (entry.term >= bound.term) continue;
    const end = endOf(own, index, ownEnd);
    if (end <= bound.startOffset) return end;
    if (entry.startOffset <= bound.startOffset) return entry.startOffset;
  }
  return 0;
}

function endOf(terms: readonly TermStart[], index: number, logEnd: number): number {
  return terms[index + 1]?.startOffset ?? logEnd;
}

/** How many entries begin below `offset`. */
function countBefore(terms: readonly TermStart[], offset: number): number {
  let low = 0;
  let high = terms.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const entry = terms[middle];
    assert(entry !== undefined, 'a search stays within the table');
    if (entry.startOffset < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Drops the terms that ended before `offset`; the batch before `offset` keeps its term. */
function forgetTerms(terms: TermStart[], offset: number): void {
  terms.splice(0, Math.max(0, countBefore(terms, offset) - 1));
}

export interface RecentMarks {
  readonly items: Mark[];
  /** Where the oldest of them begins; the log's end if there is none. */
  startOffset: number;
  /** The chain value before it, where it is known. */
  startChain: string | null;
}

/** The index of the first mark that begins at or after `offset`. */
export function markIndex(marks: RecentMarks, offset: number): number {
  const { items } = marks;
  let low = 0;
  let high = items.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const mark = items[middle];
    assert(mark !== undefined, 'a search stays within the marks');
    if (mark.offset < offset) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** The chain value at `offset`, or null if it is not in memory. */
export function chainAt(marks: RecentMarks, offset: number): string | null {
  if (offset === marks.startOffset) return marks.startChain;
  const mark = marks.items[markIndex(marks, offset) - 1];
  return mark?.end === offset ? mark.chain : null;
}

/** Forgets the marks from `offset` on, which is a boundary. */
export function truncateMarks(marks: RecentMarks, offset: number): void {
  marks.items.length = markIndex(marks, offset);
  if (offset < marks.startOffset) {
    marks.startOffset = offset;
    marks.startChain = null;
  }
}

/** Keeps at most `countMax` of the marks below `offset`. */
export function trimMarks(marks: RecentMarks, offset: number, countMax: number): void {
  const excess = markIndex(marks, offset) - countMax;
  if (excess <= 0) return;
  // Drops more than necessary, to amortize the cost of moving the rest.
  const dropped = marks.items.splice(0, excess + (countMax >>> 3));
  for (const mark of dropped) {
    marks.startOffset = mark.end;
    marks.startChain = mark.chain;
  }
}

/** Whether the marks are batches that follow each other from `offset` on, terms never falling. */
export function isContiguous(marks: readonly Mark[], offset: number, termMin: number): boolean {
  let end = offset;
  let term = termMin;
  for (const mark of marks) {
    if (mark.offset !== end || mark.end <= end || mark.term < term) return false;
    ({ end, term } = mark);
  }
  return true;
}
