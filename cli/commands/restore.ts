/** `loglog restore`: bootstraps a new cluster from a backup or an archive. */
import { Command } from 'commander';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isUrl } from '../../common/parse/archive-url.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { parsePath } from '../../common/paths.js';
import { isShardName } from '../../common/stream-names.js';
import { loadMarker } from '../../embed/restore-marker.js';
import { LogLogError } from '../../proto/errors.js';
import type {
  BackupOrigin,
  RestoreObserver,
  RestorePoint,
  RestoreRequest,
} from '../../server/index.js';
import {
  backupOrigin,
  checkName,
  loadProgress,
  restoreNamedLog,
  systemDisk,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import {
  examples,
  invalid,
  jsonOption,
  logOption,
  parseOffset,
} from '../shared/command-options.js';
import { handOver } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import { adoptionAdvice, allOption, LogFailures, warnOfOmitted } from '../shared/log-selection.js';
import { printLines, warn, withProgress } from '../shared/output.js';
import { sourceEnvironment } from '../shared/stored-logs.js';
import { checkBackupPath, isNamedLog, prepareDestination } from './restore/paths.js';
import { warnOfStreamOffsets } from '../shared/stream-offsets.js';

interface RestoreCommandOptions extends JsonOption, LogSelection {
  readonly data?: string;
  readonly id?: string;
  readonly clusterName?: string;
  readonly lineage?: number;
  readonly from?: number;
  readonly until?: { readonly point: RestorePoint; readonly text: string };
}

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup or an archive as a new cluster')
    .description(
      'Restore everything in a backup or an archive into an empty data directory, ready for the application to start. ' +
        'The source is not modified. With all of --data, --id and --cluster-name, a directory that still has logs/ receives only the default log, ' +
        'and --all leaves the named logs for you to adopt. With --log, add one named log to the data directory of a stopped node instead.',
    )
    .argument('<source>', "directory written by 'loglog backup', or archive URL")
    .option(
      '--data <directory>',
      'new data directory; must be empty, except with --log (default: LOGLOG_DATA or loglog-data)',
      parsePath,
    )
    .option('--id <id>', 'node id (default: LOGLOG_ID, that of the backup, or n1)')
    .option(
      '--cluster-name <name>',
      'name of the new cluster (default: LOGLOG_CLUSTER_NAME, that of the backup, or loglog)',
    )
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
        'loglog restore ./backup',
        'loglog restore /backup/orders --data data --id n1 --cluster-name orders-2',
        'loglog restore s3://bucket/orders --data data --id n1 --cluster-name orders-2',
      ),
    )
    .action(restore);
}

async function restore(source: string, options: RestoreCommandOptions): Promise<void> {
  const { log, all, json } = options;
  const namesNode = ![options.data, options.id, options.clusterName].includes(undefined);
  await checkArguments(source, options, namesNode);
  const origin = isUrl(source) || namesNode ? undefined : await backupOrigin(systemDisk, source);
  const request = requestOf(source, options, origin);
  const owner = await prepareDestination(source, request.data);
  const beforeOpening = (): Promise<void> => handOver(request.data, owner);
  // These load the state machines, which --help does not need.
  const { restoreDirectory } = await import('../../embed/restored.js');
  const { reportContents, reportLog, reportNode } = await import('./restore/report.js');
  const adoptsManually = namesNode && (all ?? log !== undefined);
  const failures = new LogFailures();
  const observer: RestoreObserver = {
    track: (work) => withProgress('restoring', work),
    onWarning: warn,
    onFailure: (failure) => failures.add(failure.log, failure.error),
    ...(adoptsManually && { onRestored: (stored, result) => reportLog(options, stored, result) }),
  };
  if (log !== undefined) {
    await restoreNamedLog(sourceEnvironment, request, log, observer);
    await beforeOpening();
    if (!json) await printLines(adoptionAdvice(log));
    if (isShardName(log)) warnOfStreamOffsets();
    return;
  }
  const namedLogs = namesNode && !all ? await namedLogsFor(request) : 'all';
  const adopts = !adoptsManually && namedLogs !== 'none';
  const outcome = await restoreDirectory(
    sourceEnvironment,
    { ...request, namedLogs, adopts, requiresStores: !namesNode, beforeOpening },
    observer,
  );
  const repeat = 'see the warnings above, and repeat the command';
  if (adopts)
    failures.check(
      'restore',
      `${repeat}; to start without those logs, repeat it with --all, --data, --id and --cluster-name, which reports them again but lets the node start`,
    );
  const { restored, contents, omitted, isDefaultOnly } = outcome;
  if (isDefaultOnly) warnOfOmitted(omitted, 'were not restored');
  if (contents && !namesNode)
    await reportContents(options, request, restored, contents, origin?.lastTimeMs);
  else await reportNode(options, request, outcome);
  // Unless the stores were rebuilt, it is unknown whether there are streams.
  if (contents?.application?.streams !== 0) warnOfStreamOffsets();
  failures.check('restore', `${repeat} before starting the node`);
}

async function checkArguments(
  source: string,
  options: RestoreCommandOptions,
  namesNode: boolean,
): Promise<void> {
  if (!namesNode && options.log !== undefined)
    throw invalid('--log requires --data, --id and --cluster-name');
  for (const flag of ['until', 'from', 'lineage'] as const) {
    if (options[flag] !== undefined && !isUrl(source))
      throw invalid(`--${flag} requires an archive URL (s3:// or file://)`);
  }
  if ((options.all ?? !namesNode) && (options.from ?? options.until?.point.offset) !== undefined) {
    throw invalid(
      'an offset belongs to one log; to restore all logs, omit --from and give --until as a time; for the default log alone, give --data, --id and --cluster-name without --all',
    );
  }
  if (isUrl(source)) return;
  await checkBackupPath(source, options.log);
  if (!namesNode && (await isNamedLog(source)))
    throw invalid(`${source} is one log of a backup; give the top directory of that backup`);
}

/** The names default as for `open`, which takes those that it is not given from the directory. */
function requestOf(
  source: string,
  options: RestoreCommandOptions,
  origin: BackupOrigin | undefined,
): RestoreRequest {
  const { LOGLOG_DATA, LOGLOG_ID, LOGLOG_CLUSTER_NAME } = process.env;
  const {
    data = parsePath(LOGLOG_DATA ?? 'loglog-data'),
    id = LOGLOG_ID?.trim() ?? origin?.nodeId ?? 'n1',
    clusterName = LOGLOG_CLUSTER_NAME?.trim() ?? origin?.clusterName ?? 'loglog',
    lineage,
    from,
    until,
  } = options;
  checkName('id (--id)', id);
  checkName('clusterName (--cluster-name)', clusterName);
  return {
    source,
    data,
    id,
    clusterName,
    ...(lineage !== undefined && { lineage }),
    ...(from !== undefined && { from }),
    ...(until && { until: until.point, untilText: until.text }),
  };
}

/** An offset selects the default log alone. So does a directory `logs` that the operator has kept, whose replicas are newer than the source. */
async function namedLogsFor({
  data,
  from,
  until,
}: RestoreRequest): Promise<'none' | 'unless-remote'> {
  if ((from ?? until?.offset) !== undefined) return 'none';
  const isResumed =
    ((await loadMarker(data)) ?? (await loadProgress(systemDisk, data))) !== undefined;
  return existsSync(join(data, 'logs')) && !isResumed ? 'none' : 'unless-remote';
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
