/**
 * Completes the restore of all logs into a new directory. It runs the node once, without a port and excluding other
 * processes, so that the application finds nothing to adopt, finalize or rebuild.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { quiet } from '../common/logger.js';
import { systemClock } from '../common/system.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { Inspector, itemsOf } from '../records/inspector.js';
import { storedReplicas, systemDisk } from '../server/index.js';
import type { Streams } from '../streams/streams.js';
import { Node } from './embedded-node.js';
import { openMachines } from './machines.js';
import { loadMarker, removeMarker, saveMarker } from './restore-marker.js';

const timeoutMs = 60_000;
const lockWaitMs = 5000;
const pollMs = 50;

/** Counting more streams or keys would prolong the outage. */
export const countedMax = 100_000;

export interface RestoredContents {
  readonly logs: number;
  /** Absent if the log has no built-in machines. Streams and keys are counted up to `countedMax`. */
  readonly application?: { readonly streams: number; readonly keys: number; readonly jobs: number };
}

interface Names {
  readonly directory: string;
  readonly id: string;
  readonly clusterName: string;
}

/** Calls `writeLogs`, unless an interrupted run of the same `request` has done that, and then completes the restore. */
export async function restoreDirectory<Result>(
  names: Names,
  request: string,
  writeLogs: () => Promise<Result>,
): Promise<{ readonly result: Result; readonly contents: RestoredContents }> {
  const { directory } = names;
  const hasNode = (): boolean => existsSync(join(directory, 'identity'));
  const marker = await loadMarker<Result>(directory);
  if (marker === undefined ? hasNode() : (marker.request ?? request) !== request) {
    const what = marker === undefined ? 'the data of a node' : 'another unfinished restore';
    const message = `${directory} has ${what}; stop the application, move that directory aside, and repeat the command`;
    throw new LogLogError('DIRECTORY_NOT_EMPTY', message);
  }
  let result = marker?.result;
  if (result === undefined) {
    await saveMarker(directory, {});
    try {
      result = await untilFree(writeLogs);
    } catch (error) {
      if (!hasNode()) await removeMarker(directory);
      throw error;
    }
    await saveMarker(directory, { request, result });
  }
  const contents = await complete(names);
  await removeMarker(directory);
  return { result, contents };
}

/** An application that starts meanwhile holds the lock until it finds the marker. */
async function untilFree<Result>(attempt: () => Promise<Result>): Promise<Result> {
  for (const endMs = systemClock.monotonicMs() + lockWaitMs; ; await pause(pollMs)) {
    try {
      return await attempt();
    } catch (error) {
      const isBusy = asLogLogError(error).code === 'DIRECTORY_IN_USE';
      if (!isBusy || systemClock.monotonicMs() >= endMs) throw error;
    }
  }
}

async function complete(names: Names): Promise<RestoredContents> {
  const { directory } = names;
  const replicas = await storedReplicas(systemDisk, directory);
  const node = await untilFree(() => Node.start({ ...names, thread: false, logger: quiet }));
  const client = node.client();
  try {
    await client.changeMembers({ type: 'finalize' }, { timeoutMs });
    await untilReplicasListed(client, directory);
    for (const { key, isRegistered } of replicas) {
      if (key !== undefined && !isRegistered)
        await client.logs.adopt(key, { replace: true, timeoutMs });
    }
    const cursors = await client.cursors({ timeoutMs });
    if (!cursors.some(({ name }) => name === 'machine/streams')) return { logs: replicas.length };
    const opened = await openMachines(node, {
      directory,
      streams: { logger: quiet },
      reportsFailedStore: true,
    });
    await using streams = opened.streams;
    await streams[internal].restoreRoutes();
    await streams.upgrade();
    return { logs: replicas.length, application: await contentsOf(client, streams) };
  } finally {
    await client.close();
    await node.stop();
  }
}

/** For a node that has just started, whose replicas are listed once they have elected themselves. */
export async function untilReplicasListed(client: Client, directory: string): Promise<void> {
  for (const { key, isRegistered } of await storedReplicas(systemDisk, directory))
    if (key !== undefined && !isRegistered) await untilListed(client, key);
}

async function untilListed(client: Client, key: string): Promise<void> {
  for (const endMs = systemClock.monotonicMs() + timeoutMs; ; await pause(pollMs)) {
    // An interrupted run may have begun the adoption.
    const { logs, unregistered } = await client.logs.list({ timeoutMs });
    if ([...logs, ...unregistered].some((replica) => replica.key === key)) return;
    if (systemClock.monotonicMs() >= endMs)
      throw new LogLogError('UNAVAILABLE', `the unregistered replica ${key} has not started`);
  }
}

async function contentsOf(
  client: Client,
  streams: Streams,
): Promise<NonNullable<RestoredContents['application']>> {
  const inspector = new Inspector(client);
  try {
    let jobs = 0;
    for await (const { counts } of itemsOf((after) => inspector.listQueues('', after)))
      for (const count of Object.values(counts)) jobs += count;
    const keys = await countOf(itemsOf((after) => inspector.listKeys('', after)));
    return { streams: await countOf(streams.list()), keys, jobs };
  } finally {
    await inspector.close();
  }
}

async function countOf(items: AsyncIterable<unknown>): Promise<number> {
  let count = 0;
  for await (const _ of items) if ((count += 1) === countedMax) break;
  return count;
}
