/** `loglog backup`: copies the log of a running cluster into a directory, and later what was added since. */
import { resolve, sep } from 'node:path';
import { Command } from 'commander';
import { formatSize } from '../../common/wording.js';
import type { Client } from '../../index.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { batchBytesMax } from '../../proto/limits.js';
import type { LogLogService, Page } from '../../proto/service.js';
import type {
  BackupSource,
  CopiedLog,
  CopyNamedLogs,
  Coverage,
  Disk,
  LogCopy,
} from '../../server/index.js';
import {
  describeMissing,
  finishRun,
  lockBackup,
  logLocation,
  logsInCatalogue,
  OtherHistoryError,
  systemDisk,
  updateBackup,
} from '../../server/index.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  callTimeoutMs,
  clusterOption,
  examples,
  jsonOption,
  logOption,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import type { LogSelection } from '../shared/log-selection.js';
import {
  allOption,
  listEvenWithoutQuorum,
  LogFailures,
  warnOfOmitted,
} from '../shared/log-selection.js';
import { printLines, startProgress, warn } from '../shared/output.js';
import { keepPrivate } from '../shared/private-copy.js';

type BackupOptions = ClusterOptions & JsonOption & LogSelection;

/** A node that lags may get what is missing a moment later. */
const lateMsMax = 1000;

/** A trim can delete a base while it is being read. */
const baseAttemptsMax = 5;

export function backupCommand(): Command {
  return new Command('backup')
    .summary('back up an application or a running cluster')
    .description(
      'Back up all logs of an application, or the selected ones of a running cluster, to a directory. Later runs are incremental. All ' +
        'data is verified against its digests and the hash chain. A named log is kept in logs/NAME.',
    )
    .argument('<directory>', 'empty directory, or an existing backup to update')
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(allOption())
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText('after', examples('loglog backup ./backup', 'loglog backup /backup/shop --all'))
    .action((directory: string, options: BackupOptions) =>
      withClient(options, async (client, attached) => {
        if (attached !== undefined) await prepareLocation(directory, attached.directory);
        // The streams of an application may have shards, which it does not think of as logs.
        if (options.all ?? attached !== undefined) await backUpAll(client, directory, options);
        else warnOfOmitted(await backUpAndReport(client, directory, options), 'were not backed up');
      }),
    );
}

async function prepareLocation(backup: string, data: string): Promise<void> {
  if (resolve(backup).startsWith(`${resolve(data)}${sep}`))
    warn(`${backup} is inside the data directory, and would be lost with it`);
  await keepPrivate(data, backup);
}

/** The directory is checked and locked once, so that a run that may not use it writes no named log there either. */
async function backUpAll(client: Client, directory: string, options: BackupOptions): Promise<void> {
  const { clusterId } = await client.status();
  const lock = await lockBackup(systemDisk, directory, clusterId);
  try {
    await backUpEach(client, directory, options);
    await finishRun(systemDisk, directory);
  } finally {
    await lock.release();
  }
}

/**
 * The default log comes first, so that every log in its catalogue is copied. That catalogue also has the logs
 * that this client may not list, which must fail the command instead of being left out.
 */
async function backUpEach(
  client: Client,
  directory: string,
  options: BackupOptions,
): Promise<void> {
  const failures = new LogFailures();
  let names: readonly string[];
  try {
    names = await backUpAndReport(client, directory, options, true);
  } catch (error) {
    if (error instanceof OtherHistoryError) throw error;
    failures.add(undefined, error);
    names = (await listEvenWithoutQuorum(client, options.timeout)).logs.map(({ name }) => name);
  }
  for (const log of names) {
    await failures.attempt(log, () =>
      backUpAndReport(client.log(log), directory, { ...options, log }),
    );
  }
  failures.check('back up');
}

/** Returns the named logs in the catalogue of the copied log. */
async function backUpAndReport(
  client: Client,
  backup: string,
  { log, timeout, json }: BackupOptions,
  isWhole = false,
): Promise<readonly string[]> {
  const directory = log === undefined ? backup : logLocation(backup, log);
  const { from, end, logs, kept, coverage } = await backUp(
    client,
    directory,
    timeout,
    systemDisk,
    isWhole,
  );
  if (kept !== undefined)
    warn(`the previous backup has entries that the log no longer has; it was moved to ${kept}`);
  await printLines(
    json
      ? JSON.stringify({ log, from, end, kept })
      : `backed up to offset ${end} in ${directory}; ${formatSize(end - from)} copied`,
  );
  const missing = describeMissing(coverage).join('; ');
  if (missing !== '')
    throw new LogLogError('OFFSET_TRIMMED', `the backup is incomplete: ${missing}`);
  return logs;
}

