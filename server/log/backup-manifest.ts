/** The file `backup`, which identifies the cluster that a backup belongs to. A node has an identity file instead. */
import { join } from 'node:path';
import type { Disk } from '../disk/disk.js';
import {
  asCount,
  asFields,
  asText,
  decodeEnvelope,
  encodeEnvelope,
  readEnvelope,
  replaceFile,
} from '../disk/json-file.js';
import type { SegmentFormat } from './segment.js';

export interface BackupManifest extends SegmentFormat {
  readonly clusterName: string;
  /**
   * Writes the later format version. Releases before 0.13.0 would restore the default log without its machines, and the log of a new
   * cluster has nothing else that they refuse.
   */
  readonly refusesEarlierReleases?: boolean;
}

const fileName = 'backup';
const format = { kind: 'backup', version: 1, laterVersion: 2 } as const;

export function encodeManifest({
  clusterId,
  clusterName,
  segmentBytesMax,
  refusesEarlierReleases = false,
}: BackupManifest): Buffer {
  const version = refusesEarlierReleases ? format.laterVersion : format.version;
  return encodeEnvelope({ ...format, version }, { clusterId, clusterName, segmentBytesMax });
}

/** Throws DATA_CORRUPT and FORMAT_UNKNOWN, naming `source`. */
export function decodeManifest(bytes: Buffer, source: string): BackupManifest {
  return manifestFromJson(decodeEnvelope(format, bytes, source), source);
}

export async function saveManifest(
  disk: Disk,
  directory: string,
  manifest: BackupManifest,
): Promise<void> {
  await replaceFile(disk, directory, fileName, [encodeManifest(manifest)]);
}

/** Undefined if the directory has no backup. Throws DATA_CORRUPT and FORMAT_UNKNOWN. */
export async function loadManifest(
  disk: Disk,
  directory: string,
): Promise<BackupManifest | undefined> {
  const path = join(directory, fileName);
  const value = await readEnvelope(disk, path, format);
  return value === undefined ? undefined : manifestFromJson(value, path);
}

function manifestFromJson(value: unknown, path: string): BackupManifest {
  const fields = asFields(value, path);
  return {
    clusterId: asText(fields['clusterId'], `${path}: clusterId`),
    clusterName: asText(fields['clusterName'], `${path}: clusterName`),
    segmentBytesMax: asCount(fields['segmentBytesMax'], `${path}: segmentBytesMax`),
  };
}
