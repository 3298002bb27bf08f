/** Observes a cluster with an archive through its client API. */
import { createHash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client, ClusterStatus, NodeStatus, ReadOptions } from '../../../index.js';
import { until } from '../../support/embedded-cluster.js';

type ArchiveStatus = NonNullable<NodeStatus['archive']>;

const timeoutMs = 120_000;

/** A status request to every node is too costly for the polling rate of `until`. */
async function nextStatus(client: Client): Promise<ClusterStatus> {
  await sleep(200);
  return client.status();
}

/** Waits until the leader's archive status satisfies `isWanted`. */
export async function untilArchive(
  client: Client,
  isWanted: (archive: ArchiveStatus) => boolean,
): Promise<ArchiveStatus> {
  let archive: ArchiveStatus | undefined;
  const holds = async (): Promise<boolean> => {
    const { leader, nodes } = await nextStatus(client);
    const node = nodes.find(({ id }) => id === leader);
    archive = node?.reachable === true ? node.archive : undefined;
    return archive !== undefined && isWanted(archive);
  };
  await until(String(isWanted), holds, timeoutMs).catch((cause: unknown) => {
    throw new Error(`the archive status is ${JSON.stringify(archive)}`, { cause });
  });
  return archive as ArchiveStatus;
}

/** Waits until everything that is committed now can be restored. */
export async function untilArchived(client: Client): Promise<ArchiveStatus> {
  const { end } = await client.end();
  return untilArchive(client, ({ archivedOffset = 0 }) => archivedOffset >= end);
}

/** Waits until no node has `offset` on its disk. */
export function untilEvicted(client: Client, offset = 0): Promise<void> {
  const isEvicted = async (): Promise<boolean> =>
    (await nextStatus(client)).nodes.every(
      (node) => node.reachable && (node.archive?.localOffset ?? 0) > offset,
    );
  return until(`the eviction of offset ${offset}`, isEvicted, timeoutMs);
}

export function fingerprint(offset: number, data: Buffer | string): string {
  return `${offset} ${createHash('sha256').update(data).digest('base64')}`;
}

/** The fingerprints of the entries. If the read fails, `entries` has those before the failure. */
export async function entriesOf(
  client: Client,
  options: ReadOptions = {},
  entries: string[] = [],
): Promise<string[]> {
  for await (const { offset, data } of client.read(options))
    entries.push(fingerprint(offset, data));
  return entries;
}

/** Appends entries of 20 KB, and returns their fingerprints. */
export async function appendEntries(client: Client, count: number): Promise<string[]> {
  const entries: string[] = [];
  for (let index = 0; index < count; index++) {
    const data = Buffer.alloc(20_000, `entry ${index} `);
    entries.push(fingerprint((await client.append(data)).offset, data));
  }
  return entries;
}
