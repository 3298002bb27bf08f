/** `loglog survey`: which of several stopped nodes has the longest log. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import type { VerifyReport } from '../../index.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import { selectLog, systemDisk, whileLocked } from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import {
  examples,
  jsonOption,
  logOption,
  timeoutOption,
  withinDeadline,
} from '../shared/command-options.js';
import { formatTable, printLines, warn } from '../shared/output.js';
import { logsIn } from '../shared/stored-logs.js';
import { problemLines, verifyWithProgress } from './verify.js';

interface SurveyCommandOptions extends JsonOption {
  readonly log?: string;
  readonly timeout?: number;
}

interface Surveyed extends VerifyReport {
  readonly directory: string;
}

export function surveyCommand(): Command {
  return new Command('survey')
    .summary('compare the data directories of stopped nodes')
    .description(
      'Verify the data directories of stopped nodes and report the most up-to-date log as ' +
        "'furthest'. After a loss of quorum, run 'loglog recover' on that node. The data is not " +
        'modified.',
    )
    .argument('<directories...>', 'data directories to compare')
    .addOption(logOption())
    .addOption(jsonOption())
    .addOption(timeoutOption('the whole command'))
    .addHelpText('after', examples('loglog survey /var/lib/loglog /mnt/n2/loglog'))
    .action(async (directories: readonly string[], options: SurveyCommandOptions) => {
      for (const directory of directories) await access(directory);
      const [surveyed, machines] = await withinDeadline(options.timeout, async (signal) => {
        const found: Surveyed[] = [];
        for (const directory of directories) {
          found.push({ directory, ...(await verifyLog(directory, options.log, signal)) });
        }
        return [
          found,
          options.log === undefined ? await surveyMachineLogs(directories, signal) : [],
        ] as const;
      });
      const furthest = furthestOfBoth(surveyed, machines);
      await printLines(
        ...(options.json
          ? surveyed.map((each) => JSON.stringify({ ...each, furthest: furthest.includes(each) }))
          : surveyLines(surveyed, furthest)),
      );
    });
}

async function surveyMachineLogs(
  directories: readonly string[],
  signal: AbortSignal,
): Promise<Surveyed[]> {
  const found: Surveyed[] = [];
  for (const directory of directories) {
    const copies = (await logsIn(directory)).filter(({ name }) => name === machineLogName);
    const { key } = copies.find(({ isRegistered }) => isRegistered) ?? {};
    if (key !== undefined) found.push({ directory, ...(await verifyLog(directory, key, signal)) });
  }
  return found;
}

/** A recovery keeps both the default log and the reserved log of one node. A default log without entries has nothing to lose. */
function furthestOfBoth(defaults: readonly Surveyed[], machines: readonly Surveyed[]): Surveyed[] {
  const furthest = furthestOf(defaults);
  const best = furthestOf(machines).map(({ directory }) => directory);
  const isBest = ({ directory }: Surveyed): boolean => best.includes(directory);
  if (furthest.some(isBest)) return furthest.filter(isBest);
  if (machines.length === 0) return furthest;
  const intact = defaults.filter((log) => log.ok && isBest(log));
  if (intact.length > 0 && furthest.every(({ entries }) => entries === 0))
    return furthestOf(intact);
  const verdict = best.length === 0 ? 'intact nowhere' : `furthest in ${best.join(' and ')}`;
  warn(
    `log ${machineLogName}, which has the streams, keys, jobs and state machines, is ${verdict}; compare with --log ${machineLogName}, ` +
      'and recover the node whose data matters more',
  );
  return furthest;
}

async function verifyLog(
  data: string,
  log: string | undefined,
  signal: AbortSignal,
): Promise<VerifyReport> {
  if (log === undefined) return verifyWithProgress(data, signal);
  const { location } = selectLog(await logsIn(data), log, data);
  return whileLocked(systemDisk, data, () => verifyWithProgress(location, signal));
}

/**
 * Returns the most up-to-date intact log, compared as in an election: one that ends in a later term has
 * everything that was committed before, however short it is. Throws WRONG_CLUSTER if they cannot be compared.
 */
export function furthestOf<Log extends VerifyReport>(logs: readonly Log[]): Log[] {
  const [first, ...others] = logs.filter(({ clusterId }) => clusterId !== null);
  const stranger = others.find(
    ({ clusterId, lineage }) => clusterId !== first?.clusterId || lineage !== first.lineage,
  );
  if (stranger !== undefined) {
    throw new LogLogError(
      'WRONG_CLUSTER',
      `node ${stranger.nodeId} belongs to a different cluster than node ${first?.nodeId}, or one of them ` +
        'has been recovered; survey them separately',
    );
  }
  // A log that was trimmed past a snapshot is still the most complete one. A partial copy is not.
  const intact = logs.filter(
    ({ ok, isPartial, missingMachines, problems }) =>
      ok || (!isPartial && problems.length === missingMachines.length),
  );
  const lastTerm = Math.max(...intact.map((log) => log.lastTerm));
  const inTerm = intact.filter((log) => log.lastTerm === lastTerm);
  const endOffset = Math.max(...inTerm.map((log) => log.endOffset));
  return inTerm.filter((log) => log.endOffset === endOffset);
}

function surveyLines(surveyed: readonly Surveyed[], furthest: readonly Surveyed[]): string[] {
  const table = formatTable([
    ['directory', 'node', 'cluster', 'last term', 'end', 'committed'],
    ...surveyed.map((log) => [
      log.directory,
      log.nodeId ?? 'unknown',
      log.clusterName ?? 'unknown',
      String(log.lastTerm),
      String(log.endOffset),
      String(log.committedOffset),
    ]),
  ]);
  const problems = surveyed.flatMap((log) =>
    problemLines(log).map((line) => `${log.directory}: ${line}`),
  );
  const named = furthest.map(({ directory }) => directory).join(' and ');
  const verdict = furthest.length === 0 ? 'no log is intact' : `furthest: ${named}`;
  return [...table, ...problems, ...(surveyed.length > 1 ? [verdict] : [])];
}
