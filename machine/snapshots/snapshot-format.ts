/** What the entries of a snapshot contain: `begin`, the pieces of the state as of that offset, and `end`. */
import { snapshotPieces } from '../../proto/buffer-owners.js';

export const pieceBytesMax: number = 2 ** 20;

/** Each record may need a synchronous read, during which the replica answers no call. */
export const pieceRecordsMax = 1024;

/** The payload of `end`. */
export interface Ending {
  readonly bytes: number;
  readonly sha256: string;
  /** The version of the state; absent in snapshots of LogLog 0.1.0. */
  readonly version?: number;
  /** Where its `begin` is; absent before LogLog 0.4.0. */
  readonly offset?: number;
  /** Set if no command precedes the snapshot; absent before LogLog 0.13.0. */
  readonly isUnused?: true | undefined;
}

/** All entries of one snapshot have the same. */
export interface SnapshotId {
  /** The replica that wrote it. */
  readonly session: Buffer;
  readonly number: number;
}

export function isPartOf(snapshot: SnapshotId, { session, number }: SnapshotId): boolean {
  return snapshot.number === number && snapshot.session.equals(session);
}

export function endingIn(data: Buffer): Ending {
  return JSON.parse(data.toString()) as Ending;
}

/**
 * Regroups records into pieces of a limited length and count. A record is copied before the next one is requested, so the
 * store may keep or reuse its memory. A piece is valid until the next one is requested.
 */
export function* inPieces(
  records: Iterable<Buffer>,
  pieceBytes: number = pieceBytesMax,
): Generator<Buffer, void> {
  let memory: Buffer = Buffer.alloc(0);
  let length = 0;
  let count = 0;
  for (const record of records) {
    count += 1;
    for (let at = 0; at < record.length; at += pieceBytes) {
      const part = record.subarray(at, at + pieceBytes);
      memory = withCapacity(memory, length + part.length);
      memory.set(part, length);
      length += part.length;
      if (length < pieceBytes && count < pieceRecordsMax) continue;
      yield memory.subarray(0, length);
      length = count = 0;
    }
  }
  if (length > 0) yield memory.subarray(0, length);
  snapshotPieces.release(memory);
}

/** Returns a buffer of at least so many bytes that begins with the content of `memory`, and replaces it. */
function withCapacity(memory: Buffer, bytes: number): Buffer {
  if (bytes <= memory.length) return memory;
  const larger = snapshotPieces.allocate(Math.max(bytes, 2 * memory.length));
  larger.set(memory);
  snapshotPieces.release(memory);
  return larger;
}
