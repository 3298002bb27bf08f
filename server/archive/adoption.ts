/**
 * Copies the evicted part of a log to another lineage or URL. Lineages cannot share objects: after a restore
 * drill the parent is still running, and deletes what it trims.
 */
import { fileHeaderBytes, corrupt, decodeSegmentHeader, offsetAt } from '../log/segment.js';
import type { Bucket } from './bucket.js';
import { download, downloadBase } from './bucket.js';
import type { KnownObject } from './inventory.js';
import { Inventory } from './inventory.js';
import { missingObject } from './object-store.js';
import type { RunSource } from './verified-run.js';
import { putSegment, readRun } from './verified-run.js';

export interface EvictedPart extends RunSource {
  readonly from: number;
  readonly to: number;
  readonly open: () => Promise<Bucket>;
}

/**
 * Resumes an interrupted copy. The source is not accessed if an operator has already copied the objects.
 * Throws DATA_CORRUPT if the source has a gap.
 */
export async function adopt(target: Inventory, part: EvictedPart): Promise<void> {
  const { from, to } = part;
  if (target.firstMissing(from, to) === undefined) return;
  const source = await part.open();
  const listed = await Inventory.list(source);
  const { names, store } = target.bucket;
  const isSameStore = source.store.url === store.url;
  // Segments come last, so that a target without a gap has all bases and indexes too.
  for (const type of ['base', 'index', 'segment'] as const) {
    for (const object of listed.all(type)) {
      const { offset } = object;
      const name = names[type](offset);
      if (offset < from || offset >= to || target.sizeOf(name) === object.size) continue;
      if (isSameStore) await target.copy(object, name);
      else if (type === 'base')
        await target.put(name, [(await downloadBase(source, offset)).bytes]);
      else if (type === 'segment') await transferSegment(source, object, target, part);
    }
  }
  const missing = target.firstMissing(from, to);
  if (missing === undefined) return;
  throw missingObject(source.store, missing.replace(names.prefix, source.names.prefix));
}

/** Between two stores the bytes pass through this node, which verifies them and rebuilds the index. */
async function transferSegment(
  source: Bucket,
  { name, offset, size }: KnownObject<'base' | 'index' | 'segment'>,
  target: Inventory,
  part: EvictedPart,
): Promise<void> {
  const bytes = await download(source, name, { position: 0, length: fileHeaderBytes });
  const decoded = decodeSegmentHeader(bytes, name);
  if (!decoded.ok) throw corrupt(offset, offset, decoded.reason);
  const { chain, term } = decoded.header;
  const run = await readRun(
    part,
    offset,
    { offset, chain, term, timeMs: 0 },
    offsetAt(offset, size),
  );
  await putSegment(target, part.format, run);
}
