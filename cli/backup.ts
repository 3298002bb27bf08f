/** `loglog backup`: copies the log of a running cluster into a directory, and later what was added since. */
import { Command } from 'commander';
import { systemClock } from '../common/system.js';
import type { Client } from '../index.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { batchBytesMax } from '../proto/limits.js';
import type { LogLogService } from '../proto/service.js';
import type { CopiedLog } from '../server/index.js';
import { LogCopy, systemDisk } from '../server/index.js';
import type { ClusterOptions, JsonOption } from './command-options.js';
import {
  callTimeoutMs,
  clusterOption,
  examples,
  jsonOption,
  timeoutOption,
  withClient,
} from './command-options.js';
import { printLines, startProgress } from './output.js';

/** A node that lags may get what is missing a moment later. */
const lateMsMax = 1000;

export function backupCommand(): Command {
  return new Command('backup')
    .summary('back up a running cluster')
    .description(
      'Back up the log of a running cluster to a directory. Later runs are incremental. All ' +
        'data is verified against its digests and the hash chain.',
    )
    .argument('<directory>', 'empty directory, or an existing backup to update')
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText('after', examples('loglog backup /backup/orders'))
    .action((directory: string, options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const { from, end } = await backUp(client, directory, options.timeout);
        await printLines(
          options.json
            ? JSON.stringify({ from, end })
            : `backed up to offset ${end} in ${directory}; ${end - from} bytes copied`,
        );
      }),
    );
}

/** Returns between which offsets the backup is new. */
export async function backUp(
  client: Client,
  directory: string,
  timeoutMs = callTimeoutMs,
): Promise<{ readonly from: number; readonly end: number }> {
  const { end } = await client.end({ timeoutMs });
  const source = await describeLog(client, timeoutMs);
  const environment = { disk: systemDisk, clock: systemClock };
  const copy = await LogCopy.openBackup(environment, directory, source);
  const from = copy.endOffset;
  try {
    await copyUpTo(end, copy, client, timeoutMs);
    return { from, end: copy.endOffset };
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
  const { nodes } = await client.status({ timeoutMs });
  let problem = new LogLogError('UNAVAILABLE', 'no node is reachable');
  for (const { address, reachable } of nodes) {
    if (!reachable || address === undefined) continue;
    const connection = client.environment.transport.open(address);
    try {
      return await readBase(connection.service, timeoutMs);
    } catch (error) {
      problem = asLogLogError(error);
    } finally {
      connection.close();
    }
  }
  throw problem;
}

async function readBase(service: LogLogService, timeoutMs: number): Promise<CopiedLog> {
  const pieces: Buffer[] = [];
  for (let position = 0; ;) {
    const reply = await service.readBase({ position }, AbortSignal.timeout(timeoutMs));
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
