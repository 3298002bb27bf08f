/** `loglog restore`: bootstraps a new cluster from a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { isUrl } from '../../common/parse/archive-url.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { removeMarker } from '../../embed/restore-marker.js';
import { LogLogError } from '../../proto/errors.js';
import type {
  RestoreObserver,
  RestorePoint,
  RestoreRequest,
  RestoreResult,
} from '../../server/index.js';
import {
  backupOrigin,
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
import { printLines, printResult, warn, withProgress } from '../shared/output.js';
import { keepPrivate } from '../shared/private-copy.js';
import { sourceEnvironment, warnIfUnfinished } from '../shared/stored-logs.js';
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
      'Restore everything in a backup or an archive into an empty data directory, ready for the application to start. ' +
        'The source is not modified. With all of --data, --id and --cluster-name, it only writes the logs that you select, ' +
        'and you adopt and finalize them. With --log, add one named log to the data directory of a stopped node instead.',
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
    .action(async (source: string, given: Partial<RestoreCommandOptions>) => {
      const isWhole = [given.data, given.id, given.clusterName].includes(undefined);
      if (isWhole && given.log !== undefined)
        throw new LogLogError('CONFIG_INVALID', '--log requires --data, --id and --cluster-name');
      checkFlags(source, isWhole ? { ...given, all: true } : given);
      if (!isUrl(source)) await access(source);
      await warnIfUnfinished(source, given.log);
      if (isWhole) await restoreWhole(source, given);
      else await restoreSelected(source, given as RestoreCommandOptions);
    });
}

function checkFlags(source: string, options: Partial<RestoreCommandOptions>): void {
  for (const flag of ['until', 'from', 'lineage'] as const) {
    if (options[flag] === undefined || isUrl(source)) continue;
    throw new LogLogError('CONFIG_INVALID', `--${flag} requires an archive URL (s3:// or file://)`);
  }
  if (options.all && (options.from ?? options.until?.point.offset) !== undefined) {
    const reason =
      'an offset belongs to one log; to restore all logs, omit --from and give --until as a time; for the default log alone, give --data, --id and --cluster-name without --all';
    throw new LogLogError('CONFIG_INVALID', reason);
  }
}

function requestOf(source: string, options: RestoreCommandOptions): RestoreRequest {
  const { log: _log, all: _all, json: _json, until, ...target } = options;
  return { ...target, source, ...(until && { until: until.point, untilText: until.text }) };
}

function observerOf(failures: LogFailures): RestoreObserver {
  return {
    track: (work) => withProgress('restoring', work),
    onWarning: warn,
    onFailure: ({ log, error }) => failures.add(log, error),
  };
}

/** The names default as for `open`, which takes those that it is not given from the directory. */
async function restoreWhole(source: string, given: Partial<RestoreCommandOptions>): Promise<void> {
  const origin = isUrl(source) ? undefined : await backupOrigin(systemDisk, source);
  const { LOGLOG_DATA, LOGLOG_ID, LOGLOG_CLUSTER_NAME } = process.env;
  const {
    data = parsePath(LOGLOG_DATA ?? 'loglog-data'),
    id = LOGLOG_ID?.trim() ?? origin?.nodeId ?? 'n1',
    clusterName = LOGLOG_CLUSTER_NAME?.trim() ?? origin?.clusterName ?? 'loglog',
  } = given;
  if (!isUrl(source) && (await isNamedLog(source)))
    throw new LogLogError(
      'CONFIG_INVALID',
      `${source} is one log of a backup; give the top directory of that backup`,
    );
  if (origin?.clusterName !== undefined) await keepPrivate(source, data);
  const request = requestOf(source, { ...given, data, id, clusterName });
  const writeLogs = async (): Promise<RestoreResult> => {
    const failures = new LogFailures();
    const outcome = await restoreAll(sourceEnvironment, request, observerOf(failures));
    const remedy =
      'see the warnings above, and repeat the command; to start without those logs, repeat it with --all, --data, --id and --cluster-name';
    failures.check('restore', remedy);
    return outcome.restored;
  };
  const { restoreDirectory, countedMax } = await import('../../embed/restored.js');
  const signature = JSON.stringify([
    isUrl(source) ? source : resolve(source),
    id,
    clusterName,
    given.until?.text,
    given.lineage,
  ]);
  const { result: restored, contents } = await restoreDirectory(
    { directory: data, id, clusterName },
    signature,
    writeLogs,
  );
  const timeMs = 'lastTimeMs' in restored ? restored.lastTimeMs : origin?.lastTimeMs;
  const time = timeMs === undefined ? undefined : new Date(timeMs).toISOString();
  const counts = Object.entries({ ...contents.application, 'named logs': contents.logs }).map(
    ([kind, count]) => `${kind}: ${count === countedMax ? 'at least ' : ''}${count}`,
  );
  await printResult(
    given,
    {
      ...restored,
      directory: data,
      id,
      clusterName,
      time,
      logs: contents.logs,
      ...contents.application,
    },
    `restored ${data} as node ${id} of cluster ${clusterName}, as of ${time ?? 'the last backup'}`,
    counts.join(', '),
    ...archiveLines(source, restored).slice(1),
    'later changes are undone: deleted keys and sessions are back, and jobs that have finished since run again',
  );
}

async function isNamedLog(source: string): Promise<boolean> {
  const parent = dirname(resolve(source));
  if (basename(parent) !== 'logs') return false;
  const origin = await backupOrigin(systemDisk, dirname(parent)).catch(() => undefined);
  return origin?.clusterName !== undefined;
}

async function restoreSelected(source: string, options: RestoreCommandOptions): Promise<void> {
  const { log, all, json, ...target } = options;
  const request = requestOf(source, options);
  const failures = new LogFailures();
  const observer: RestoreObserver = {
    ...observerOf(failures),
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
  // This form leaves the rest to the operator, also after the other has failed.
  await removeMarker(target.data);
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
