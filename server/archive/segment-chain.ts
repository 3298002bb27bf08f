/**
 * Establishes which archived segments belong to a log. A name and a size do not: after the data directories are
 * reverted to copies, the same lineage writes other entries at the same offsets.
 *
 * A node knows the chain value where its local part begins. The last batch header of the preceding segment must
 * have that value, and the file header of that segment then gives the value for the next step back. A link records
 * one such step in the name of an object, so that a listing replaces three requests per segment. It is true of
 * whichever history wrote it, and is only a cache.
 */
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import { isLoss } from '../log/corruption.js';
import type { Place } from '../log/scan.js';
import {
  corrupt,
  decodeSegmentHeader,
  fileHeaderBytes,
  offsetAt,
  positionOf,
} from '../log/segment.js';
import { findBatch, indexStepBytes } from '../log/segment-index.js';
import { downloadIndex } from './archived-index.js';
import type { Bucket } from './bucket.js';
import { download, inArchive, mapConcurrently, retryIfCorrupt } from './bucket.js';
import type { Inventory } from './inventory.js';
import type { Extent, SegmentLink } from './object-names.js';
import { shorten } from './object-names.js';

/** Segments without a link that are examined in one step. */
const unlinkedPerStepMax = 32;

/** An offset between two segments, and the chain value of the log there, which may be shortened. */
export type Anchor = Pick<Place, 'offset' | 'chain'>;

/** Lists objects in ascending order. The result includes those that end at `end`, and may include others. */
export interface ChainListing {
  links(end: number): Promise<readonly SegmentLink[]>;
  segments(end: number): Promise<readonly Extent[]>;
}

export function startOf({ offset, startChain: chain }: SegmentLink): Anchor {
  return { offset, chain };
}

/**
 * The links of one or more segments before `anchor` and after `from`, newest first. Throws DATA_CORRUPT if the
 * segment that ends at `anchor` has no link, and is missing, damaged or of another history.
 */
export async function linksBefore(
  bucket: Bucket,
  listing: ChainListing,
  anchor: Anchor,
  from: number,
): Promise<SegmentLink[]> {
  const stored = follow(await listing.links(anchor.offset), anchor, from);
  if (stored.length > 0) return stored;
  const segments = (await listing.segments(anchor.offset))
    .filter(({ offset, end }) => offset < anchor.offset && end > from)
    .slice(-unlinkedPerStepMax);
  const last = segments.pop();
  if (last === undefined || last.end < anchor.offset) throw missingSegment(bucket, anchor);
  const [link, earlier] = await Promise.all([
    readLink(bucket, last),
    // A damaged segment is reported when the chain reaches it.
    mapConcurrently(segments, (segment) => readLink(bucket, segment).catch(ignoreLoss)),
  ]);
  const derived = follow([link, ...earlier.filter((each) => each !== undefined)], anchor, from);
  if (derived.length > 0) return derived;
  throw foreignSegment(bucket, last.offset);
}

/** The links of all segments between `from` and `anchor`, newest first. Throws as `linksBefore`. */
export async function* chainIn(
  inventory: Inventory,
  anchor: Anchor,
  from: number,
): AsyncGenerator<readonly SegmentLink[]> {
  const [links, segments] = [inventory.all('link'), inventory.segments()];
  const listing = { links: async () => links, segments: async () => segments };
  for (let next = anchor; next.offset > from;) {
    const found = await linksBefore(inventory.bucket, listing, next, from);
    yield found;
    for (const link of found) next = startOf(link);
  }
}

/** Throws DATA_CORRUPT unless the stored segment ends with the last batch of `link`. */
export async function confirmSegment(bucket: Bucket, link: SegmentLink): Promise<void> {
  const { offset, lastOffset, endChain } = link;
  const range = { position: positionOf(offset, lastOffset), length: headerBytes };
  const decoded = decodeHeader(await download(bucket, bucket.names.segment(offset), range));
  if (!decoded.ok || shorten(decoded.header.chain) !== endChain)
    throw foreignSegment(bucket, offset);
}

function follow(links: readonly SegmentLink[], anchor: Anchor, from: number): SegmentLink[] {
  const byEnd = new Map(links.map((link) => [`${link.end} ${link.endChain}`, link]));
  const chain: SegmentLink[] = [];
  for (let next = anchor; next.offset > from;) {
    const link = byEnd.get(`${next.offset} ${shorten(next.chain)}`);
    if (link === undefined) break;
    chain.push(link);
    next = startOf(link);
  }
  return chain;
}

function readLink(bucket: Bucket, { offset, end }: Extent): Promise<SegmentLink> {
  const name = bucket.names.segment(offset);
  const damaged = (at: number, reason: string): LogLogError =>
    inArchive(bucket, corrupt(offset, at, reason));
  return retryIfCorrupt(async () => {
    const index = await downloadIndex(bucket, { offset, end });
    const from = index.startBefore(end - 1);
    const range = { position: positionOf(offset, from), length: indexStepBytes + headerBytes };
    const [head, bytes] = await Promise.all([
      download(bucket, name, { position: 0, length: fileHeaderBytes }),
      download(bucket, name, range),
    ]);
    const decoded = decodeSegmentHeader(head, name);
    if (!decoded.ok) throw damaged(offset, decoded.reason);
    const bytesAt = async (position: number): Promise<Buffer> =>
      bytes.subarray(offsetAt(offset, position) - from);
    const last = await findBatch({ baseOffset: offset, bytesAt }, index, end - 1).catch(
      (error: LogLogError) => Promise.reject(inArchive(bucket, error)),
    );
    if (batchEnd(last) !== end) throw damaged(last.offset, 'body is truncated');
    const startChain = shorten(decoded.header.chain);
    return { offset, end, lastOffset: last.offset, startChain, endChain: shorten(last.chain) };
  });
}

export function ignoreLoss(error: unknown): undefined {
  if (isLoss(error)) return undefined;
  throw error;
}

function missingSegment({ store, names }: Bucket, { offset }: Anchor): LogLogError {
  return new LogLogError(
    'DATA_CORRUPT',
    `the segment that ends at offset ${offset} is missing from ${store.url}/${names.prefix}; check the ` +
      `archive with 'loglog verify ${store.url}'`,
  );
}

function foreignSegment({ store, names }: Bucket, offset: number): LogLogError {
  return new LogLogError(
    'DATA_CORRUPT',
    `${store.url}/${names.segment(offset)} does not match the hash chain of the log: it is damaged, or belongs ` +
      'to another history',
  );
}
