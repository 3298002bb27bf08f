/** What the tests of the staging pool share: a roomy pool, and uploads of one size. */
import type { BatchHeader } from '../../../proto/batch.js';
import { noKey, sumsOf } from '../../../proto/batch.js';
import { headerBytes } from '../../../proto/limits.js';
import type { PoolOptions, StagedUpload } from '../../../server/replica/write/staging-pool.js';
import { StagingPool } from '../../../server/replica/write/staging-pool.js';
import { stagedOverheadBytes } from '../../../server/settings/options.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

export const bodyBytes = 100;
export const cost = bodyBytes + stagedOverheadBytes;
export const ageMsMax = 1000;

/** Of one batch with an upload's body. */
export const batchBytes = headerBytes + bodyBytes;

export function staging(options: Partial<PoolOptions> = {}) {
  const clock = new VirtualClock();
  const roomy: PoolOptions = {
    bytesMax: 100 * cost,
    clientBytesMax: 100 * cost,
    batchesMax: 100,
    clientBatchesMax: 100,
    ageMsMax,
  };
  return { clock, pool: new StagingPool({ ...roomy, ...options }, clock) };
}

export function upload(sequence: number, fill = sequence, length = bodyBytes): StagedUpload {
  return { producer: '00000000000000aa', epoch: 96, sequence, body: Buffer.alloc(length, fill) };
}

/** The header of the batch that a leader made of the upload. */
export function headerOf(staged: StagedUpload, offset = staged.sequence * batchBytes): BatchHeader {
  const { body, ...identity } = staged;
  const place = { offset, term: 1, timeMs: 0, chain: '' };
  return { kind: 'data', ...place, ...identity, entryCount: 1, key: noKey, ...sumsOf(body) };
}
