/**
 * The base of a log that has been trimmed: the state of the log at its first offset, in the file
 * `base-<offset>`. The state after the base follows from it and the batches that are left. Unlike a
 * checkpoint it is not a cache: nothing else knows what was trimmed. So there are two copies.
 *
 * A node computes its own base from the one before and the segments that are to be deleted. Every node
 * gets the same bytes, so that a digest of them shows whether two nodes agree.
 *
 * | crash                                   | on disk                       | the next start             |
 * | --------------------------------------- | ----------------------------- | -------------------------- |
 * | before the new base has its name        | all segments, the old base    | computes it again          |
 * | while segments are deleted              | the new base, some of them    | deletes the rest           |
 * | before another node's base has its name | the old log                   | gets it from a peer again  |
 * | while that replaces the log             | `base-install`, some segments | deletes the rest           |
 *
 * A log with state machines is set aside instead of being deleted (previous-log.ts).
 */
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import type { Digest } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { decodeEnvelope, encodeInPieces, replaceFile } from '../disk/json-file.js';
import { dropCheckpointsAfter } from './checkpoint.js';
import { readWhole } from './log-directory.js';
import { setLogAside } from './previous-log.js';
import { LogState } from './log-state.js';
import type { Pause } from './scan.js';
import { scanBatches } from './scan.js';
import type { SegmentFormat } from './segment.js';
import { corrupt, segmentsIn } from './segment.js';
import { listSegments, openWindow } from './segment-files.js';
import { clearTruncation } from './truncation.js';

const format = { kind: 'base', version: 1 } as const;
const namePattern = /^base-(\d{16})-[ab]$/;
const copies = ['a', 'b'] as const;

/** A base that replaces the log as soon as it has this name. */
const installName = 'base-install';

export interface BaseFile {
  readonly offset: number;
  readonly parts: readonly Buffer[];
}

export interface EncodedBase extends BaseFile {
  /** SHA-256 of the file. */
  readonly digest: Digest;
}

/** `pause` yields to the event loop during encoding. */
export async function encodeBase(
  state: LogState,
  pause: () => Promise<void> = () => Promise.resolve(),
): Promise<EncodedBase> {
  const parts = await encodeInPieces(format, state.toBase(), pause);
  return { offset: state.endOffset, digest: digestOfBase(parts), parts };
}

export function digestOfBase(parts: readonly Buffer[]): Digest {
  const hash = createHash('sha256');
  for (const part of parts) hash.update(part);
  return hash.digest('hex');
}

/** Throws DATA_CORRUPT and FORMAT_UNKNOWN, naming `source`. */
export function decodeBase(bytes: Buffer, source: string): LogState {
  return LogState.fromJson(decodeEnvelope(format, bytes, source));
}

/** Computes the state of the log at `offset`, where a segment begins, starting from the base `from`. */
export async function stateAt(
  disk: Disk,
  dataDirectory: string,
  { segmentBytesMax }: SegmentFormat,
  from: LogState,
  offset: number,
  pause?: Pause,
): Promise<LogState> {
  const state = from.clone();
  const directory = segmentsIn(dataDirectory);
  for (const baseOffset of await listSegments(disk, directory)) {
    if (baseOffset < state.endOffset || baseOffset >= offset) continue;
    const { file, window } = await openWindow(disk, directory, baseOffset);
    try {
      const { damage } = await scanBatches(
        window,
        segmentBytesMax,
        state.place,
        (batch) => state.apply(batch.header(), batch.body()),
        pause,
      );
      if (damage !== undefined) throw corrupt(baseOffset, state.endOffset, damage.reason);
    } finally {
      await file.close();
    }
  }
  if (state.endOffset === offset) return state;
  throw corrupt(state.endOffset, state.endOffset, `no segment ends at offset ${offset}`);
}

/** From here on the log begins at the base, and what is before it may be deleted. */
export async function saveBase(disk: Disk, directory: string, base: BaseFile): Promise<void> {
  for (const copy of copies) {
    await replaceFile(disk, directory, nameOf(base.offset, copy), base.parts);
  }
}

