/** The cuts in an archive. They are kept with the default log, and each is written after all logs have reached it. */
import type { Cut } from '../../proto/logs.js';
import { decodeEnvelope, encodeEnvelope } from '../disk/json-file.js';
import type { Bucket } from './bucket.js';
import type { ObjectNames } from './object-names.js';
import { digits } from './object-names.js';

const format = { kind: 'archived-cut', version: 1 } as const;

/** A restore falls back to an older cut if the newest objects of a log are lost. */
export const archivedCutsMax = 3;

export interface ArchivedCut extends Cut {
  readonly clusterName: string;
  /** When it was taken. Only messages, and the choice between a warning and a refusal, depend on it. */
  readonly timeMs: number;
  /** The interval at which the cluster took cuts. */
  readonly intervalMs: number;
}

export function cutPrefix({ prefix }: ObjectNames): string {
  return `${prefix}cut/`;
}

/** Adds a cut, and deletes the oldest ones. */
export async function putCut({ store, names, signal }: Bucket, cut: ArchivedCut): Promise<void> {
  // Cuts that end the default log at one offset have the same logs, so these names sort by age.
  const total = cut.logs.reduce((sum, { end }) => sum + end, 0);
  const name = `${cutPrefix(names)}${digits(cut.logs[0]?.end ?? 0)}-${digits(total)}`;
  await store.put(name, [encodeEnvelope(format, cut)], signal);
  for (const old of (await store.list(cutPrefix(names), signal)).slice(0, -archivedCutsMax))
    await store.delete(old.name, signal);
}

/** The envelope checks the version and a checksum. Throws DATA_CORRUPT and FORMAT_UNKNOWN, naming `source`. */
export function decodeCut(bytes: Buffer, source: string): ArchivedCut {
  return decodeEnvelope(format, bytes, source) as ArchivedCut;
}
