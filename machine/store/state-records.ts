/**
 * Keys and values as bytes. A record: the length of the key (u32, little-endian), that of the value (u32), whether the
 * value is JSON (u8), the key and the value.
 */
import { storeRecords } from '../../proto/buffer-owners.js';
import { LogLogError } from '../../proto/errors.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { StoredValue } from './state-disk.js';

const headBytes = 9;

export function encodeRecord(key: string, value: StoredValue): Buffer {
  const isText = typeof value === 'string';
  const keyBytes = Buffer.byteLength(key);
  const valueBytes = Buffer.byteLength(value);
  const record = storeRecords.allocate(headBytes + keyBytes + valueBytes);
  record.writeUInt32LE(keyBytes, 0);
  record.writeUInt32LE(valueBytes, 4);
  record.writeUInt8(isText ? 1 : 0, 8);
  record.write(key, headBytes);
  if (isText) record.write(value, headBytes + keyBytes);
  else record.set(value, headBytes + keyBytes);
  return record;
}

/** Records may begin in one piece and end in another. */
export async function* decodeRecords(
  pieces: AsyncIterable<Buffer>,
): AsyncGenerator<readonly [key: string, value: StoredValue], void> {
  let joined: Buffer = Buffer.alloc(0);
  let rest = joined;
  for await (const piece of pieces) {
    rest = storeRecords.concat([rest, piece]);
    storeRecords.release(joined);
    joined = rest;
    for (;;) {
      if (rest.length < headBytes) break;
      const valueAt = headBytes + rest.readUInt32LE(0);
      const end = valueAt + rest.readUInt32LE(4);
      if (rest.length < end) break;
      const key = rest.toString('utf8', headBytes, valueAt);
      const isText = rest.readUInt8(8) === 1;
      yield [
        key,
        isText ? rest.toString('utf8', valueAt, end) : ownedCopy(rest.subarray(valueAt, end)),
      ];
      rest = rest.subarray(end);
    }
  }
  if (rest.length > 0)
    throw new LogLogError('DATA_CORRUPT', 'the snapshot ends in the middle of a record');
}