export async function hasBase(disk: Disk, directory: string, offset: number): Promise<boolean> {
  return (await basesIn(disk, directory)).includes(offset);
}

/** Loads the current base; undefined while the log begins at 0. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function loadBase(disk: Disk, directory: string): Promise<LogState | undefined> {
  const offset = Math.max(...(await basesIn(disk, directory)));
  if (offset === -Infinity) return undefined;
  let problem: unknown;
  for (const copy of copies) {
    try {
      const path = join(directory, nameOf(offset, copy));
      return decodeBase(await readWhole(disk, path), path);
    } catch (error) {
      if (error instanceof LogLogError && error.code === 'FORMAT_UNKNOWN') throw error;
      problem ??= error;
    }
  }
  throw new LogLogError(
    'DATA_CORRUPT',
    `both copies of ${join(directory, `base-${offset}`)} are corrupt, and the trimmed log is needed to ` +
      'rebuild them; in a cluster, copy them from another node',
    { cause: problem },
  );
}

/** The bytes of the base at `offset`, for a peer; undefined if this node has none that it can read. */
export async function readBase(
  disk: Disk,
  directory: string,
  offset: number,
): Promise<Buffer | undefined> {
  for (const copy of copies) {
    const path = join(directory, nameOf(offset, copy));
    try {
      const bytes = await readWhole(disk, path);
      decodeBase(bytes, path);
      return bytes;
    } catch {
      // It is corrupt, or was deleted by the next trim. The peer asks again, or another node.
    }
  }
  return undefined;
}

export async function dropBasesBefore(
  disk: Disk,
  directory: string,
  offset: number,
): Promise<void> {
  for (const old of await basesIn(disk, directory)) {
    if (old >= offset) continue;
    for (const copy of copies) await removeIfThere(disk, join(directory, nameOf(old, copy)));
  }
}

/** Records durably that another node's base is to replace the log. `finishInstall` does it. */
export function beginInstall(disk: Disk, directory: string, base: BaseFile): Promise<void> {
  return replaceFile(disk, directory, installName, base.parts);
}

/** The state of the base that is about to replace the log, if there is one. Writes nothing. */
export async function pendingInstall(disk: Disk, directory: string): Promise<LogState | undefined> {
  const path = join(directory, installName);
  if ((await disk.lengthOf(path)) === undefined) return undefined;
  return decodeBase(await readWhole(disk, path), path);
}

/** Replaces the log with the base that `beginInstall` recorded. The log must not be in use. */
export async function finishInstall(disk: Disk, directory: string): Promise<void> {
  const path = join(directory, installName);
  if ((await disk.lengthOf(path)) === undefined) return;
  const bytes = await readWhole(disk, path);
  const base = { offset: decodeBase(bytes, path).endOffset, parts: [bytes] };
  await setLogAside(disk, directory);
  // Checkpoints and a pending truncation refer to the old log.
  await dropCheckpointsAfter(disk, directory, -1);
  await clearTruncation(disk, directory);
  const segments = segmentsIn(directory);
  for (const name of await disk.list(segments)) await disk.remove(join(segments, name));
  await disk.syncDirectory(segments);
  await saveBase(disk, directory, base);
  await dropBasesBefore(disk, directory, base.offset);
  await disk.remove(path);
  await disk.syncDirectory(directory);
}

async function basesIn(disk: Disk, directory: string): Promise<number[]> {
  const names = await disk.list(directory);
  return names.flatMap((name) => {
    const offset = Number(namePattern.exec(name)?.[1]);
    return Number.isSafeInteger(offset) ? [offset] : [];
  });
}

async function removeIfThere(disk: Disk, path: string): Promise<void> {
  if ((await disk.lengthOf(path)) !== undefined) await disk.remove(path);
}

function nameOf(offset: number, copy: (typeof copies)[number]): string {
  return `base-${String(offset).padStart(16, '0')}-${copy}`;
}
