/** Faults in how logs are trimmed, and in how nodes begin at a base. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

export const trimmingMutations: readonly Mutation[] = [
  breaks('a trim is committed first', 'trim-uncommitted', 'deletes what a trim gives up too soon', [
    'store.committed.localTrim(this.#parts.lineage)',
    'store.tip.localTrim(this.#parts.lineage)',
    'advance',
  ]),
  breaks('a trim is committed first', 'trim-starved', 'never trims while the log grows', [
    'if (this.#committed.end > store.durableOffset ||',
    'if (store.commitOffset > store.durableOffset ||',
    'advance',
  ]),
  breaks('old entries go by themselves', 'newcomer-overtaken', 'trims what a new node lacks', [
    'return isWaiting ? matchedOffset : Infinity;',
    'return Infinity;',
    '#neededByNode',
  ]),
  breaks('a base is everything', 'base-without-cursors', 'forgets the cursors that it trims', [
    "cursors: cursorsFromJson(fields['cursors'])",
    'cursors: new Map()',
  ]),
  breaks('old entries go by themselves', 'cursor-ignored', 'removes what a cursor has not read', [
    '([, position]) => position < offset',
    '([, position]) => position < 0',
    'Retention',
  ]),
  breaks('old entries go by themselves', 'next-segment-age', 'takes the age of the next segment', [
    'await this.#parts.store.log.read(before - 1, 1, before);',
    'await this.#parts.store.log.read(before, 1, Infinity);',
  ]),
  breaks(
    'old entries go by themselves',
    'length-looked-at-late',
    'lets a fast writer fill the disk',
    [
      'return isTooLong && clock.monotonicMs() >= this.#neededUntilMs;',
      'return false;',
      'Retention',
    ],
  ),
  breaks('a base is everything', 'other-base-accepted', 'trims with another base than the leader', [
    'if (base.digest === trim.digest)',
    'if (base.digest !== undefined)',
    'Trimmer',
  ]),
  breaks('a base is everything', 'late-trim', 'lets a replaced log begin where the old one did', [
    'if (offset < log.firstOffset) return;',
    '',
  ]),
  breaks('a base is everything', 'base-without-keys', 'forgets the keys of what it trims', [
    "keys: AppendKeys.fromJson(fields['keys'])",
    'keys: new AppendKeys()',
  ]),
  breaks(
    'a base is everything',
    'segments-before-base',
    'deletes segments before the base is saved',
    [
      `await store.withReserve((target) => saveBase(target, directory, base));
    await store.repair.exclusively(async () => {
      if (trim.offset > store.log.firstOffset) await this.#deleteSegments(trim, end, base.place);
      await dropBasesBefore(disk, directory, store.log.firstOffset);
    });`,
      `await store.repair.exclusively(async () => {
      if (trim.offset > store.log.firstOffset) await this.#deleteSegments(trim, end, base.place);
      await dropBasesBefore(disk, directory, store.log.firstOffset);
    });
    await store.withReserve((target) => saveBase(target, directory, base));`,
    ],
  ),
  breaks('a base is everything', 'trim-goes-back', 'takes back a log that was replaced meanwhile', [
    'if (trim.offset > store.log.firstOffset)',
    'if (true)',
    'Trimmer',
  ]),
  breaks('bases replace what differs', 'base-drops-suffix', 'replaces a log that has the base', [
    "if (coverage === 'lacking') { replaceLog(state.log, base);",
    "if (coverage !== 'contradiction') { replaceLog(state.log, base);",
  ]),
  breaks('bases replace what differs', 'base-keeps-log', 'keeps a log that lacks the base', [
    "return offset <= log.commitOffset ? 'contradiction' : 'lacking';",
    "return offset <= log.commitOffset ? 'contradiction' : 'covered';",
  ]),
  breaks('a trim harms nobody', 'late-read-stops', 'stops when a read comes after a trim', [
    'if (!isLoss(error) && !isTooLate(error)) this',
    'if (!isLoss(error)) this',
  ]),
  breaks('a trim harms nobody', 'late-load-stops', 'stops when a peer is sent what was trimmed', [
    'if (!isLoss(error) && !isTooLate(error)) throw error;',
    'if (!isLoss(error)) throw error;',
  ]),
  breaks('logs match', 'trimmed-is-corrupt', 'compares where it has trimmed its log', [
    'if (append.prevOffset >= firstOffset) return append;',
    'if (append.prevOffset >= 0) return append;',
  ]),
  breaks('peers are fed', 'no-base-offered', 'sends a probe where its log begins later', [
    'if (prevOffset < log.firstOffset) return sendBase(core, peer);',
    '',
  ]),
  breaks('a full disk passes', 'quota-ignored', 'lets appends use the reserved space', [
    'if (end <= this.#quorumLimit)',
    'if (end <= Infinity)',
    'DiskQuota',
  ]),
  breaks('a full disk passes', 'quota-of-leader-only', 'ignores the disks of the followers', [
    'reports.get(voter)?.offsetLimit ?? Infinity',
    'Infinity',
    'review',
  ]),
  breaks('a full disk passes', 'reserve-kept', 'cannot save a base on a full disk', [
    'this.#reserving = null; await releaseReserve(disk, directory);',
    'return write();',
  ]),
  breaks('old entries go by themselves', 'trim-outrun', 'appends faster than the nodes trim', [
    'if (this.#capacity.pacing.mustPause()) return false;',
    '',
  ]),
  breaks(
    'old entries go by themselves',
    'ages-forgotten',
    'restarts the age of future-dated segments',
    ['this.#observations ??= await this.#load();', 'this.#observations ??= [];'],
  ),
];
