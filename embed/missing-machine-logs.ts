/** Deletes the records of machine logs that a restored or recovered node has no replica of. */
import { setTimeout as pause } from 'node:timers/promises';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import { systemClock } from '../common/system.js';
import { LogLogError } from '../proto/errors.js';
import { machineLogName, machineLogOf } from '../proto/machine-log.js';
import { isConsumerCursor } from '../proto/protective-cursors.js';
import type { RestoreObserver } from '../server/index.js';
import { checkpointedState, hasSegments, storedReplicas, systemDisk } from '../server/index.js';

const timeoutMs = 60_000;
const pollMs = 50;

/** Machines would wait for a log without a replica. Once its record is gone, a log that still has their state migrates them again. */
export async function giveUpMachineLogs(
  client: Client,
  directory: string,
  onWarning: RestoreObserver['onWarning'],
): Promise<void> {
  const { logs, machines } = await client.logs.list({ timeoutMs });
  // The disk is read after the list, because a migration may be creating a log. One that is listed as ready has its files.
  const replicas = await storedReplicas(systemDisk, directory);
  // The node, in this run or an interrupted one, has created an empty replica of each log in the catalogue.
  const filled = new Set<string>();
  for (const { name, location } of replicas)
    if (await hasSegments(systemDisk, location)) filled.add(name);
  const isMissing = (log: string): boolean => !filled.has(log);
  if (machines !== undefined && machines.state !== 'creating' && isMissing(machineLogName))
    await giveUpReservedLog(client, directory, onWarning);
  for (const { name, state } of logs.filter((log) => isMissing(log.name))) {
    // A source that is missing too has no leader, and cannot migrate its machines again.
    const origin = [...filled].find((log) => machineLogOf(log) === name);
    if (
      origin !== undefined &&
      state !== 'creating' &&
      (await hasMachineCursors(client.log(origin)))
    )
      await client.logs.delete(name, { timeoutMs });
  }
}

export async function giveUpReservedLog(
  client: Client,
  directory: string,
  onWarning: RestoreObserver['onWarning'],
): Promise<void> {
  const { machines } = await client.logs.list({ timeoutMs });
  // A creation starts over by itself, and one that has just ended has its replica.
  if (machines === undefined || machines.state === 'creating' || machines.leader !== undefined)
    return;
  if (!(await hasMachineCursors(client)))
    onWarning?.(
      `without log ${machineLogName}, streams, keys, jobs and state machines start empty`,
    );
  await client[internal].deleteLog(machineLogName, machineLogName, { timeoutMs });
  // At its next start, the node first lists the logs of its checkpoint, and a client would keep the deleted one.
  for (const endMs = systemClock.monotonicMs() + timeoutMs; ; await pause(pollMs)) {
    const { catalogue = [] } = (await checkpointedState(systemDisk, directory)) ?? {};
    if (catalogue.some(({ key, state }) => key === machines.key && state === 'deleted')) return;
    if (systemClock.monotonicMs() >= endMs)
      throw new LogLogError(
        'DEADLINE',
        `the node has not saved the deletion of log ${machineLogName}`,
      );
  }
}

async function hasMachineCursors(log: Client): Promise<boolean> {
  const cursors = await log.cursors({ timeoutMs });
  return cursors.some(({ name }) => !isConsumerCursor(name));
}
