/**
 * The directories of named logs. `logs/<key>/` is an ordinary data directory with one more file, `label`. The label
 * lets a node serve the replica while the catalogue is unavailable.
 */
import { join } from 'node:path';
import type { RandomSource } from '../../common/clock.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { DiskError } from '../disk/disk.js';
import { asFields, asText } from '../disk/json-file.js';
import { createSlots, readSlots } from '../disk/slot-file.js';
import type { LogRecord } from '../log/catalogue.js';
import { isLogKey, recordFromJson } from '../log/catalogue.js';

export const replicasDirectoryName = 'logs';
export const labelFileName = 'label';

const format = { fileName: labelFileName, magic: 'LLlb', version: 1 } as const;
const removedSuffix = '.removed';

export interface ReplicaLabel {
  readonly name: string;
  /** The last catalogue record that the node has acted on. Absent until a restored replica is adopted. */
  readonly record?: LogRecord;
}

export interface ReplicaDirectory {
  readonly key: string;
  readonly directory: string;
  /** Absent if the file is missing or corrupt. */
  readonly label?: ReplicaLabel;
}

export function drawLogKey(random: RandomSource): string {
  return random.bytes(8).toString('hex');
}

export function replicaDirectory(data: string, key: string): ReplicaDirectory {
  return { key, directory: join(data, replicasDirectoryName, key) };
}

export function newReplicaDirectory(data: string, random: RandomSource): ReplicaDirectory {
  return replicaDirectory(data, drawLogKey(random));
}

/** Release 0.1.0 did not reserve the name, so an operator may have a file called `logs` there. */
export async function listLogsDirectory(disk: Disk, data: string): Promise<string[]> {
  try {
    return await disk.list(join(data, replicasDirectoryName));
  } catch (error) {
    if (error instanceof DiskError && error.systemCode === 'ENOTDIR') return [];
    throw error;
  }
}

/** Writes nothing. Throws DiskError and FORMAT_UNKNOWN. */
export async function replicasIn(disk: Disk, data: string): Promise<ReplicaDirectory[]> {
  const names = await listLogsDirectory(disk, data);
  return Promise.all(
    names.filter(isLogKey).map(async (key) => {
      const replica = replicaDirectory(data, key);
      const label = await loadLabel(disk, replica.directory);
      return label === undefined ? replica : { label, ...replica };
    }),
  );
}

export function saveLabel(disk: Disk, directory: string, label: ReplicaLabel): Promise<void> {
  return createSlots(disk, directory, format, label);
}

/** The rename is atomic, so a crash cannot leave a replica that has lost some of its files. */
export async function removeReplica(disk: Disk, data: string, key: string): Promise<void> {
  const parent = join(data, replicasDirectoryName);
  if (!(await disk.list(parent)).includes(key)) return;
  const removed = join(parent, key + removedSuffix);
  await disk.rename(join(parent, key), removed);
  await disk.syncDirectory(parent);
  await disk.removeTree(removed);
}

/** Completes interrupted removals, and returns the remaining replicas. */
export async function recoverReplicas(disk: Disk, data: string): Promise<ReplicaDirectory[]> {
  const parent = join(data, replicasDirectoryName);
  for (const name of await listLogsDirectory(disk, data)) {
    if (name.endsWith(removedSuffix) && isLogKey(name.slice(0, -removedSuffix.length))) {
      // A full disk must not prevent the start. The next one tries again.
      await disk.removeTree(join(parent, name)).catch((error: unknown) => {
        if (asLogLogError(error).code !== 'RESOURCE_EXHAUSTED') throw error;
      });
    }
  }
  return replicasIn(disk, data);
}

async function loadLabel(disk: Disk, directory: string): Promise<ReplicaLabel | undefined> {
  if ((await disk.lengthOf(join(directory, labelFileName))) === undefined) return undefined;
  try {
    const { name, record } = asFields(await readSlots(disk, directory, format), 'the label');
    return {
      name: asText(name, "the label's name"),
      ...(record !== undefined && { record: recordFromJson(record) }),
    };
  } catch (error) {
    // The node writes it again from the catalogue.
    if (error instanceof LogLogError && error.code === 'DATA_CORRUPT') return undefined;
    // A running node may have removed the replica since the check above.
    if (error instanceof DiskError && error.systemCode === 'ENOENT') return undefined;
    throw error;
  }
}
