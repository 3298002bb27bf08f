/**
 * Copies the evicted part of a log to another lineage or URL. Lineages cannot share objects: after a restore
 * drill the parent is still running, and deletes what it trims.
 */
import { fileHeaderBytes, corrupt, decodeSegmentHeader } from '../log/segment.js';
import { auditEvictedPart } from './audit.js';
import type { Bucket } from './bucket.js';
import { download, downloadBase, retryIfCorrupt } from './bucket.js';
import type { ReadLog } from './comparison.js';
import { batchObjectsIn, isIntact, matchingEnd } from './comparison.js';
import { Inventory } from './inventory.js';
import type { SegmentLink } from './object-names.js';
import { missingObject } from './object-store.js';
import type { Anchor } from './segment-chain.js';
import { chainIn, confirmSegment } from './segment-chain.js';
import type { RunSource } from './verified-run.js';
import { putSegment, readRun } from './verified-run.js';

export interface EvictedPart extends RunSource {
  readonly from: number;
  /** The start of the local part. */
  readonly origin: Anchor;
  readonly open: () => Promise<Bucket>;
}

/**
 * Resumes an interrupted copy. The source is not accessed if an operator has already copied the objects.
 * Throws DATA_CORRUPT if the source has a gap, or if the target holds another history.
 */
export async function adopt(target: Inventory, part: EvictedPart): Promise<void> {
  const { from, origin } = part;
  if (target.firstMissing(from, origin.offset) !== undefined) await copyMissing(target, part);
  await auditEvictedPart(target, origin, from);
}

async function copyMissing(target: Inventory, part: EvictedPart): Promise<void> {
  const { from, origin } = part;
  const source = await Inventory.list(await part.open());
  const { names, store } = target.bucket;
  const missing: SegmentLink[] = [];
  for await (const links of chainIn(source, origin, from)) {
    for (const link of links) {
      if (target.has(names.link(link)) && target.segmentEnd(link.offset) === link.end)
        target.mark(names.segment(link.offset), 'proven');
      else missing.push(link);
    }
  }
  await checkNoOtherHistory(target, part);
  const isSameStore = source.bucket.store.url === store.url;
  // Segments come last, so that a target without a gap has all bases too.
  for (const base of source.all('base')) {
    const { offset, size } = base;
    const name = names.base(offset);
    if (offset < from || offset >= origin.offset || target.sizeOf(name) === size) continue;
    if (isSameStore) await target.copy(base, name);
    else await target.put(name, [(await downloadBase(source.bucket, offset)).bytes]);
  }
  if (from > 0 && !target.has(names.base(from)))
    throw missingObject(source.bucket.store, source.bucket.names.base(from));
  for (const link of missing.reverse()) {
    if (isSameStore) await copySegment(source, link, target);
    else await transferSegment(source.bucket, link, target, part);
  }
}

/** Throws HistoryConflict before anything is replaced. */
async function checkNoOtherHistory(target: Inventory, part: EvictedPart): Promise<void> {
  const { from, origin } = part;
  const read: ReadLog = (offset, limit) => part.read(offset, limit, origin.offset);
  for (const object of batchObjectsIn(target)) {
    const { name, offset, end } = object;
    if (offset < from || offset >= origin.offset || target.trustIn(name) === 'proven') continue;
    const within = { ...object, end: Math.min(end, origin.offset) };
    if ((await matchingEnd(target.bucket, within, read)) === undefined)
      await isIntact(target.bucket, within, read);
  }
}

async function copySegment(source: Inventory, link: SegmentLink, target: Inventory): Promise<void> {
  await retryIfCorrupt(() => confirmSegment(source.bucket, link));
  for (const type of ['index', 'segment'] as const) {
    const name = source.bucket.names[type](link.offset);
    const size = source.sizeOf(name);
    if (size !== undefined)
      await target.copy({ name, size }, target.bucket.names[type](link.offset));
  }
  const { names } = target.bucket;
  const { size } = link;
  if (size) await target.copy({ name: source.bucket.names.link(link), size }, names.link(link));
  else await target.putLink(link);
}

/** Between two stores the bytes pass through this node, which verifies them and rebuilds the index. */
async function transferSegment(
  source: Bucket,
  { offset, end }: SegmentLink,
  target: Inventory,
  part: EvictedPart,
): Promise<void> {
  const name = source.names.segment(offset);
  const bytes = await download(source, name, { position: 0, length: fileHeaderBytes });
  const decoded = decodeSegmentHeader(bytes, name);
  if (!decoded.ok) throw corrupt(offset, offset, decoded.reason);
  const { chain, term } = decoded.header;
  const run = await readRun(part, offset, { offset, chain, term, timeMs: 0 }, end);
  await putSegment(target, part.format, run);
}
