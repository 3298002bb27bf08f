/**
 * Compares a listing of the archive with the log, before a leader extends the archive, reports progress or deletes
 * anything. Damaged objects are replaced while the log is local. Objects of another history are never modified.
 */
import { LogLogError } from '../../proto/errors.js';
import { encodeSegmentHeader, fileHeaderBytes } from '../log/segment.js';
import type { Bucket } from './bucket.js';
import { download, downloadBase, mapConcurrently } from './bucket.js';
import type { BatchObject } from './comparison.js';
import { batchObjectsIn, HistoryConflict, isIntact, matchingEnd } from './comparison.js';
import type { Inventory } from './inventory.js';
import type { LocalPart } from './local-part.js';
import type { SegmentLink } from './object-names.js';
import { shorten } from './object-names.js';
import { missingObject } from './object-store.js';
import type { Anchor } from './segment-chain.js';
import { chainIn, ignoreLoss } from './segment-chain.js';
import { putSegment } from './verified-run.js';

/** Audits the objects after `from`, where a local segment starts. Throws HistoryConflict. */
export async function auditLocalPart(
  inventory: Inventory,
  local: LocalPart,
  from: number,
): Promise<void> {
  const { bucket } = inventory;
  const objects = batchObjectsIn(inventory).filter(({ end }) => end > from);
  checkPositions(inventory, objects, local, from);
  await trustLinked(inventory, local, from);
  const unproven = objects.filter(({ name }) => inventory.trustIn(name) !== 'proven');
  const doubtful = await mapConcurrently(unproven, async (object) =>
    (await proveByEnd(inventory, local, object)) ? [] : [object],
  );
  const damaged: BatchObject[] = [];
  for (const object of doubtful.flat()) {
    const isWhole = await isIntact(bucket, object, (...range) => local.read(...range));
    if (isWhole && object.type === 'tail') inventory.mark(object.name, 'proven');
    else damaged.push(object);
  }
  for (const { offset } of inventory.all('base').filter((base) => base.offset >= from))
    await auditBase(inventory, await local.placeAt(offset));
  for (const object of damaged) await replace(inventory, local, object);
}

/** Throws DATA_CORRUPT unless the segments between `from` and `origin` exist and are of this history. */
export async function auditEvictedPart(
  inventory: Inventory,
  origin: Anchor,
  from: number,
): Promise<void> {
  const { store, names } = inventory.bucket;
  const missing = inventory.firstMissing(from, origin.offset);
  if (missing !== undefined) throw missingObject(store, missing);
  for await (const links of chainIn(inventory, origin, from)) {
    const wrong = links.find(({ offset, end }) => inventory.segmentEnd(offset) !== end);
    if (wrong !== undefined) throw missingObject(store, names.segment(wrong.offset));
    await mapConcurrently(links, (link) => inventory.putLink(link));
  }
}

/** The smallest trim after which the evicted part is complete: the oldest base after the last lost segment. */
export async function oldestIntactBase(
  inventory: Inventory,
  origin: Anchor,
  from: number,
): Promise<number> {
  const { bucket } = inventory;
  for (const { offset, startChain } of (await intactLinks(inventory, origin, from)).reverse()) {
    if (offset <= from || !inventory.has(bucket.names.base(offset))) continue;
    const base = await downloadBase(bucket, offset).catch(ignoreLoss);
    if (base !== undefined && shorten(base.state.endChain) === startChain) return offset;
  }
  return origin.offset;
}

/** The links of the segments before `origin`, newest first, up to one that is lost. */
async function intactLinks(
  inventory: Inventory,
  origin: Anchor,
  from: number,
): Promise<SegmentLink[]> {
  const chain: SegmentLink[] = [];
  try {
    for await (const links of chainIn(inventory, origin, from))
      for (const link of links) chain.push(link);
  } catch (error) {
    ignoreLoss(error);
  }
  const lost = chain.findIndex(({ offset, end }) => inventory.segmentEnd(offset) !== end);
  return lost < 0 ? chain : chain.slice(0, lost);
}

