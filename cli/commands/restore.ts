/** `loglog restore`: bootstraps a new cluster from a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../../common/parse/archive-url.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { LogLogError } from '../../proto/errors.js';
import type {
  RestoreObserver,
  RestorePoint,
  RestoreRequest,
  RestoreResult,
} from '../../server/index.js';
import {
  restoreAll,
  restoreDefaultLog,
  restoreNamedLog,
  storedReplicas,
  systemDisk,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption, logOption, parseOffset } from '../shared/command-options.js';
import type { LogSelection } from '../shared/log-selection.js';
import { adoptionAdvice, allOption, LogFailures, warnOfOmitted } from '../shared/log-selection.js';
import { printLines, warn, withProgress } from '../shared/output.js';
import { sourceEnvironment } from '../shared/stored-logs.js';
import { parsePath } from '../../common/paths.js';

interface RestoreCommandOptions extends JsonOption, LogSelection {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
  readonly lineage?: number;
  readonly from?: number;
  readonly until?: { readonly point: RestorePoint; readonly text: string };
}

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup or an archive as a new cluster')
    .description(
      'Create a single-node cluster from a backup or an archive. Offsets are preserved, and the ' +
        'source is not modified. After an interruption, run the command again. With --log, add ' +
        'one named log to the data directory of a stopped node instead.',
    )
    .argument('<source>', "directory written by 'loglog backup', or archive URL")
    .requiredOption(
      '--data <directory>',
      'new data directory; must be empty, except with --log',
      parsePath,
    )
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .option(
      '--until <offset|time>',
      'restore an archive up to an offset, an ISO 8601 time or an age such as 10m',
      (text) => ({ point: parseRestorePoint(text), text }),
    )
    .option(
      '--from <offset>',
      'give up the archived log before this offset, to skip damage',
      parseOffset,
    )
    .option('--lineage <number>', 'lineage to restore, if the archive has several', parseOffset)
    .addOption(logOption())
    .addOption(allOption())
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples(
        'loglog restore /backup/orders --data data --id n1 --cluster-name orders-2',
        'loglog restore s3://bucket/orders --data data --id n1 --cluster-name orders-2',
      ),
    )
    .action(async (source: string, options: RestoreCommandOptions) => {
      checkFlags(source, options);
      if (!isUrl(source)) await access(source);
      await restoreSelected(source, options);
    });
}

function checkFlags(source: string, options: RestoreCommandOptions): void {
  for (const flag of ['until', 'from', 'lineage'] as const) {
    if (options[flag] === undefined || isUrl(source)) continue;
    throw new LogLogError('CONFIG_INVALID', `--${flag} requires an archive URL (s3:// or file://)`);
  }
  if (options.all && (options.from ?? options.until?.point.offset) !== undefined) {
    const reason =
      'an offset belongs to one log; with --all, omit --from and give --until as a time';
    throw new LogLogError('CONFIG_INVALID', reason);
  }
}

async function restoreSelected(source: string, options: RestoreCommandOptions): Promise<void> {
  const { log, all, json, until, ...target } = options;
  const request: RestoreRequest = {
    ...target,
    source,
    ...(until && { until: until.point, untilText: until.text }),
  };
  const failures = new LogFailures();
  const observer: RestoreObserver = {
    track: (work) => withProgress('restoring', work),
    onWarning: warn,
    onFailure: ({ log, error }) => failures.add(log, error),
    onRestored({ name, location }, restored) {
      const lines = [
        `restored log ${name} up to offset ${restored.endOffset}`,
        ...archiveLines(location, restored),
      ];
      return printLines(...(json ? [JSON.stringify({ log: name, ...restored })] : lines));
    },
  };
  if (log !== undefined) {
    await restoreNamedLog(sourceEnvironment, request, log, observer);
    if (!json) await printLines(adoptionAdvice(log));
    return;
  }
  const outcome = await (all ? restoreAll : restoreDefaultLog)(
    sourceEnvironment,
    request,
    observer,
  );
  const { restored } = outcome;
  if (!all) warnOfOmitted(outcome.omitted, 'were not restored');
  const isPending =
    all && (await storedReplicas(systemDisk, target.data)).some((each) => !each.isRegistered);
  const lines = [
    `${target.id} is the only member of ${target.clusterName}; restored up to offset ${restored.endOffset}`,
    ...archiveLines(source, restored),
    ...(isPending ? [adoptionAdvice('--all')] : []),
  ];
  await printLines(...(json ? [JSON.stringify(restored)] : lines));
  failures.check(
    'restore',
    'see the warnings above, and repeat the command before starting the node',
  );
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

function archiveLines(url: string, restored: RestoreResult): string[] {
  if (!('localOffset' in restored)) return [];
  const { firstOffset, localOffset, lastTimeMs } = restored;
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
