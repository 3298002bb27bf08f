/**
 * The index of an archived segment. A link that was written with its segment contains the index too, and the chain
 * value before each entry: `count (u32) | chain values (16 bytes each) | index`.
 */
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { headerBytes } from '../../proto/limits.js';
import { corrupt, positionOf } from '../log/segment.js';
import { scanChunkBytes } from '../log/segment-files.js';
import { SegmentIndex } from '../log/segment-index.js';
import type { Bucket } from './bucket.js';
import { download, inArchive } from './bucket.js';
import type { Extent, SegmentLink, ShortChain } from './object-names.js';

const countBytes = 4;
const chainBytes = 16;

export interface ChainedIndex {
  readonly index: SegmentIndex;
  /** One for each entry of the index. Absent if the link has no content. */
  readonly chains?: Buffer;
}

export function encodeLink(index: Buffer, chains: readonly ShortChain[]): Buffer[] {
  const count = Buffer.alloc(countBytes);
  count.writeUInt32LE(chains.length);
  return [count, Buffer.from(chains.join(''), 'hex'), index];
}

/** Throws as `downloadIndex`. */
export async function downloadChainedIndex(
  bucket: Bucket,
  link: SegmentLink,
): Promise<ChainedIndex> {
  const { store, names, signal } = bucket;
  const bytes = link.size ? await store.get(names.link(link), undefined, signal) : undefined;
  if (bytes !== undefined && bytes.length > countBytes) {
    const indexAt = countBytes + chainBytes * bytes.readUInt32LE();
    const index = SegmentIndex.decode(bytes.subarray(indexAt), link.offset, link.end);
    if (index !== undefined) return { index, chains: bytes.subarray(countBytes, indexAt) };
  }
  return { index: await downloadIndex(bucket, link) };
}

/** The chain value at `offset`, which is an entry of the index or the end of the segment; undefined if unknown. */
export function chainAt(
  { index, chains, end, endChain }: ChainedIndex & SegmentLink,
  offset: number,
): ShortChain | undefined {
  if (offset === end) return endChain;
  const count = index.countUpTo(offset);
  return chains?.toString('hex', (count - 1) * chainBytes, count * chainBytes);
}

/** As on disk, the index is a cache: without it the segment is still readable. Throws DATA_CORRUPT. */
export async function downloadIndex(bucket: Bucket, extent: Extent): Promise<SegmentIndex> {
  const { store, names, signal } = bucket;
  const bytes = await store.get(names.index(extent.offset), undefined, signal);
  const saved = bytes && SegmentIndex.decode(bytes, extent.offset, extent.end);
  return saved ?? rebuildIndex(bucket, extent);
}

async function rebuildIndex(
  bucket: Bucket,
  { offset: baseOffset, end }: Extent,
): Promise<SegmentIndex> {
  const name = bucket.names.segment(baseOffset);
  const index = new SegmentIndex(baseOffset);
  for (let offset = baseOffset; offset < end;) {
    const from = offset;
    const range = { position: positionOf(baseOffset, from), length: scanChunkBytes };
    const bytes = await download(bucket, name, range);
    do {
      const decoded = decodeHeader(bytes, offset - from);
      if (!decoded.ok || decoded.header.offset !== offset) {
        throw inArchive(bucket, corrupt(baseOffset, offset, 'the batch header is invalid'));
      }
      index.add(offset);
      offset = batchEnd(decoded.header);
    } while (offset - from + headerBytes <= bytes.length);
  }
  return index;
}
