/**
 * Files `checkpoint-<offset>` hold the state of the log up to an offset, so that a start reads only what
 * follows. They are a cache: without them the log is read from its beginning.
 */
import { join } from 'node:path';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { encodeInPieces, readEnvelope, replaceFile } from '../disk/json-file.js';
import { withoutWaiting } from '../disk/waiting-disk.js';

export interface Checkpoint {
  readonly offset: number;
  readonly value: unknown;
}

const format = { kind: 'checkpoint', version: 4 } as const;
const namePattern = /^checkpoint-(\d{16})$/;

/** One name for all offsets: each crash would leave another file otherwise. */
const unfinishedName = 'checkpoint.unfinished';

/** The newest one may become corrupt, so the one before is kept too. */
const checkpointsKept = 2;

/**
 * `value` is JSON, and `pause` yields to the event loop while it is encoded. Only the newest two checkpoints
 * are kept. It does not wait for disk space.
 */
export async function saveCheckpoint(
  disk: Disk,
  directory: string,
  offset: number,
  value: unknown,
  pause: () => Promise<void> = () => Promise.resolve(),
): Promise<void> {
  const parts = await encodeInPieces(format, { offset, value }, pause);
  await replaceFile(withoutWaiting(disk), directory, nameOf(offset), parts, unfinishedName);
  for (const old of (await newestFirst(disk, directory)).slice(checkpointsKept)) {
    await disk.remove(join(directory, nameOf(old)));
  }
}

/** The newest readable checkpoint; undefined if there is none. Throws DiskError. */
export async function loadCheckpoint(
  disk: Disk,
  directory: string,
): Promise<Checkpoint | undefined> {
  for (const offset of await newestFirst(disk, directory)) {
    const value = await unlessCorrupt(readEnvelope(disk, join(directory, nameOf(offset)), format));
    if (isCheckpoint(value) && value.offset === offset) return value;
  }
  return undefined;
}

/** Removes the checkpoints after `offset`, durably, before the log is cut back to there. */
export async function dropCheckpointsAfter(
  disk: Disk,
  directory: string,
  offset: number,
): Promise<void> {
  for (const checkpoint of await newestFirst(disk, directory)) {
    if (checkpoint > offset) await disk.remove(join(directory, nameOf(checkpoint)));
  }
  await disk.syncDirectory(directory);
}

async function newestFirst(disk: Disk, directory: string): Promise<number[]> {
  const names = await disk.list(directory);
  const offsets = names.flatMap((name) => {
    const offset = Number(namePattern.exec(name)?.[1]);
    return Number.isSafeInteger(offset) ? [offset] : [];
  });
  return offsets.toSorted((a, b) => b - a);
}

function nameOf(offset: number): string {
  return `checkpoint-${String(offset).padStart(16, '0')}`;
}

async function unlessCorrupt(content: Promise<unknown>): Promise<unknown> {
  try {
    return await content;
  } catch (error) {
    const bad =
      error instanceof LogLogError &&
      (error.code === 'DATA_CORRUPT' || error.code === 'FORMAT_UNKNOWN');
    if (bad) return undefined;
    throw error;
  }
}

function isCheckpoint(value: unknown): value is Checkpoint {
  return typeof value === 'object' && value !== null && 'offset' in value && 'value' in value;
}
