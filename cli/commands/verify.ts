/** `loglog verify`: checks the data directory of a stopped node, a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../../common/parse/archive-url.js';
import { printable } from '../../common/printable.js';
import type { VerifyReport } from '../../index.js';
import { verifyDirectory } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { VerifiedLog, VerifyOptions } from '../../server/index.js';
import {
  checkMigrated,
  systemDisk,
  verifyAll,
  verifyByDefault,
  verifyNamedLog,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import {
  examples,
  jsonOption,
  logOption,
  parseOffset,
  timeoutOption,
  withinDeadline,
} from '../shared/command-options.js';
import type { LogSelection } from '../shared/log-selection.js';
import { allOption, LogFailures, warnOfOmitted } from '../shared/log-selection.js';
import { describeError, printLines, warn, withProgress } from '../shared/output.js';
import { sourceEnvironment, warnIfUnfinished } from '../shared/stored-logs.js';

interface VerifyCommandOptions extends JsonOption, LogSelection {
  readonly lineage?: number;
  readonly timeout?: number;
}

export function verifyCommand(): Command {
  return new Command('verify')
    .summary('check a data directory, a backup or an archive')
    .description(
      'Verify all segments and checksums in a backup, an archive or the data directory of a ' +
        'stopped node. Except in a backup, named logs are checked only with --all or --log. ' +
        'The data is not modified.',
    )
    .argument('<source>', 'data directory, backup, or archive URL')
    .option('--lineage <number>', 'verify only this lineage of an archive', parseOffset)
    .addOption(logOption())
    .addOption(allOption())
    .addOption(jsonOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText('after', examples('loglog verify loglog-data', 'loglog verify s3://bucket/orders'))
    .action((source: string, options: VerifyCommandOptions) =>
      withinDeadline(options.timeout, (signal) => verifySelected(source, options, signal)),
    );
}

async function verifySelected(
  source: string,
  { log, all, lineage, json }: VerifyCommandOptions,
  signal: AbortSignal,
): Promise<void> {
  if (!isUrl(source)) {
    if (lineage !== undefined)
      throw new LogLogError(
        'CONFIG_INVALID',
        '--lineage requires an archive URL (s3:// or file://)',
      );
    await access(source);
    await warnIfUnfinished(source, log);
  }
  const environment = { ...sourceEnvironment, signal };
  const options: VerifyOptions = { lineage, track: (work) => withProgress('verifying', work) };
  if (all) {
    const failures = new LogFailures();
    for await (const verified of verifyAll(environment, source, options)) {
      await printLines(...(json ? jsonLines(verified) : textLines(verified)));
      if (verified.error !== undefined) failures.add(verified.log, verified.error);
      if (verified.unchecked.length > 0)
        warn(`named logs on other nodes were not verified: ${verified.unchecked.join(', ')}`);
    }
    return failures.check('verify');
  }
  const [first, ...named] =
    log === undefined
      ? await verifyByDefault(environment, source, options)
      : [await verifyNamedLog(environment, source, log, options)];
  const verified = withNamedLogs(first, named);
  await printLines(...(json ? jsonLines(verified) : textLines(verified)));
  warnOfOmitted(verified.unchecked, 'were not verified');
  if (verified.error !== undefined) throw verified.error;
}

/** Without --all, programs parse the output for a backup as one report, so that includes the results of its named logs. */
function withNamedLogs(root: VerifiedLog, named: readonly VerifiedLog[]): VerifiedLog {
  if (named.length === 0) return root;
  const problems = named.flatMap(problemsInBackup);
  const notes = named.flatMap(({ log, reports }) =>
    reports.flatMap((report) =>
      [`${report.entries} entries, end ${report.endOffset}`, ...report.notes].map(
        (note) => `log ${log}: ${note}`,
      ),
    ),
  );
  const reports = root.reports.map((report) => ({
    ...report,
    ok: report.ok && problems.length === 0,
    problems: [...report.problems, ...problems],
    notes: [...report.notes, ...notes],
  }));
  return {
    ...root,
    reports,
    error: [root, ...named].find(({ error }) => error !== undefined)?.error,
  };
}

function problemsInBackup({ log, reports, error }: VerifiedLog): VerifyReport['problems'] {
  const directory = `logs/${log}`;
  const problems = reports.flatMap((report) => report.problems);
  if (error !== undefined && problems.length === 0)
    return [{ file: directory, offset: 0, reason: describeError(error).message }];
  return problems.map((problem) => ({ ...problem, file: `${directory}/${problem.file}` }));
}

/** A log that is missing or could not be read also gets a line, so that not every line is `ok`. */
function jsonLines({ log, location, reports, unchecked, error }: VerifiedLog): string[] {
  const lines: object[] = reports.map((report) => ({
    log,
    ...report,
    ...(unchecked.length > 0 && { uncheckedLogs: unchecked }),
  }));
  if (error !== undefined && reports.every(({ ok }) => ok)) {
    const problem = { file: location, offset: 0, reason: describeError(error).message };
    lines.push({ log, ok: false, problems: [problem], notes: [] });
  }
  return lines.map((line) => JSON.stringify(line));
}

function textLines({ log, location, reports, unchecked, error }: VerifiedLog): string[] {
  const title = log === undefined ? location : `${location} (log ${log})`;
  const verdict =
    unchecked.length === 0
      ? 'no problems found'
      : `no problems found in the default log; named logs were not checked: ${unchecked.join(', ')}`;
  const lines = reports.flatMap((report) => [
    ...reportLines(title, report),
    ...(report.ok ? [verdict] : []),
  ]);
  if (error === undefined || reports.some(({ ok }) => !ok)) return lines;
  return [...lines, printable(`problem: ${title}: ${describeError(error).message}`)];
}

export async function verifyWithProgress(
  directory: string,
  signal: AbortSignal,
): Promise<VerifyReport> {
  await checkMigrated(systemDisk, directory);
  return withProgress('verifying', (onProgress) => verifyDirectory(directory, onProgress, signal));
}

function reportLines(source: string, report: VerifyReport): string[] {
  const { nodeId, clusterId, segments, bytes, batches, entries, endOffset, chain } = report;
  const owner = isUrl(source)
    ? `lineage ${report.lineage} of ${printable(report.clusterName ?? 'unknown')}`
    : `node ${nodeId ?? (clusterId === null ? 'unknown' : 'none (a backup)')}`;
  return [
    `${source}: ${owner}, cluster ${clusterId ?? 'unknown'}`,
    `${segments} segments, ${bytes} bytes, ${batches} batches, ${entries} entries`,
    `end ${endOffset}, chain ${chain}`,
    ...report.notes.map((note) => `note: ${note}`),
    ...problemLines(report),
  ];
}

export function problemLines({ problems }: VerifyReport): string[] {
  return problems.map(
    ({ file, offset, reason }) => `problem: ${file} at offset ${offset}: ${reason}`,
  );
}