export interface BackedUp {
  /** The offset range that this run added to the backup. */
  readonly from: number;
  readonly end: number;
  /** The named logs in its catalogue. */
  readonly logs: readonly string[];
  readonly coverage: Coverage;
  /** Where the previous backup was moved. */
  readonly kept?: string;
}

/** With `isWhole`, the caller holds the lock on the directory, and backs up the named logs afterward. */
export async function backUp(
  client: Client,
  directory: string,
  timeoutMs = callTimeoutMs,
  disk: Disk = systemDisk,
  isWhole = false,
): Promise<BackedUp> {
  const environment = { disk, clock: client.environment.clock };
  // This waits for a leader, and finds the replicas of a named log.
  await client.end({ timeoutMs });
  const copyNamedLogs: CopyNamedLogs = async (staging, { catalogue }) => {
    // A log that fails must not keep the others from being backed up. The caller tries it again, and reports that.
    for (const { name } of logsInCatalogue(catalogue))
      await backUp(client.log(name), logLocation(staging, name), timeoutMs, disk).catch(() => {});
  };
  const { state, ...update } = await updateBackup(
    environment,
    directory,
    () => sourceOf(client, timeoutMs),
    isWhole ? copyNamedLogs : undefined,
  );
  return { ...update, logs: logsInCatalogue(state.catalogue).map(({ name }) => name) };
}

async function sourceOf(client: Client, timeoutMs: number): Promise<BackupSource> {
  const { node, log } = await describeLog(client, timeoutMs);
  const read = pageReader(client, node, timeoutMs);
  // A node delays reclaiming for a reader that has taken a page. A failure recurs when the page is needed.
  if (log.firstOffset > 0)
    await client.readPage({ offset: log.firstOffset, limit: 1, node, timeoutMs }).catch(() => {});
  const { end, reclaimed } = await client.end({ timeoutMs });
  return { ...log, end, reclaimed, copyTo: (copy) => copyUpTo(end, copy, read) };
}

/** Stays with one node while it has pages, because only that node delays reclaiming for this reader. */
function pageReader(
  client: Client,
  node: string,
  timeoutMs: number,
): (offset: number) => Promise<Page> {
  let isPinned = true;
  return async (offset) => {
    const request = { offset, limit: batchBytesMax, waitMs: lateMsMax, timeoutMs };
    if (isPinned) {
      const page = await client.readPage({ ...request, node }).catch((error: unknown) => {
        if (asLogLogError(error).code === 'OFFSET_TRIMMED') throw error;
      });
      if (page !== undefined && page.batches.length > 0) return page;
      isPinned = false;
    }
    return client.readPage(request);
  };
}

async function copyUpTo(
  end: number,
  copy: LogCopy,
  read: (offset: number) => Promise<Page>,
): Promise<void> {
  const from = copy.endOffset;
  const progress = startProgress('copying', end - from);
  try {
    while (copy.endOffset < end) {
      const page = await read(copy.endOffset);
      if (page.batches.length > 0) await copy.append(page.batches);
      progress.update(copy.endOffset - from);
    }
  } finally {
    progress.stop();
  }
}

/** Asks one node after another, starting with the one that has most of the log. */
async function describeLog(
  client: Client,
  timeoutMs: number,
): Promise<{ readonly node: string; readonly log: CopiedLog }> {
  const { nodes, clusterId } = await client.status({ timeoutMs });
  const reachable = nodes
    .filter((node) => node.reachable)
    .toSorted((a, b) => b.commitOffset - a.commitOffset);
  let problem = new LogLogError('UNAVAILABLE', 'no node is reachable');
  for (const { nodeId: node, address } of reachable) {
    if (address === undefined) continue;
    const connection = client.environment.transport.open(address);
    try {
      for (let attempt = 0; attempt < baseAttemptsMax; attempt += 1) {
        const log = await readBase(connection.service, clusterId, timeoutMs);
        if (log !== undefined) return { node, log };
      }
      const reason = 'the log was trimmed during the backup; run the command again';
      problem = new LogLogError('UNAVAILABLE', reason);
    } catch (error) {
      problem = asLogLogError(error);
    } finally {
      connection.close();
    }
  }
  throw problem;
}

/** Returns undefined if the base was replaced meanwhile. */
async function readBase(
  service: LogLogService,
  clusterId: string,
  timeoutMs: number,
): Promise<CopiedLog | undefined> {
  const pieces: Buffer[] = [];
  let firstOffset: number | undefined;
  for (let position = 0; ;) {
    const reply = await service.readBase({ position, clusterId }, AbortSignal.timeout(timeoutMs));
    const { piece, length, ...log } = reply;
    firstOffset ??= log.firstOffset;
    if (log.firstOffset !== firstOffset || (firstOffset > 0 && piece.length === 0))
      return undefined;
    pieces.push(piece);
    position += piece.length;
    if (position >= length || piece.length === 0) return { ...log, base: Buffer.concat(pieces) };
  }
}