/** Whether the store returns the local segment from `offset` to `end`, byte for byte. */
export async function holdsSegment(
  bucket: Bucket,
  local: LocalPart,
  offset: number,
  end: number,
): Promise<boolean> {
  const name = bucket.names.segment(offset);
  const [listed] = await bucket.store.list(name, bucket.signal);
  if (listed?.name !== name || listed.size !== fileHeaderBytes + end - offset) return false;
  const { chain, term } = await local.placeAt(offset);
  const header = encodeSegmentHeader({ ...local.format, baseOffset: offset, chain, term });
  const stored = await download(bucket, name, { position: 0, length: fileHeaderBytes });
  const object = { type: 'segment', name, offset, end } as const;
  try {
    return (
      (await isIntact(bucket, object, (...range) => local.read(...range))) && stored.equals(header)
    );
  } catch (error) {
    if (error instanceof HistoryConflict) return false;
    throw error;
  }
}

/** Marks the base as proven or, if it is damaged, as suspect. Throws HistoryConflict. */
export async function auditBase(inventory: Inventory, { offset, chain }: Anchor): Promise<void> {
  const { bucket } = inventory;
  const name = bucket.names.base(offset);
  if (!inventory.has(name) || inventory.trustIn(name) === 'proven') return;
  const base = await downloadBase(bucket, offset).catch(ignoreLoss);
  if (base === undefined) inventory.mark(name, 'suspect');
  else if (base.state.endChain === chain) inventory.mark(name, 'proven');
  else throw new HistoryConflict(bucket, name);
}

/** A leader has every committed batch, and all nodes divide the log into the same segments. */
function checkPositions(
  inventory: Inventory,
  objects: readonly BatchObject[],
  { log, commitOffset, readableOffset }: LocalPart,
  from: number,
): void {
  const boundaries = new Set(log.segments);
  const bases = inventory.all('base').filter(({ offset }) => offset > from);
  const misplaced =
    objects.find(
      ({ type, offset, end }) =>
        offset < from || end > commitOffset || (type === 'segment' && !boundaries.has(offset)),
    ) ?? bases.find(({ offset }) => offset > commitOffset || !boundaries.has(offset));
  if (misplaced !== undefined) throw new HistoryConflict(inventory.bucket, misplaced.name);
  if (objects.every(({ end }) => end <= readableOffset)) return;
  throw new LogLogError('UNAVAILABLE', 'the leader has not yet synced the archived entries');
}

/** A link is written after its segment, so one on this log's chain shows that this history uploaded the segment. */
async function trustLinked(inventory: Inventory, local: LocalPart, from: number): Promise<void> {
  const boundaries = new Set(local.log.segments);
  const isCandidate = ({ offset, end }: SegmentLink): boolean =>
    offset >= from && boundaries.has(end) && inventory.segmentEnd(offset) === end;
  const chains = new Map<number, string>();
  for (const link of inventory.all('link').filter(isCandidate).reverse()) {
    const name = inventory.bucket.names.segment(link.offset);
    if (inventory.trustIn(name) !== undefined) continue;
    const chain = chains.get(link.end) ?? shorten((await local.placeAt(link.end)).chain);
    if (chain !== link.endChain) continue;
    inventory.mark(name, 'proven');
    chains.set(link.offset, link.startChain);
  }
}

/** Adds the link of a segment that has none. */
async function proveByEnd(
  inventory: Inventory,
  local: LocalPart,
  object: BatchObject,
): Promise<boolean> {
  const { type, name, offset, end } = object;
  const hasRightSize =
    type === 'segment' ? local.log.segments.includes(end) : inventory.sizeOf(name) === end - offset;
  if (!hasRightSize || inventory.trustIn(name) === 'suspect') return false;
  const last = await matchingEnd(inventory.bucket, object, (...range) => local.read(...range));
  if (last === undefined) return false;
  if (type === 'segment') {
    const startChain = shorten((await local.placeAt(offset)).chain);
    const endChain = shorten(last.chain);
    await inventory.putLink({ offset, end, lastOffset: last.offset, startChain, endChain });
  }
  inventory.mark(name, 'proven');
  return true;
}

/** The uploader replaces a segment that is not complete yet, once it is. */
async function replace(inventory: Inventory, local: LocalPart, object: BatchObject): Promise<void> {
  const { log, readableOffset, format } = local;
  const { type, name, offset, end } = object;
  const baseOffset = log.segments.findLast((base) => base <= offset) ?? offset;
  if (type === 'tail') {
    const run = await local.readRun(baseOffset, offset, end);
    await inventory.put(name, run.parts);
  } else if (log.segments.some((base) => base > offset && base < readableOffset)) {
    await putSegment(inventory, format, await local.readRun(offset, offset, readableOffset));
  }
}
