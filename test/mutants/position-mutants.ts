/** Faults in the positions of the log, and in the offsets of streams. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const position = 'a position never lies';

export const positionMutations: readonly Mutation[] = [
  breaks(position, 'position-unproven', 'resumes at the offset of a lost position', [
    '!hasProof(position, point.chain)',
    'false',
    'verifyPosition',
  ]),
  breaks(position, 'position-beyond-end', 'does not report a position beyond the end as lost', [
    'known.isConfirmed && offset > known.end',
    'false',
    'verifyPosition',
  ]),
  breaks(position, 'position-of-any-cluster', 'takes another cluster for a restore', [
    'position.slice(tagAt, proofAt) === tagOf(logId)',
    'true',
    'foreignPosition',
  ]),
  breaks(position, 'to-unproven', 'stops at the offset of a lost position', [
    'await verifyPosition(context, to, { known, node });',
    ';',
    'startOf',
  ]),
  breaks(position, 'trimmed-position-unproven', 'accepts a lost position before the start', [
    'hasProof(position, point.chain)',
    'true',
    'verifyTrimmed',
  ]),
  breaks(position, 'position-skips-trimmed', 'passes entries that were trimmed', [
    'offset >= dataEnd &&',
    '',
    'verifyTrimmed',
  ]),
  breaks(position, 'gap-hides-revert', 'lets a running reader enter another history at a gap', [
    'hasOtherEntries(base, this.#dataPoint)',
    'false',
    'HistoryGuard',
  ]),
  breaks(position, 'expect-unproven', 'accepts a condition from a lost history of equal length', [
    'hasProof(position, chain) ? undefined : lostPosition(position)',
    'undefined',
    'HistoryProofs',
  ]),
  breaks(position, 'retry-without-proof', 'gives a retried append another position', [
    'chain === undefined ? noProof : proofOf(chain)',
    'noProof',
    'HistoryProofs',
  ]),
  breaks(position, 'offset-unchecked', "does not compare the check of a stream's offset", [
    'check !== checkAt(store, stream, position)',
    'false',
    'pointOf',
  ]),
  breaks(position, 'follower-unchecked', 'lets a live reader continue in another history', [
    '!hasOffset(data, stream, seen)',
    'false',
    'continueRead',
  ]),
  breaks(position, 'position-of-whole-batch', 'skips the entries of calls that share a batch', [
    'this.#entriesEnd, this.#batch.proof',
    'this.end, this.#batch.proof',
    'AppendedEntries',
  ]),
];
