/** `loglog verify`: checks the data directory of a stopped node, a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../common/parse/archive-url.js';
import { printable } from '../common/printable.js';
import { systemClock } from '../common/system.js';
import type { VerifyReport } from '../index.js';
import { verifyDirectory } from '../index.js';
import { LogLogError } from '../proto/errors.js';
import type { StoredLog } from '../server/index.js';
import {
  checkMigrated,
  selectLog,
  systemDisk,
  verifyArchive,
  whileLocked,
  withStore,
} from '../server/index.js';
import type { JsonOption } from './command-options.js';
import {
  examples,
  jsonOption,
  logOption,
  parseOffset,
  timeoutOption,
  withinDeadline,
} from './command-options.js';
import type { LogSelection } from './log-selection.js';
import { allOption, LogFailures, warnOfOmitted } from './log-selection.js';
import { printLines, withProgress } from './output.js';
import { logsIn } from './stored-logs.js';

interface VerifyCommandOptions extends JsonOption, LogSelection {
  readonly lineage?: number;
  readonly timeout?: number;
}

export function verifyCommand(): Command {
  return new Command('verify')
    .summary('check a data directory, a backup or an archive')
    .description(
      'Verify all segments and checksums in a backup, an archive or the data directory of a ' +
        'stopped node. The data is not modified.',
    )
    .argument('<source>', 'data directory, backup, or archive URL')
    .option('--lineage <number>', 'verify only this lineage of an archive', parseOffset)
    .addOption(logOption())
    .addOption(allOption().conflicts('lineage'))
    .addOption(jsonOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText(
      'after',
      examples('loglog verify loglog-data/n1', 'loglog verify s3://bucket/orders'),
    )
    .action((source: string, options: VerifyCommandOptions) =>
      withinDeadline(options.timeout, (signal) => verifySelected(source, options, signal)),
    );
}

async function verifySelected(
  source: string,
  options: VerifyCommandOptions,
  signal: AbortSignal,
): Promise<void> {
  const { log, all, lineage, json } = options;
  const verify = async (location: string, name?: string): Promise<void> => {
    const reports = await verifySource(location, lineage, signal);
    const title = name === undefined ? location : `${location} (log ${name})`;
    await printLines(
      ...reports.flatMap((report) =>
        json ? JSON.stringify({ log: name, ...report }) : reportLines(title, report),
      ),
    );
    const count = reports.flatMap(({ problems }) => problems).length;
    if (count > 0) {
      const problems = count === 1 ? '1 problem' : `${count} problems`;
      throw new LogLogError('DATA_CORRUPT', `${problems} found in ${location}`);
    }
  };
  const verifyNamed = ({ name, location }: StoredLog): Promise<void> =>
    isUrl(source)
      ? verify(location, name)
      : whileLocked(systemDisk, source, () => verify(location, name));
  if (log === undefined && !all) await verify(source);
  const logs = await logsIn(source, signal);
  if (log !== undefined) return verifyNamed(selectLog(logs, log, source));
  if (!all) {
    return warnOfOmitted(
      logs.map(({ name }) => name),
      'were not verified',
    );
  }
  const failures = new LogFailures();
  await failures.attempt(undefined, () => verify(source));
  for (const each of logs) await failures.attempt(each.name, () => verifyNamed(each));
  failures.check('verify');
}

async function verifySource(
  source: string,
  lineage: number | undefined,
  signal: AbortSignal,
): Promise<VerifyReport[]> {
  if (isUrl(source)) {
    return withStore(source, (store) =>
      withProgress('verifying', (onProgress) =>
        verifyArchive({ store, clock: systemClock, signal }, lineage, onProgress),
      ),
    );
  }
  if (lineage !== undefined) {
    throw new LogLogError('CONFIG_INVALID', '--lineage requires an archive URL (s3:// or file://)');
  }
  await access(source);
  return [await verifyWithProgress(source, signal)];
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
    ...(report.ok ? ['no problems found'] : []),
  ];
}

export function problemLines({ problems }: VerifyReport): string[] {
  return problems.map(
    ({ file, offset, reason }) => `problem: ${file} at offset ${offset}: ${reason}`,
  );
}
