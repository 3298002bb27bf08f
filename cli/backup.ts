/** `loglog backup`: copies the log of a running cluster into a directory, and later what was added since. */
import { Command } from 'commander';
import { systemClock } from '../common/system.js';
import { formatSize } from '../common/wording.js';
import type { Client } from '../index.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { batchBytesMax } from '../proto/limits.js';
import type { LogLogService } from '../proto/service.js';
import type { CopiedLog } from '../server/index.js';
import { LogCopy, logLocation, logsInCatalogue, systemDisk } from '../server/index.js';
import type { ClusterOptions, JsonOption } from './command-options.js';
import {
  callTimeoutMs,
  clusterOption,
  examples,
  jsonOption,
  logOption,
  timeoutOption,
  withClient,
} from './command-options.js';
import type { LogSelection } from './log-selection.js';
import { allOption, listEvenWithoutQuorum, LogFailures, warnOfOmitted } from './log-selection.js';
import { printLines, startProgress } from './output.js';

type BackupOptions = ClusterOptions & JsonOption & LogSelection;

/** A node that lags may get what is missing a moment later. */
const lateMsMax = 1000;

export function backupCommand(): Command {
  return new Command('backup')
    .summary('back up a running cluster')
    .description(
      'Back up the log of a running cluster to a directory. Later runs are incremental. All ' +
        'data is verified against its digests and the hash chain. A named log is kept in logs/NAME.',
    )
    .argument('<directory>', 'empty directory, or an existing backup to update')
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(allOption())
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText(
      'after',
      examples('loglog backup /backup/orders', 'loglog backup /backup/shop --all'),
    )
    .action((directory: string, options: BackupOptions) =>
      withClient(options, async (client) => {
        if (options.all) await backUpAll(client, directory, options);
        else warnOfOmitted(await backUpAndReport(client, directory, options), 'were not backed up');
      }),
    );
}

/**
 * The default log comes first, so that every log in its catalogue is copied. That catalogue also has the logs
 * that this client may not list, which must fail the command instead of being left out.
 */
async function backUpAll(client: Client, directory: string, options: BackupOptions): Promise<void> {
  const failures = new LogFailures();
  let names: readonly string[] | undefined;
  await failures.attempt(undefined, async () => {
    names = await backUpAndReport(client, directory, options);
  });
  names ??= (await listEvenWithoutQuorum(client, options.timeout)).logs.map(({ name }) => name);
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
): Promise<readonly string[]> {
  const directory = log === undefined ? backup : logLocation(backup, log);
  const { from, end, logs } = await backUp(client, directory, timeout);
  await printLines(
    json
      ? JSON.stringify({ log, from, end })
      : `backed up to offset ${end} in ${directory}; ${formatSize(end - from)} copied`,
  );
  return logs;
}

/** Returns between which offsets the backup is new, and the named logs in its catalogue. */
export async function backUp(
  client: Client,
  directory: string,
  timeoutMs = callTimeoutMs,
): Promise<{ readonly from: number; readonly end: number; readonly logs: readonly string[] }> {
  const { end } = await client.end({ timeoutMs });
  const source = await describeLog(client, timeoutMs);
  const environment = { disk: systemDisk, clock: systemClock };
  const copy = await LogCopy.openBackup(environment, directory, source);
  const from = copy.endOffset;
  try {
    await copyUpTo(end, copy, client, timeoutMs);
    const logs = logsInCatalogue(copy.state.catalogue).map(({ name }) => name);
    return { from, end: copy.endOffset, logs };
  } catch (error) {
    const isTrimmed = error instanceof LogLogError && error.code === 'OFFSET_TRIMMED';
    // The log was trimmed before its first page was read: the backup begins with the new base.
    if (!isTrimmed || copy.endOffset > 0) throw error;
  } finally {
    await copy.close();
  }
  return backUp(client, directory, timeoutMs);
}

async function copyUpTo(
  end: number,
  copy: LogCopy,
  client: Client,
  timeoutMs: number,
): Promise<void> {
  const from = copy.endOffset;
  if (from > end) {
    throw new LogLogError(
      'DATA_CORRUPT',
      `the backup ends at offset ${from}, but the log ends at ${end}: the cluster was recovered or restored ` +
        'after it was taken; start a new backup in an empty directory',
    );
  }
  const progress = startProgress('copying', end - from);
  try {
    while (copy.endOffset < end) {
      const request = { offset: copy.endOffset, limit: batchBytesMax, waitMs: lateMsMax };
      const page = await client.readPage({ ...request, timeoutMs });
      if (page.batches.length > 0) await copy.append(page.batches);
      progress.update(copy.endOffset - from);
    }
  } finally {
    progress.stop();
  }
}

/** Asks one node after another, since any of them can tell. */
async function describeLog(client: Client, timeoutMs: number): Promise<CopiedLog> {
  const { nodes, clusterId } = await client.status({ timeoutMs });
  let problem = new LogLogError('UNAVAILABLE', 'no node is reachable');
  for (const { address, reachable } of nodes) {
    if (!reachable || address === undefined) continue;
    const connection = client.environment.transport.open(address);
    try {
      return await readBase(connection.service, clusterId, timeoutMs);
    } catch (error) {
      problem = asLogLogError(error);
    } finally {
      connection.close();
    }
  }
  throw problem;
}

async function readBase(
  service: LogLogService,
  clusterId: string,
  timeoutMs: number,
): Promise<CopiedLog> {
  const pieces: Buffer[] = [];
  for (let position = 0; ;) {
    const reply = await service.readBase({ position, clusterId }, AbortSignal.timeout(timeoutMs));
    const { piece, length, ...log } = reply;
    pieces.push(piece);
    position += piece.length;
    if (position === length) return { ...log, base: Buffer.concat(pieces) };
    if (piece.length === 0) {
      throw new LogLogError(
        'UNAVAILABLE',
        'the log was trimmed during the backup; run the command again',
      );
    }
  }
}
