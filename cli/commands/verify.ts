/** `loglog verify`: checks the data directory of a stopped node, a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../../common/parse/archive-url.js';
import { printable } from '../../common/printable.js';
import type { VerifyReport } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import type { VerifiedLog, VerifyOptions } from '../../server/index.js';
import {
  checkMigrated,
  systemDisk,
  verifyAll,
  verifyDefaultLog,
  verifyDirectory,
  verifyNamedLog,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import {
  examples,
  jsonOption,
  parseOffset,
  timeoutOption,
  withinDeadline,
} from '../shared/command-options.js';
import type { LogSelection } from '../shared/log-selection.js';
import {
  allOption,
  defaultLog,
  namedLogOf,
  selectionOption,
  subjectOf,
} from '../shared/log-selection.js';
import { describeError, printLines, warn } from '../shared/output.js';
import { withProgress } from '../shared/progress.js';
import { sourceEnvironment, warnIfUnfinished } from '../shared/stored-logs.js';

interface VerifyCommandOptions extends JsonOption, LogSelection {
  readonly lineage?: number;
  readonly timeout?: number;
}

export function verifyCommand(): Command {
  return new Command('verify')
    .summary('check a data directory, a backup or an archive')
    .description(
      'Verify the segments and checksums of every log in a backup, an archive or the data directory ' +
        'of a stopped node. The data is not modified.',
    )
    .argument('<source>', 'data directory, backup, or archive URL')
    .option('--lineage <number>', 'verify only this lineage of an archive', parseOffset)
    .addOption(selectionOption())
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
  { log, lineage, json }: VerifyCommandOptions,
  signal: AbortSignal,
): Promise<void> {
  if (!isUrl(source)) {
    if (lineage !== undefined)
      throw new LogLogError(
        'CONFIG_INVALID',
        '--lineage requires an archive URL (s3:// or file://)',
      );
    await access(source);
    await warnIfUnfinished(source, namedLogOf({ log }));
  }
  const environment = { ...sourceEnvironment, signal };
  const options: VerifyOptions = { lineage, track: (work) => withProgress('verifying', work) };
  const results =
    log === undefined
      ? verifyAll(environment, source, options)
      : log === defaultLog
        ? [await verifyDefaultLog(environment, source, options)]
        : [await verifyNamedLog(environment, source, log, options)];
  const failed: VerifiedLog[] = [];
  for await (const verified of results) {
    await printLines(...(json ? jsonLines(verified) : textLines(verified)));
    if (verified.error !== undefined) failed.push(verified);
    if (verified.warning !== undefined) warn(verified.warning);
    if (verified.unchecked.length > 0)
      warn(`logs on other nodes were not verified: ${verified.unchecked.join(', ')}`);
  }
  checkIntact(failed);
}

/** Throws with the code of the first failure. The problems of the others are on standard output. */
function checkIntact(failed: readonly VerifiedLog[]): void {
  const [first] = failed;
  if (first?.error === undefined) return;
  const { log, error: cause } = first;
  if ((failed.length === 1 && log === undefined) || !(cause instanceof LogLogError)) throw cause;
  const subjects = [...new Set(failed.map((each) => subjectOf(each.log)))].join(', ');
  const message = `could not verify ${subjects}: ${cause.message}; to verify only one log, add --log NAME or --log ${defaultLog}`;
  throw new LogLogError(cause.code, message, { cause });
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

function textLines({ log, location, reports, error }: VerifiedLog): string[] {
  const title = log === undefined ? location : `${location} (log ${log})`;
  const lines = reports.flatMap((report) => [
    ...reportLines(title, report),
    ...(report.ok ? ['no problems found'] : []),
  ]);
  if (error === undefined || reports.some(({ ok }) => !ok)) return lines;
  return [...lines, printable(`problem: ${title}: ${describeError(error).message}`)];
}

export async function verifyWithProgress(
  directory: string,
  signal: AbortSignal,
): Promise<VerifyReport> {
  await checkMigrated(systemDisk, directory);
  return withProgress('verifying', (onProgress) =>
    verifyDirectory(systemDisk, directory, onProgress, signal),
  );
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
