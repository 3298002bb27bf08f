/** Opens a store without its log, so that its state can be carried into a new one. */
import { createHash } from 'node:crypto';
import { LogLogError } from '../proto/errors.js';
import { CommandCodec, sessionBytes } from './command.js';
import type { Sent } from './command.js';
import { KeyValueStore } from './key-value-store.js';
import { openDatabase } from './level-database.js';
import { LevelDisk } from './level-disk.js';
import type { Ending } from './snapshot-format.js';
import { inPieces } from './snapshot-format.js';
import type { Head } from './sqlite-database.js';
import { findLibrary, headQuery, openReadOnly } from './sqlite-database.js';
import { SqliteStore } from './sqlite-store.js';
import type { StateStore } from './state-store.js';

const ownerPattern = /^(?<name>.+) of cluster (?<logId>[0-9a-f]{64})$/s;

export interface DetachedStore {
  readonly name: string;
  readonly logId: string;
  readonly store: StateStore<unknown>;
}

/** `files` lists a LevelDB directory, and is undefined for a SQLite database. Throws CONFIG_INVALID, DATA_CORRUPT and DIRECTORY_IN_USE. */
export async function openDetached(
  path: string,
  files: readonly string[] | undefined,
): Promise<DetachedStore> {
  const owner = (files ? await levelOwner(path, files) : await sqliteOwner(path)) ?? '';
  const { name, logId } = ownerPattern.exec(owner)?.groups ?? {};
  if (name === undefined || logId === undefined) {
    const message = `${path} is not the store of a state machine; pass streams and jobs in the data directory, or the directory or database of your own machine`;
    throw new LogLogError('CONFIG_INVALID', message);
  }
  const store: StateStore<unknown> = files
    ? await KeyValueStore.open(await LevelDisk.open(path, owner))
    : await SqliteStore.open(path, owner);
  // An interrupted rebuild leaves a store at offset 0, and so does damage.
  if (store.applied > 0) return { name, logId, store };
  await store.close();
  throw new LogLogError('DATA_CORRUPT', `the store ${path} is damaged or incomplete; leave it out`);
}

/** The entries of a snapshot whose first entry is at this offset. */
export function* snapshotOf(
  { name, store }: Omit<DetachedStore, 'logId'>,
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

async function levelOwner(
  directory: string,
  files: readonly string[],
): Promise<string | undefined> {
  // LevelDB would create a database in any other directory.
  if (!files.includes('CURRENT')) return undefined;
  const database = await openDatabase(directory);
  try {
    const head = await database.get('head');
    return head && (JSON.parse(head.toString()) as { readonly owner: string }).owner;
  } finally {
    await database.close();
  }
}

async function sqliteOwner(path: string): Promise<string | undefined> {
  const database = openReadOnly(await findLibrary(), path);
  try {
    return (database.prepare(headQuery).get() as Head | undefined)?.owner;
  } catch {
    return undefined; // it has no such table, or is no database
  } finally {
    database.close();
  }
}
