/**
 * Routes assign the streams under a prefix to other logs. They are part of the reserved log's state, never change, and
 * never cover one of its streams. So a gateway can use any route that it knows, and learns of others by a rejection.
 */
import { createHash } from 'node:crypto';
import { canonicalName } from '../../common/stream-names.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { checkNoFeed, overlap } from './feeds.js';
import { Rejected } from './rejected.js';
import type { Route } from './stream-command.js';
import { streamKey } from './stream-record.js';

export const routesKey = 'routes';

export interface Shard {
  readonly log: string;
  /** The route's prefix and the next path segment. All streams that have the same are on one log. */
  readonly key: string;
}

/** The logs of a route. Restoring a lost route depends on this function, so it must never change. */
export function shardNames(prefix: string, count: number): string[] {
  const hash = createHash('sha256').update(`${count} ${prefix}`).digest('hex').slice(0, 8);
  return Array.from({ length: count }, (_, i) => `streams-${hash}-${String(i).padStart(2, '0')}`);
}

export function routesIn(store: KeyValues): readonly Route[] {
  return store.get<Route[]>(routesKey) ?? [];
}

/** Undefined for a stream of the reserved log. Stored data depends on this function, so it must never change. */
export function shardOf(routes: readonly Route[], path: string): Shard | undefined {
  if (routes.length === 0) return undefined;
  const name = canonicalName(path);
  const route = routes.find(({ prefix }) => name.startsWith(prefix));
  if (route === undefined) return undefined;
  const [segment = ''] = name.slice(route.prefix.length).split('/', 1);
  const hash = createHash('sha256').update(segment).digest().readUInt32BE();
  return { log: route.logs[hash % route.logs.length] ?? '', key: route.prefix + segment };
}

/** The shards that may have streams under a prefix. */
export function logsUnder(routes: readonly Route[], prefix: string): string[] {
  const name = canonicalName(prefix);
  const shard = shardOf(routes, prefix);
  if (shard !== undefined && name.length > shard.key.length) return [shard.log];
  return routes.flatMap((route) => (overlap(route.prefix, name) ? route.logs : []));
}

export function checkUnrouted(store: KeyValues, path: string): void {
  if (shardOf(routesIn(store), path) !== undefined)
    throw new Rejected('MISDIRECTED', 'the stream belongs to a shard');
}

/** False if the route exists. Throws STREAM_CONFLICT if it conflicts with a stream, a feed or another route. */
export function isNewRoute(store: KeyValues, { prefix, logs }: Route): boolean {
  const other = routesIn(store).find((route) => overlap(route.prefix, prefix));
  if (other?.prefix === prefix && other.logs.join() === logs.join()) return false;
  if (other !== undefined) {
    throw new Rejected(
      'STREAM_CONFLICT',
      `prefix '${other.prefix}' is already sharded over ${other.logs.length} logs, which cannot be changed`,
    );
  }
  checkNoFeed(store, prefix);
  const path = firstStreamUnder(store, prefix);
  if (path === undefined) return true;
  throw new Rejected(
    'STREAM_CONFLICT',
    `cannot shard '${prefix}' because stream ${path} exists; use a prefix without streams`,
  );
}

export function applyRoute(store: KeyValues, route: Route): void {
  if (isNewRoute(store, route)) store.set(routesKey, [...routesIn(store), route]);
}

/** Version 0.1.0 stored needless escapes, as in `%63hats/1`. */
function firstStreamUnder(store: KeyValues, prefix: string): string | undefined {
  const escaped = Array.from(prefix, (_, length) => `${prefix.slice(0, length)}%`);
  for (const start of [prefix, ...escaped]) {
    for (const [key] of store.entries({ prefix: streamKey(start) })) {
      const path = key.slice(streamKey('').length);
      if (canonicalName(path).startsWith(prefix)) return path;
    }
  }
  return undefined;
}
