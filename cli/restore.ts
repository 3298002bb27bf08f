/** `loglog restore`: begins a new cluster with the log of a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../common/parse/archive-url.js';
import { parseTimeOrAge } from '../common/parse/time.js';
import { systemClock, systemRandom } from '../common/system.js';
import { LogLogError } from '../proto/errors.js';
import type { Restored, RestorePoint } from '../server/index.js';
import { restoreArchive, restoreBackup, systemDisk, withStore } from '../server/index.js';
import type { JsonOption } from './command-options.js';
import { examples, jsonOption, parseOffset } from './command-options.js';
import { printLines, withProgress } from './output.js';
import { parsePath } from './paths.js';

interface RestoreCommandOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
  readonly lineage?: number;
  readonly from?: number;
  readonly until?: RestorePoint;
}

const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup or an archive as a new cluster')
    .description(
      'Create a single-node cluster from a backup or an archive. Offsets are preserved, and the ' +
        'source is not modified. After an interruption, run the command again.',
    )
    .argument('<source>', "directory written by 'loglog backup', or archive URL")
    .requiredOption('--data <directory>', 'new data directory; must be empty', parsePath)
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .option(
      '--until <offset|time>',
      'restore an archive up to an offset, an ISO 8601 time or an age such as 10m',
      parseRestorePoint,
    )
    .option(
      '--from <offset>',
      'give up the archived log before this offset, to skip damage',
      parseOffset,
    )
    .option('--lineage <number>', 'lineage to restore, if the archive has several', parseOffset)
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples(
        'loglog restore /backup/orders --data data --id n1 --cluster-name orders-2',
        'loglog restore s3://bucket/orders --data data --id n1 --cluster-name orders-2',
      ),
    )
    .action(async (source: string, options: RestoreCommandOptions) => {
      const { id, clusterName, json } = options;
      const restored = isUrl(source) ? await fromArchive(source, options) : undefined;
      const endOffset = restored?.endOffset ?? (await fromBackup(source, options));
      if (json) return printLines(JSON.stringify({ endOffset, ...restored }));
      return printLines(
        `${id} is the only member of ${clusterName}; restored up to offset ${endOffset}`,
        ...(restored === undefined ? [] : archiveLines(source, restored)),
      );
    });
}

/** A number is always an offset, never a Unix time or an age in seconds. */
export function parseRestorePoint(input: string): RestorePoint {
  const text = input.trim();
  if (/^[-+]?[\d.,_]*$/.test(text)) return { offset: parseOffset(text) };
  const timeMs = parseTimeOrAge(text, Date.now());
  if (timeMs !== undefined) return { timeMs };
  throw new LogLogError(
    'CONFIG_INVALID',
    `invalid --until '${text}': use an offset, an age (10m) or an ISO 8601 time (2026-01-31T12:00Z)`,
  );
}

async function fromBackup(backup: string, options: RestoreCommandOptions): Promise<number> {
  for (const flag of ['until', 'from', 'lineage'] as const) {
    if (options[flag] === undefined) continue;
    throw new LogLogError('CONFIG_INVALID', `--${flag} requires an archive URL (s3:// or file://)`);
  }
  await access(backup);
  return restoreBackup(environment, backup, options.data, options);
}

function fromArchive(url: string, options: RestoreCommandOptions): Promise<Restored> {
  return withStore(url, (store) =>
    withProgress('restoring', (onProgress) =>
      restoreArchive(environment, store, options.data, { ...options, onProgress }),
    ),
  );
}

function archiveLines(url: string, { firstOffset, localOffset, lastTimeMs }: Restored): string[] {
  const lines = [
    `the log begins at offset ${firstOffset}, and was last written at ${new Date(lastTimeMs).toISOString()}`,
  ];
  if (firstOffset < localOffset) {
    lines.push(
      `offsets before ${localOffset} are read from ${url}; start the node with --archive to give it its own copy`,
    );
  }
  return lines;
}
