/** `loglog restore`: bootstraps a new cluster from a backup or an archive. */
import { Command } from 'commander';
import { isUrl } from '../../common/parse/archive-url.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { parsePath } from '../../common/paths.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import type {
  BackupOrigin,
  RestoreObserver,
  RestorePoint,
  RestoreRequest,
} from '../../server/index.js';
import { backupOrigin, checkName, restoreNamedLog, systemDisk } from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, invalid, jsonOption, parseOffset } from '../shared/command-options.js';
import { handOver } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import {
  adoptionAdvice,
  allOption,
  defaultLog,
  LogFailures,
  namedLogOf,
  selectionOption,
} from '../shared/log-selection.js';
import { printLines, warn } from '../shared/output.js';
import { withProgress } from '../shared/progress.js';
import { logsIn, sourceEnvironment } from '../shared/stored-logs.js';
import { collectOften } from '../shared/v8.js';
import { checkBackupPath, isNamedLog, prepareDestination } from './restore/paths.js';

interface RestoreCommandOptions extends JsonOption, LogSelection {
  readonly data?: string;
  readonly id?: string;
  readonly clusterName?: string;
  readonly acceptPartial?: true;
  readonly lineage?: number;
  readonly from?: number;
  readonly until?: { readonly point: RestorePoint | 'cut' | 'end'; readonly text: string };
}

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup or an archive as a new cluster')
    .description(
      'Restore everything in a backup or an archive into an empty data directory, ready for the application to start. ' +
        `The source is not modified. With --log ${defaultLog}, restore only the default log, and keep the other logs in the directory. ` +
        `With --log NAME, add one log to the data directory of a stopped node; ${machineLogName} has the streams, keys, jobs and state machines.`,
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
      '--until <point>',
      "restore an archive up to an offset, an ISO 8601 time or an age such as 10m; or any source up to its newest cut with 'cut', or each log as far as it goes with 'end'",
      (text) => ({
        point: text === 'cut' || text === 'end' ? text : parseRestorePoint(text),
        text,
      }),
    )
    .option(
      '--from <offset>',
      'give up the archived log before this offset, to skip damage',
      parseOffset,
    )
    .option('--lineage <number>', 'lineage to restore, if the archive has several', parseOffset)
    .option('--accept-partial', 'do without the logs and stores that cannot be restored')
    .addOption(selectionOption())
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
  collectOften();
  const { json, acceptPartial } = options;
  const log = namedLogOf(options);
  await checkArguments(source, options);
  const origin =
    isUrl(source) || log !== undefined ? undefined : await backupOrigin(systemDisk, source);
  const request = requestOf(source, options, origin);
  const owner = await prepareDestination(source, request.data);
  const beforeOpening = (): Promise<void> => handOver(request.data, owner);
  // These load the state machines, which --help does not need.
  const { restoreDirectory, restoreRoutes } = await import('../../embed/restored.js');
  const { reportDirectory, reportLog } = await import('./restore/report.js');
  const failures = new LogFailures();
  const observer: RestoreObserver = {
    track: (work) => withProgress('restoring', work),
    onWarning: warn,
    onFailure: (failure) => failures.add(failure.log, failure.error),
  };
  if (log !== undefined) {
    await (await import('../../embed/directory/stopped.js')).checkCurrent(request.data);
    const result = await restoreNamedLog(sourceEnvironment, request, log, observer);
    await reportLog(options, request, { name: log, location: result.location }, result.restored);
    if (result.isRegistered) await restoreRoutes(request, warn);
    await beforeOpening();
    if (!json && !result.isRegistered) await printLines(adoptionAdvice(log));
    return;
  }
  const outcome = await restoreDirectory(
    sourceEnvironment,
    {
      ...request,
      keepsNamedLogs: options.log === defaultLog,
      untilText: options.until?.text,
      acceptPartial,
      beforeOpening,
    },
    observer,
  );
  if (!acceptPartial)
    failures.check(
      'restore',
      'see the warnings above, and repeat the command; to start without those logs, repeat it with --accept-partial',
    );
  await reportDirectory(options, request, outcome);
}

async function checkArguments(source: string, options: RestoreCommandOptions): Promise<void> {
  const { log, from, until } = options;
  const { data, id, clusterName } = options;
  if (namedLogOf(options) !== undefined && [data, id, clusterName].includes(undefined))
    throw invalid('--log NAME requires --data, --id and --cluster-name');
  if (until?.point === 'cut' && log !== undefined)
    throw invalid('a cut belongs to all logs; omit --until cut or --log');
  const point = typeof until?.point === 'object' ? until.point : undefined;
  for (const [flag, value] of Object.entries({ until: point, from, lineage: options.lineage })) {
    if (value !== undefined && !isUrl(source))
      throw invalid(`--${flag} requires an archive URL (s3:// or file://)`);
  }
  const hasOffset = (from ?? point?.offset) !== undefined;
  if (log === undefined && hasOffset && (await logsIn(source)).length > 0) {
    throw invalid(
      `an offset belongs to one log; to restore all logs, omit --from and give --until as a time; for the default log alone, add --log ${defaultLog}, and for streams, keys, jobs and state machines, --log ${machineLogName}`,
    );
  }
  if (isUrl(source)) return;
  await checkBackupPath(source, namedLogOf(options));
  if (log === undefined && (await isNamedLog(source)))
    throw invalid(
      `${source} is one log of a backup; give the top directory of that backup, or add --log ${defaultLog} to make it the default log of a separate cluster`,
    );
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
    ...(until &&
      (typeof until.point === 'string' ? { upTo: until.point } : { until: until.point })),
  };
}

/** A number is always an offset, never a Unix time or an age in seconds. */
export function parseRestorePoint(input: string): RestorePoint {
  const text = input.trim();
  if (/^[-+]?[\d.,_]*$/.test(text)) return { offset: parseOffset(text) };
  const timeMs = parseTimeOrAge(text, Date.now());
  if (timeMs !== undefined) return { timeMs };
  throw new LogLogError(
    'CONFIG_INVALID',
    `invalid --until '${text}': use an offset, an age (10m), an ISO 8601 time (2026-01-31T12:00Z), cut or end`,
  );
}
