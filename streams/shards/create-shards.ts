/**
 * Creates the logs of a prefix, and then its route. The names of the logs follow from the arguments, so repeating the
 * call completes one that was interrupted.
 */
import type { CallOptions } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { hostsOf } from '../../host/router.js';
import { shown } from '../../common/option-types.js';
import { LogLogError } from '../../proto/errors.js';
import type { ListLogsReply } from '../../proto/logs.js';
import { logsMax, replicasPerNodeMax, shardRetainBytesDefault } from '../../proto/logs.js';
import { hasCode, Rejected } from '../state/rejected.js';
import { shardNames } from '../state/routes.js';
import type { Perform } from '../service/operations.js';
import type { Route } from '../state/stream-command.js';
import { nameBytesMax } from '../state/stream-limits.js';
import { enableTiering } from '../tiering/enable.js';
import { streamsService } from '../routing/relay-frames.js';
import { anyStreamIn } from './unrouted-shard.js';

/** Bounds a shard while the cluster neither reclaims nor keeps its history; otherwise the leader ignores it. */
const retention = { retainBytes: shardRetainBytesDefault };

/** How long a node that has just opened its streams may take to announce that. */
const announceMs = 3000;
const pollMs = 100;

/** Resolves with the names of the logs. */
export async function createShards(
  client: Client,
  perform: Perform,
  prefix: string,
  count: number,
): Promise<string[]> {
  const route = routeFor(prefix, count);
  await perform('layout', { proposed: route });
  const placement = await settledPlacement(client);
  const { clusterId } = await client.status();
  if (placement.logs.some(({ id }) => id === clusterId))
    throw rejected('streams in a named log cannot be sharded');
  checkCapacity(placement, route);
  for (const name of route.logs) {
    if (placement.logs.some((log) => log.name === name && log.state !== 'creating')) continue;
    await client[internal].createLog({ name, owner: streamsService, retention });
  }
  await addRoute(perform, route);
  if ((await perform('layout', {})).isTiered) await enableShardTiering(client);
  return [...route.logs];
}

/** A stream or another route may have taken the prefix while the logs were being created. */
async function addRoute(perform: Perform, route: Route): Promise<void> {
  try {
    await perform('record', { op: 'route', route });
  } catch (error) {
    if (!hasCode(error, 'STREAM_CONFLICT')) throw error;
    const logs = `${route.logs[0]?.replace(/\d+$/, '')}*`;
    const remedy = `the logs ${logs} are unused, and can be deleted with 'loglog logs delete'`;
    throw new Rejected('STREAM_CONFLICT', `${error.message}; ${remedy}`);
  }
}

/** Deletes a log that an interrupted or rejected `createShards` has left without a route. */
export async function deleteUnusedShard(
  client: Client,
  perform: Perform,
  name: string,
  limits: CallOptions,
): Promise<void> {
  const { routes } = await perform('layout', {});
  const route = routes.find(({ logs }) => logs.includes(name));
  if (route !== undefined)
    throw rejected(`log ${name} stores streams under '${route.prefix}' and cannot be deleted`);
  // After a restore of the reserved log, a shard can have streams and no route.
  const { logs } = await client.logs.list(limits);
  const isServed = logs.some(
    (log) => log.name === name && log.state !== 'creating' && log.leader !== undefined,
  );
  if (isServed && (await anyStreamIn(client, name)) !== undefined)
    throw rejected(
      `log ${name} stores streams and cannot be deleted; restore its route with 'loglog logs adopt --all'`,
    );
  await client[internal].deleteLog(name, streamsService, limits);
}

/** Does nothing for the client of a named log. */
export async function enableShardTiering(client: Client): Promise<void> {
  const [{ logs }, { clusterId }] = await Promise.all([client.logs.list(), client.status()]);
  if (logs.some(({ id }) => id === clusterId)) return;
  const shards = logs.filter(
    ({ owner, state }) => owner === streamsService && state !== 'creating',
  );
  await Promise.all(shards.map(({ name }) => enableTiering(client.log(name))));
}

function routeFor(prefix: string, count: number): Route {
  if (
    typeof prefix !== 'string' ||
    prefix.length > nameBytesMax ||
    !/^([\w-][\w.-]*\/)*$/.test(prefix)
  ) {
    const rule = `be empty or end with a slash, and have at most ${nameBytesMax} letters, digits, dots, dashes, underscores and slashes`;
    throw new LogLogError(
      'INVALID_ARGUMENT',
      `a prefix such as chats/ must ${rule}, got ${shown(prefix)}`,
    );
  }
  if (count > logsMax)
    throw new LogLogError(
      'INVALID_ARGUMENT',
      `a cluster has at most ${logsMax} logs, got ${count}`,
    );
  return { prefix, logs: shardNames(prefix, count) };
}

async function settledPlacement(client: Client): Promise<ListLogsReply> {
  const { clock } = client.environment;
  const endMs = clock.monotonicMs() + announceMs;
  for (;;) {
    const placement = await client.logs.list();
    if (
      hostsOf(placement, streamsService).length === placement.nodes.length ||
      clock.monotonicMs() > endMs
    )
      return placement;
    await new Promise<void>((resolve) => clock.after(pollMs, resolve));
  }
}

/** No log is created unless all of them fit. */
function checkCapacity(placement: ListLogsReply, route: Route): void {
  const { logs, nodes, unregistered } = placement;
  const missing = route.logs.filter((name) => !logs.some((log) => log.name === name));
  if (missing.length === 0) return;
  const restored = unregistered.find(({ name }) => missing.includes(name));
  if (restored !== undefined)
    throw rejected(
      `log ${restored.name} has an unregistered replica; run 'loglog logs adopt' first`,
    );
  const hosts = hostsOf(placement, streamsService);
  const replicas = nodes.length < 3 ? 1 : 3;
  if (hosts.length < replicas) {
    throw rejected(
      `sharding requires ${replicas} running nodes that serve streams, found ${hosts.length}; start them, and on a node of Node.start, call Streams.open(node)`,
    );
  }
  const free = hosts
    .map(
      (host) =>
        replicasPerNodeMax -
        logs.filter((log) => log.replicas.some(({ node }) => node === host)).length,
    )
    .reduce((sum, slots) => sum + Math.min(slots, missing.length), 0);
  if (logs.length + missing.length <= logsMax && replicas * missing.length <= free) return;
  throw rejected(
    `${missing.length} more logs would exceed ${logsMax} logs per cluster or ${replicasPerNodeMax} replicas per node; use fewer logs`,
  );
}

function rejected(message: string): LogLogError {
  return new LogLogError('CHANGE_REJECTED', message);
}
