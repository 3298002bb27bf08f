/**
 * Decides which batches of a donor may fill a gap in this node's log. A donor may be corrupt too, or
 * hold batches that a later leader has replaced, and a correct checksum does not show that. The hash
 * chain does: starting from the last batch before the gap, the donor's batches must lead to a chain
 * value that this disk has after the gap. Only one history leads there.
 */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd, decodeHeader, isSameBody, sumsOf } from '../../proto/batch.js';
import { isLoss } from '../log/corruption.js';
import type { Place } from '../log/scan.js';
import { misfit, placeAfter } from '../log/scan.js';
import { fitsSegment } from '../log/segment.js';

/** Other copies of the log, each of them a source. Sources count from 0, and may differ. */
export interface Donor {
  /**
   * Contiguous batches from the one that begins at `offset` on: at least one, and about `bytesMax`
   * bytes if there are several. Empty if the source never had a batch there; undefined if there is
   * no such source. Rejects with DATA_CORRUPT if the source has lost them too or cannot tell, and
   * with another LogLogError if it does not answer.
   */
  batchesFrom(
    source: number,
    offset: number,
    bytesMax: number,
  ): Promise<readonly Batch[] | undefined>;
}

/** Whether this disk's log has the same chain value at a place; `unknown` if it has none there. */
export type ChainMatch = 'same' | 'different' | 'unknown';

/** A part of the log that is missing or corrupt. */
export interface Gap {
  /** The end of the last intact batch. */
  readonly from: Place;
  /** The base of the segment that contains `from`. */
  readonly baseOffset: number;
  readonly segmentBytesMax: number;
  /** No batch in the gap ends after this offset. */
  readonly endOffset: number;
  compare(place: Place): Promise<ChainMatch>;
}

/** A batch, the place before it, and the segment that it belongs to. */
export interface ProvenBatch {
  readonly baseOffset: number;
  readonly before: Place;
  readonly batch: Batch;
}

/** How many nodes may have, or have had, batches that no donor could prove. */
export interface Doubt {
  readonly unanswered: number;
  readonly lostElsewhere: number;
}

export const noDoubt: Doubt = { unanswered: 0, lostElsewhere: 0 };

export type Proof =
  | { readonly type: 'proven'; readonly batches: readonly ProvenBatch[] }
  /** The gap is larger than `keptBytesMax`. These places in it are proven: ask again with them. */
  | { readonly type: 'long'; readonly waypoints: readonly Place[] }
  | ({ readonly type: 'unproven' } & Doubt);

const requestBytes = 2 ** 20;

/** Batches in memory that wait for their proof; one more batch may come on top. */
export const keptBytesMax = 64 * 2 ** 20;

/** Asks one source after the other. Throws SHUTTING_DOWN when the node stops. */
export async function prove(donor: Donor, gap: Gap): Promise<Proof> {
  let unanswered = 0;
  let lostElsewhere = 0;
  for (let source = 0; ; source += 1) {
    try {
      const found = await follow(donor, source, gap);
      if (found === 'noSource') return { type: 'unproven', unanswered, lostElsewhere };
      if (found !== 'noProof') return found;
    } catch (error) {
      if (!isLoss(error)) throw error;
      if (error.code === 'DATA_CORRUPT') lostElsewhere += 1;
      else unanswered += 1;
    }
  }
}

/** Follows the chain of one source from the start of the gap until this disk confirms it. */
async function follow(
  donor: Donor,
  source: number,
  gap: Gap,
): Promise<Exclude<Proof, { type: 'unproven' }> | 'noProof' | 'noSource'> {
  const { segmentBytesMax, endOffset } = gap;
  const waypoints: Place[] = [];
  let { baseOffset, from: place } = gap;
  let kept: ProvenBatch[] = [];
  let keptBytes = 0;
  for (;;) {
    const batches = await donor.batchesFrom(source, place.offset, requestBytes);
    if (batches === undefined) return 'noSource';
    if (batches.length === 0) return 'noProof';
    for (const batch of batches) {
      const header = intactHeader(batch);
      if (header === undefined || batchEnd(header) > endOffset) return 'noProof';
      if (!fitsSegment(header, baseOffset, segmentBytesMax)) baseOffset = header.offset;
      const wrong = misfit(header, batch.headerBytes, place, baseOffset, segmentBytesMax);
      if (wrong !== undefined) return 'noProof';
      if (keptBytes >= keptBytesMax) {
        waypoints.push(place);
        kept = [];
        keptBytes = 0;
      }
      kept.push({ baseOffset, before: place, batch });
      keptBytes += batchEnd(header) - header.offset;
      place = placeAfter(header);
      const comparison = await gap.compare(place);
      if (comparison === 'different') return 'noProof';
      if (comparison === 'unknown') continue;
      return waypoints.length > 0 ? { type: 'long', waypoints } : { type: 'proven', batches: kept };
    }
  }
}

/** Undefined if the header or the body is corrupt. */
function intactHeader({ headerBytes, body }: Batch): BatchHeader | undefined {
  const decoded = decodeHeader(headerBytes);
  if (!decoded.ok) return undefined;
  const { header } = decoded;
  return isSameBody(header, sumsOf(body)) ? header : undefined;
}
