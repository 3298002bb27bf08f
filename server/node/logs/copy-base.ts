/**
 * The base of a machine log that begins as a copy. The exact state of the source at that offset would take a replay of all its
 * earlier segments, which no machine needs, and which may be large or damaged. The base is derived from the source's present
 * state instead, and the copied batches turn it into the same state at their end, apart from the application's producers and
 * idempotency keys. The new log records the digest of its own base, so it is never compared with the source's.
 */
import type { Clock } from '../../../common/clock.js';
import type { BatchHeader, Chain, ProducerId } from '../../../proto/batch.js';
import { noProducer } from '../../../proto/batch.js';
import { assert } from '../../../proto/errors.js';
import { encodeBase } from '../../log/base.js';
import { batchesOf } from '../../log/recent.js';
import { corrupt, segmentsIn } from '../../log/segment.js';
import { openWindow, readSegmentHeader } from '../../log/segment-files.js';
import type { ReplicaControl } from '../../replica/replica.js';
import type { Store } from '../../replica/store.js';

const pageBytes = 2 ** 20;

/** Returns the parts of the base file. `start` is where a local segment begins. */
export async function baseOfCopy(
  clock: Clock,
  { store, history, trimmer }: ReplicaControl,
  { start, end }: { readonly start: number; readonly end: number },
  signal: AbortSignal,
): Promise<readonly Buffer[]> {
  // The copied batches may record the digest of this base.
  if (start <= trimmer.firstOffset) return [await history.base(start)];
  const present = store.committed.clone();
  const pause = () => new Promise<void>((resolve) => clock.soon(resolve));
  const firstBatches = new Map<ProducerId, BatchHeader>();
  let timeMs: number | undefined;
  for (let offset = start; offset < end;) {
    signal.throwIfAborted();
    const page = await history.read(offset, pageBytes, end);
    for (const { header } of batchesOf(page)) {
      timeMs ??= header.timeMs;
      if (header.producer !== noProducer && !firstBatches.has(header.producer))
        firstBatches.set(header.producer, header);
    }
    offset = page.next;
    await pause();
  }
  assert(timeMs !== undefined, 'a copy has a batch');
  const producers = present.producers.before([...firstBatches.values()]);
  if (producers === undefined)
    return (await trimmer.baseAt(start))?.parts ?? [await history.base(start)];
  const place = { offset: start, chain: await chainBefore(store, start), timeMs };
  return (await encodeBase(present.rewoundTo(place, producers), pause)).parts;
}

async function chainBefore(store: Store, baseOffset: number): Promise<Chain> {
  const { disk, directory } = store.files;
  const read = async () => {
    const { file, window } = await openWindow(disk, segmentsIn(directory), baseOffset);
    try {
      return await readSegmentHeader(window);
    } finally {
      await file.close();
    }
  };
  let decoded = await read();
  if (!decoded.ok) decoded = await store.repair.repair(baseOffset).then(read);
  if (!decoded.ok) throw corrupt(baseOffset, baseOffset, decoded.reason);
  return decoded.header.chain;
}
