/** Compares an archived segment or tail with the log. */
import type { BatchHeader } from '../../proto/batch.js';
import { batchEnd, decodeHeader } from '../../proto/batch.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import { headerBytes } from '../../proto/limits.js';
import type { LogPage } from '../log/recent.js';
import { batchesOf } from '../log/recent.js';
import { positionOf } from '../log/segment.js';
import type { Bucket } from './bucket.js';
import { download, downloadAttemptsMax } from './bucket.js';
import type { Inventory } from './inventory.js';
import { extentOf } from './inventory.js';
import type { Extent } from './object-names.js';

/** Reading and comparing this much delays an append by about a millisecond. */
const rangeBytes = 4 * 2 ** 20;

export interface BatchObject extends Extent {
  readonly type: 'segment' | 'tail';
  readonly name: string;
}

/** Like `Log.read`, on committed batches. */
export type ReadLog = (offset: number, limit: number) => Promise<LogPage>;

/** The archive holds intact batches that are not those of the log. They may be the only copy, so they are kept. */
export class HistoryConflict extends LogLogError {
  static {
    identifyAcrossCopies(this, 'HistoryConflict');
  }

  constructor({ store }: Bucket, name: string) {
    super(
      'DATA_CORRUPT',
      `${store.url}/${name} belongs to another history of this log, as after reverting or duplicating data ` +
        'directories, so nothing is archived or evicted; restart all nodes with a new, empty location as ' +
        "--archive, or return to the archived history with 'loglog restore'",
    );
  }
}

/** The segments and tails, by the offsets that a restore expects of them. */
export function batchObjectsIn(inventory: Inventory): BatchObject[] {
  const segments = inventory
    .all('segment')
    .map(({ type, name, offset, size }) => ({ type, name, ...extentOf(offset, size) }));
  return [...segments, ...inventory.all('tail').filter(({ offset, end }) => offset < end)];
}

/**
 * The last batch header of the object, if it is that of the log. Its chain value covers all earlier batches, so one
 * small request identifies the history. It does not reveal damage elsewhere in the object.
 */
export async function matchingEnd(
  bucket: Bucket,
  object: BatchObject,
  read: ReadLog,
): Promise<BatchHeader | undefined> {
  const [last] = batchesOf(await read(object.end - 1, 1));
  if (last === undefined || last.header.offset < object.offset) return undefined;
  if (batchEnd(last.header) !== object.end) return undefined;
  const range = { position: positionIn(object, last.header.offset), length: headerBytes };
  const stored = await download(bucket, object.name, range);
  return stored.equals(last.headerBytes) ? last.header : undefined;
}

/** Whether the object holds exactly the log's bytes between its offsets. Throws HistoryConflict. */
export async function isIntact(
  bucket: Bucket,
  object: BatchObject,
  read: ReadLog,
): Promise<boolean> {
  const buffer = Buffer.allocUnsafeSlow(Math.min(rangeBytes, object.end - object.offset));
  for (let offset = object.offset, attempt = 1; offset < object.end;) {
    const page = await read(offset, Math.min(rangeBytes, object.end - offset));
    if (page.offset !== offset || page.next === offset)
      throw new HistoryConflict(bucket, object.name);
    const { length } = page.bytes;
    const into = length <= buffer.length ? buffer : undefined;
    const range = { position: positionIn(object, offset), length, into };
    const stored = await download(bucket, object.name, range);
    if (stored.equals(page.bytes)) [offset, attempt] = [page.next, 1];
    else if (hasOtherBatch(stored, page)) throw new HistoryConflict(bucket, object.name);
    else if (attempt++ === downloadAttemptsMax) return false;
  }
  return true;
}

/** Two histories part at a batch boundary, where both have a valid header. Damage leaves none that differs. */
function hasOtherBatch(stored: Buffer, page: LogPage): boolean {
  return batchesOf(page).some(({ header }) => {
    const decoded = decodeHeader(stored, header.offset - page.offset);
    return decoded.ok && decoded.header.chain !== header.chain;
  });
}

function positionIn({ type, offset: start }: BatchObject, offset: number): number {
  return type === 'segment' ? positionOf(start, offset) : offset - start;
}
