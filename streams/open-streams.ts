/** Chooses the store of `Streams.open`, and assembles the service behind it. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { streamsDirectory } from '../client/internal.js';
import type { Clock, Timer } from '../common/clock.js';
import { guardedPath } from '../common/directory-guard.js';
import type { Logger } from '../common/logger.js';
import { checkOptions } from '../common/option-types.js';
import { systemClock } from '../common/system.js';
import { isDiskFull } from '../machine/failures.js';
import { LevelDisk } from '../machine/level/level-disk.js';
import type { OpeningLimits } from '../machine/machine-options.js';
import { opening } from '../machine/machine-options.js';
import type { MachineLog } from '../machine/machine.js';
import { asLogLogError } from '../proto/errors.js';
import { callError } from './api/call-errors.js';
import { upgradeIfNew } from './service/versions.js';
import type { HttpContext } from './http/http-context.js';
import { HttpMemory } from './http/http-memory.js';
import { checkedReducers } from './service/reducer.js';
import { RootGateway } from './service/root-gateway.js';
import { StreamService } from './service/stream-service.js';
import type { ThreadLimits } from './service/thread-limits.js';
import { threadLimits } from './service/thread-limits.js';
import type { ShardDisks } from './shards/hosted-shards.js';
import { shardStoresIn } from './shards/shard-stores.js';
import type { StreamsOptions } from './streams-options.js';
import { streamsOptionTypes } from './streams-options.js';
import type { Neighbors } from '../machine/space/admission.js';

/** A missing addon, a second `Streams` on the node, or a directory that the application uses for another machine. */
const unusableStore: ReadonlySet<string> = new Set([
  'CONFIG_INVALID',
  'DIRECTORY_IN_USE',
  'WRONG_CLUSTER',
]);

const openMsUsual = 10_000;

/** The first start after streams in memory writes all of their data to the store. */
const firstOpenMsMax = 600_000;

const longPollMsDefault = 20_000;
const hotBytesDefault = 128 * 2 ** 20;

/** JavaScript clients decode a response into one string, which V8 limits to 512 MiB. */
const catchUpBytesMaxDefault = 256 * 2 ** 20;

export function openStreams(log: MachineLog, options: StreamsOptions): Promise<HttpContext> {
  checkOptions('Streams.open', options, streamsOptionTypes);
  if (!(streamsDirectory in log)) return openWith(log, options);
  const directory = log[streamsDirectory];
  const { logger = 'client' in log ? log.logger : undefined } = options;
  const slow = warnIfSlow(systemClock, logger);
  const result =
    options.directory === undefined && typeof directory === 'string'
      ? openByDefault(log, options, directory)
      : openWith(log, options);
  return result.finally(() => slow.cancel());
}

/** The caller cancels the timer once the streams of a node are open. */
export function warnIfSlow(clock: Clock, logger: Logger | undefined): Timer {
  const message =
    'streams are not open yet; check that a quorum is running, and that this node was added with node.grow() or loglog members add';
  return clock.after(openMsUsual, () => logger?.warn({}, message));
}

async function openByDefault(
  log: MachineLog,
  options: StreamsOptions,
  directory: string,
): Promise<HttpContext> {
  try {
    return await openWith(log, { [opening]: { timeoutMs: firstOpenMsMax }, ...options, directory });
  } catch (error) {
    // Programs that never asked for a directory keep working. The log has all of the data.
    const { code, message: reason } = asLogLogError(error);
    if (!unusableStore.has(code) && !isDiskFull(error)) throw error;
    const context = await openWith(log, options);
    context.logger?.warn({ code, reason }, 'cannot keep streams on disk; keeping them in memory');
    return context;
  }
}

async function openWith(
  log: MachineLog,
  options: StreamsOptions & OpeningLimits & { readonly [threadLimits]?: ThreadLimits },
): Promise<HttpContext> {
  const { authorize, longPollMs = longPollMsDefault } = options;
  const { logger = 'client' in log ? log.logger : undefined, [opening]: limits } = options;
  const directory = options.directory ?? undefined;
  const { catchUpBytesMax = catchUpBytesMaxDefault, hotBytes = hotBytesDefault } = options;
  const reducers = checkedReducers(options.reducers ?? {});
  const neighbors: Neighbors = new Set();
  const settings = { hotBytes, logger, neighbors };
  const machine = {
    acceptLineage: options.acceptLineage,
    ...(limits !== undefined && { [opening]: limits }),
    ...(directory !== undefined && { directory }),
    ...(logger !== undefined && { logger }),
  };
  const root =
    options.replica === false ? undefined : await RootGateway.open(log, settings, machine);
  const disks = directory === undefined ? undefined : shardDisks(directory);
  const shared = options[threadLimits];
  const service = new StreamService(log, {
    ...settings,
    root,
    disks,
    reducers,
    readers: shared?.readers,
  });
  try {
    if (root !== undefined) await upgradeIfNew(root.gateway, service.closing);
    await service.reductions.bind();
  } catch (error) {
    await service.close();
    throw callError(error);
  }
  return {
    service,
    memory: new HttpMemory(service.clock, shared),
    longPollMs,
    catchUpBytesMax,
    authorize,
    logger,
  };
}

function shardDisks(directory: string): ShardDisks {
  const pathOf = (id: string): string => join(shardStoresIn(directory), id);
  return {
    open: (id, owner) => LevelDisk.open(pathOf(id), owner),
    remove: async (id) => rm(guardedPath(pathOf(id)), { recursive: true, force: true }),
  };
}
