/** `loglog verify`: checks the data directory of a stopped node. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import type { VerifyReport } from '../index.js';
import { verifyDirectory } from '../index.js';
import { LogLogError } from '../proto/errors.js';
import { checkMigrated, systemDisk } from '../server/index.js';
import type { JsonOption } from './command-options.js';
import { examples, jsonOption, timeoutOption, withinDeadline } from './command-options.js';
import type { Progress } from './output.js';
import { printLines, startProgress } from './output.js';

interface VerifyCommandOptions extends JsonOption {
  readonly timeout?: number;
}

export function verifyCommand(): Command {
  return new Command('verify')
    .summary('check the data directory of a stopped node')
    .description(
      'Verify all segments and checksums in a backup or in the data directory of a stopped ' +
        'node. The data is not modified.',
    )
    .argument('<directory>', 'data directory or backup')
    .addOption(jsonOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText('after', examples('loglog verify loglog-data/n1'))
    .action(async (directory: string, options: VerifyCommandOptions) => {
      await access(directory);
      const report = await withinDeadline(options.timeout, (signal) =>
        verifyWithProgress(directory, signal),
      );
      const lines = options.json ? [JSON.stringify(report)] : reportLines(directory, report);
      await printLines(...lines);
      if (!report.ok) {
        const count = report.problems.length;
        const problems = count === 1 ? '1 problem' : `${count} problems`;
        throw new LogLogError('DATA_CORRUPT', `${problems} found in ${directory}`);
      }
    });
}

export async function verifyWithProgress(
  directory: string,
  signal: AbortSignal,
): Promise<VerifyReport> {
  await checkMigrated(systemDisk, directory);
  let progress: Progress | undefined;
  try {
    return await verifyDirectory(
      directory,
      (doneBytes, totalBytes) => {
        progress ??= startProgress('verifying', totalBytes);
        progress.update(doneBytes);
      },
      signal,
    );
  } finally {
    progress?.stop();
  }
}

function reportLines(directory: string, report: VerifyReport): string[] {
  const { nodeId, clusterId, segments, bytes, batches, entries, endOffset, chain } = report;
  return [
    `${directory}: node ${nodeId ?? (clusterId === null ? 'unknown' : 'none (a backup)')}, cluster ${clusterId ?? 'unknown'}`,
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
