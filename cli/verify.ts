/** `loglog verify`: checks the data directory of a stopped node, a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../common/parse/archive-url.js';
import { printable } from '../common/printable.js';
import { systemClock } from '../common/system.js';
import type { VerifyReport } from '../index.js';
import { verifyDirectory } from '../index.js';
import { LogLogError } from '../proto/errors.js';
import { checkMigrated, systemDisk, verifyArchive, withStore } from '../server/index.js';
import type { JsonOption } from './command-options.js';
import {
  examples,
  jsonOption,
  parseOffset,
  timeoutOption,
  withinDeadline,
} from './command-options.js';
import { printLines, withProgress } from './output.js';

interface VerifyCommandOptions extends JsonOption {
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
    .addOption(jsonOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText(
      'after',
      examples('loglog verify loglog-data/n1', 'loglog verify s3://bucket/orders'),
    )
    .action(async (source: string, { lineage, timeout, json }: VerifyCommandOptions) => {
      const reports = await withinDeadline(timeout, (signal) =>
        verifySource(source, lineage, signal),
      );
      await printLines(
        ...reports.flatMap((report) =>
          json ? JSON.stringify(report) : reportLines(source, report),
        ),
      );
      const count = reports.flatMap(({ problems }) => problems).length;
      if (count > 0) {
        const problems = count === 1 ? '1 problem' : `${count} problems`;
        throw new LogLogError('DATA_CORRUPT', `${problems} found in ${source}`);
      }
    });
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
