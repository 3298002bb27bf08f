/**
 * Adds the routes that a restored reserved log lacks. The name of a shard contains a hash of its prefix and of the
 * number of shards, so the path of any one of its streams identifies the route.
 */
import type { Client } from '../../client/client.js';
import { canonicalName, isShardName } from '../../common/stream-names.js';
import { LogLogError } from '../../proto/errors.js';
import { logsMax } from '../../proto/logs.js';
import { hasCode } from '../state/rejected.js';
import { shardNames } from '../state/routes.js';
import type { Perform } from '../service/operations.js';
import type { Route } from '../state/stream-command.js';
import { enableShardTiering } from './create-shards.js';
import { anyStreamIn } from './unrouted-shard.js';

/**
 * Returns the routes that it added. Shards without streams get none: an interrupted `createShards` leaves those too.
 * Throws CHANGE_REJECTED, after adding the others, if a prefix has been used since the restore.
 */
export async function restoreRoutes(client: Client, perform: Perform): Promise<Route[]> {
  const { routes, isTiered } = await perform('layout', {});
  const settled = new Set(routes.flatMap(({ logs }) => logs));
  const added: Route[] = [];
  const conflicts: string[] = [];
  for (const { name, state } of (await client.logs.list()).logs) {
    if (!isShardName(name) || state === 'creating' || settled.has(name)) continue;
    const path = await anyStreamIn(client, name);
    const route = path === undefined ? undefined : routeOf(name, path);
    if (route === undefined) continue;
    for (const log of route.logs) settled.add(log);
    try {
      await perform('record', { op: 'route', route });
      added.push(route);
    } catch (error) {
      if (!hasCode(error, 'STREAM_CONFLICT')) throw error;
      conflicts.push(conflictOf(route, error));
    }
  }
  if (isTiered && added.length > 0) await enableShardTiering(client);
  if (conflicts.length > 0) throw new LogLogError('CHANGE_REJECTED', conflicts.join('; '));
  return added;
}

/** The route that puts streams like `path` on `log`. */
export function routeOf(log: string, path: string): Route | undefined {
  const name = canonicalName(path);
  const ends = [0, ...[...name.matchAll(/\//g)].map(({ index }) => index + 1)];
  for (const end of ends) {
    const prefix = name.slice(0, end);
    for (let count = 1; count <= logsMax; count++) {
      const logs = shardNames(prefix, count);
      if (logs.includes(log)) return { prefix, logs };
    }
  }
  return undefined;
}

function conflictOf({ prefix }: Route, { message }: Error): string {
  const [reason] = message.split(';');
  return (
    `the sharded streams under '${prefix}' are intact, but their route cannot be restored: ${reason}; ` +
    `save and delete the streams that were created under '${prefix}' since the restore, then run 'loglog logs adopt --all'`
  );
}
