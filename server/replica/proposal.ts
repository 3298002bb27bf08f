/** A batch before it has an offset (a proposal), and the core's view of it afterwards (a mark). */
import type { Batch, BatchHeader, BatchKind } from '../../proto/batch.js';
import { batchEnd, noKey, noProducer, sumsOf } from '../../proto/batch.js';
import { checkEntries } from '../../proto/entries.js';
import { assert } from '../../proto/errors.js';
import { pointsSequence } from '../log/log-state.js';
import { membershipIn } from '../log/membership-body.js';
import type { Mark } from '../raft/types.js';

export type Proposal = Pick<
  BatchHeader,
  'kind' | 'producer' | 'epoch' | 'sequence' | 'entryCount' | 'bodyChecksum' | 'key' | 'digest'
>;

/** A batch that the leader makes itself. */
export function ownProposal(kind: BatchKind, body: Buffer): Proposal {
  const entries = checkEntries(body);
  assert(entries.ok, 'a leader frames its entries correctly');
  const sequence = kind === 'noop' ? pointsSequence : 0;
  const unproduced = { producer: noProducer, epoch: 0, sequence, key: noKey };
  return { kind, ...unproduced, entryCount: entries.count, ...sumsOf(body) };
}

export function markOf({ header, body }: Batch): Mark {
  const { kind, offset, term, chain } = header;
  const mark = { offset, end: batchEnd(header), term, chain };
  return kind === 'membership' ? { ...mark, membership: membershipIn(body) } : mark;
}
