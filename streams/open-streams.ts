/** Chooses the store of `Streams.open`, and assembles the service behind it. */
import { readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { isPlaceholder } from '../common/ignore-file.js';
import { createStoreDirectory } from '../common/private-directory.js';
import { guardedPath } from '../common/directory-guard.js';
import { checkOptions } from '../common/option-types.js';
import { systemCodeOf } from '../common/system-codes.js';
import type { Host } from '../host/host.js';
import { internalsOf } from '../host/host.js';
import { isDiskFull } from '../machine/failures.js';
import { loadLevel } from '../machine/level/level-addon.js';
import { LevelDisk } from '../machine/level/level-disk.js';
import type { MachineLog } from '../machine/machine.js';
import { asLogLogError } from '../proto/errors.js';
import { throwCallError } from './api/call-errors.js';
import type { HttpContext } from './http/http-context.js';
import { HttpMemory } from './http/http-memory.js';
import { checkedReducers } from './service/reducer.js';
import type { RootStart } from './service/root-replica.js';
import { StreamService } from './service/stream-service.js';
import type { ThreadLimits } from './service/thread-limits.js';
import type { ShardDisks } from './shards/hosted-shards.js';
import { shardStoresIn } from './shards/shard-stores.js';
import type { StreamsOptions } from './streams-options.js';
import { streamsOptionTypes } from './streams-options.js';

/** A missing addon, a second `Streams` on the node, or a directory that the application uses for another machine. */
const unusableStore: ReadonlySet<string> = new Set([
  'CONFIG_INVALID',
  'DIRECTORY_IN_USE',
  'WRONG_CLUSTER',
]);

/** The first start after streams in memory writes all of their data to the store. */
const firstOpenMsMax = 600_000;

const longPollMsDefault = 20_000;
const hotBytesDefault = 128 * 2 ** 20;

/** JavaScript clients decode a response into one string, which V8 limits to 512 MiB. */
const catchUpBytesMaxDefault = 256 * 2 ** 20;

/** The public options, of which any may be undefined. */
export type GivenOptions = {
  readonly [Name in keyof StreamsOptions]?: StreamsOptions[Name] | undefined;
};

/** What this package can pass to the streams in addition to the public options. */
export interface StreamsParts extends RootStart {
  /** See `ServiceSettings`. */
  readonly host?: Host;
  readonly threadLimits?: ThreadLimits;
}

export async function openStreams(
  log: MachineLog,
  options: GivenOptions,
  parts: StreamsParts,
): Promise<HttpContext> {
  checkOptions('Streams.open', options, streamsOptionTypes);
  const directory =
    options.directory === undefined ? internalsOf(log)?.streamsDirectory : undefined;
  if (directory === undefined) return openWith(log, options, parts);
  try {
    const opening = { timeoutMs: firstOpenMsMax };
    return await openWith(log, { ...options, directory }, { opening, ...parts });
  } catch (error) {
    // Programs that never asked for a directory keep working. The log has all of the data.
    const { code, message: reason } = asLogLogError(error);
    if (!unusableStore.has(code) && !isDiskFull(error)) throw error;
    const context = await openWith(log, options, parts);
    context.logger?.warn({ code, reason }, 'cannot keep streams on disk; keeping them in memory');
    return context;
  }
}

async function openWith(
  log: MachineLog,
  options: GivenOptions,
  { host, threadLimits, opening, startPolicy, atFirstUse = false }: StreamsParts,
): Promise<HttpContext> {
  const { authorize, longPollMs = longPollMsDefault } = options;
  const { catchUpBytesMax = catchUpBytesMaxDefault, hotBytes = hotBytesDefault } = options;
  const directory = options.directory ?? undefined;
  if (atFirstUse && directory !== undefined && startPolicy?.isStandby !== true) {
    // A missing addon must fail the start, and a deployment may replace the packages before the first use.
    await loadLevel();
    // Even when empty, it marks a data directory that commands may open while its application is stopped. On a full disk, a
    // later start creates it.
    await createStoreDirectory(guardedPath(directory)).catch(() => undefined);
  }
  const root = {
    acceptLineage: options.acceptLineage,
    opening,
    startPolicy,
    // A store may hold streams that the log has lost, which opening it reports.
    atFirstUse: atFirstUse && (directory === undefined || (await isEmpty(directory))),
    ...(directory !== undefined && { directory }),
  };
  const service = await StreamService.open(log, {
    hotBytes,
    host,
    logger: options.logger,
    root: options.replica === false ? undefined : root,
    disks: directory === undefined ? undefined : shardDisks(directory),
    reducers: checkedReducers(options.reducers ?? {}),
    readers: threadLimits?.readers,
  }).catch(throwCallError);
  return {
    service,
    memory: new HttpMemory(service.clock, threadLimits),
    longPollMs,
    catchUpBytesMax,
    authorize,
    logger: service.logger,
  };
}

/** Returns false if the directory has files, or cannot be read. */
function isEmpty(directory: string): Promise<boolean> {
  return readdir(directory).then(
    (names) => names.every(isPlaceholder),
    (error: unknown) => systemCodeOf(error) === 'ENOENT',
  );
}

function shardDisks(directory: string): ShardDisks {
  const pathOf = (id: string): string => join(shardStoresIn(directory), id);
  return {
    open: (id, owner) => LevelDisk.open(pathOf(id), owner),
    remove: async (id) => rm(guardedPath(pathOf(id)), { recursive: true, force: true }),
  };
}
