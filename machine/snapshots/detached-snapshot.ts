/** A snapshot of a store that no machine is running on, for a new log. */
import { createHash } from 'node:crypto';
import type { Sent } from '../command.js';
import { CommandCodec, sessionBytes } from '../command.js';
import type { Ending } from './snapshot-format.js';
import { inPieces } from './snapshot-format.js';
import type { StateStore } from '../store/state-store.js';

/** The entries of a snapshot whose first entry is at `offset`. */
export function* snapshotOf(
  name: string,
  store: StateStore<unknown>,
  offset: number,
): Generator<Buffer, void> {
  const codec = new CommandCodec(name);
  const session = Buffer.alloc(sessionBytes);
  const entry = (kind: Sent['kind'], data: Buffer): Buffer =>
    codec.encode({ kind, session, number: 1, data });
  yield entry('begin', Buffer.alloc(0));
  const hash = createHash('sha256');
  let bytes = 0;
  for (const piece of inPieces(store.copy())) {
    hash.update(piece);
    bytes += piece.length;
    yield entry('piece', piece);
  }
  const version = store.metadata?.version ?? 1;
  const ending: Ending = { bytes, sha256: hash.digest('hex'), version, offset };
  yield entry('end', Buffer.from(JSON.stringify(ending)));
}
