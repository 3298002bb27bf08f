/** The file `peers`: the addresses at which a node has last reached the others, and its own address at that time. */
import { join } from 'node:path';
import { asLogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { asFields, asText } from '../disk/json-file.js';
import { createSlots, readSlots } from '../disk/slot-file.js';
import type { NodeId } from '../raft/types.js';
import type { Identity } from './identity.js';

export const peersFileName = 'peers';

const format = { fileName: peersFileName, magic: 'LLpe', version: 1 } as const;

type Owner = Pick<Identity, 'clusterId' | 'lineage' | 'nodeId'>;

export function savePeers(
  disk: Disk,
  directory: string,
  { clusterId, lineage, nodeId }: Owner,
  addresses: ReadonlyMap<NodeId, string>,
): Promise<void> {
  const value = { clusterId, lineage, nodeId, addresses: Object.fromEntries(addresses) };
  return createSlots(disk, directory, format, value);
}

/** Empty if the file is missing or corrupt, or was written under another identity. Throws FORMAT_UNKNOWN. */
export async function loadPeers(
  disk: Disk,
  directory: string,
  owner: Owner,
): Promise<ReadonlyMap<NodeId, string>> {
  const path = join(directory, peersFileName);
  if ((await disk.lengthOf(path)) === undefined) return new Map();
  try {
    const fields = asFields(await readSlots(disk, directory, format), path);
    const names = ['clusterId', 'lineage', 'nodeId'] as const;
    if (names.some((name) => fields[name] !== owner[name])) return new Map();
    const addresses = Object.entries(asFields(fields['addresses'], `${path}: addresses`));
    return new Map(addresses.map(([id, address]) => [id, asText(address, `${path}: ${id}`)]));
  } catch (error) {
    if (asLogLogError(error).code === 'DATA_CORRUPT') return new Map();
    throw error;
  }
}
