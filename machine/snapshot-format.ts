/** What the entries of a snapshot contain: `begin`, the pieces of the state as of that offset, and `end`. */
import { releaseExclusive } from '../proto/owned-bytes.js';

const pieceBytes = 2 ** 20;

/** The payload of `end`. */
export interface Ending {
  readonly bytes: number;
  readonly sha256: string;
  /** The version of the state; absent in snapshots of LogLog 0.1.0. */
  readonly version?: number;
  /** Where its `begin` is; absent before LogLog 0.4.0. */
  readonly offset?: number;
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

/** Regroups records into pieces of about the same length. */
export function* inPieces(records: Iterable<Buffer>): Generator<Buffer, void> {
  let waiting: Buffer[] = [];
  let waitingBytes = 0;
  for (const record of records) {
    for (let at = 0; at < record.length; at += pieceBytes) {
      const part = record.subarray(at, at + pieceBytes);
      waiting.push(part);
      waitingBytes += part.length;
      if (waitingBytes < pieceBytes) continue;
      const piece = Buffer.concat(waiting);
      // The last part may belong to a record that continues.
      for (const each of waiting) if (each.buffer !== record.buffer) releaseExclusive(each);
      yield piece;
      waiting = [];
      waitingBytes = 0;
    }
  }
  if (waitingBytes > 0) yield Buffer.concat(waiting);
}
