/** `loglog recover`: rebuilds a cluster from one surviving node. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, systemRandom } from '../../common/system.js';
import { findShardStore } from './salvage/stored-state.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import type {
  RecoverableLog,
  Recovered,
  RecoveredReplica,
  RecoveryObserver,
  RecoveryRequest,
} from '../../server/index.js';
import {
  archiveEndIfAhead,
  describeMissing,
  recoverCluster,
  recoverNamedLog,
  withStore,
  systemDisk,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption, withinDeadline } from '../shared/command-options.js';
import { handOver, ownerOf } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import {
  adoptionAdvice,
  allOption,
  defaultLog,
  LogFailures,
  namedLogOf,
  selectionOption,
  subjectOf,
} from '../shared/log-selection.js';
import { describeError, printLines, warn } from '../shared/output.js';
import { parsePath } from '../../common/paths.js';

const archiveTimeoutMs = 30_000;

/** Covers the reserve of a log and the space that its segment allocates ahead. */
const advisedFreeMiB = 32;

const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };

interface RecoverCommandOptions extends JsonOption, LogSelection {
  readonly data: string;
  readonly id: string;
  readonly acceptLossOf: string;
  readonly acceptPartial?: boolean;
}

export function recoverCommand(): Command {
  return new Command('recover')
    .summary('rebuild the cluster from one surviving node')
    .description(
      'After a permanent loss of quorum, make a stopped node the only member of its cluster. ' +
        'Entries stored only on other nodes are lost, even if they were acknowledged, and those ' +
        "nodes can rejoin only with empty data directories. Use 'loglog survey' to choose the " +
        'node. Streams, keys, jobs, state machines and the named logs on the same nodes are recovered with the default log. If ' +
        'others depend on other nodes, the command lists them and exits with status 3.',
    )
    .requiredOption('--data <directory>', 'data directory of the surviving node', parsePath)
    .requiredOption('--id <id>', 'id of the surviving node')
    .requiredOption('--accept-loss-of <cluster>', 'cluster name, to confirm that data may be lost')
    .option(
      '--accept-partial',
      'recover a log that is behind its archive, or lacks state machines because it is empty or was still being copied',
    )
    .addOption(selectionOption())
    .addOption(
      allOption('recover every replica on this node, also of logs that other nodes could continue'),
    )
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples('loglog recover --data /var/lib/loglog --id n1 --accept-loss-of orders'),
    )
    .action(async (options: RecoverCommandOptions) => {
      const owner = await ownerOf(join(options.data, 'identity'));
      try {
        await recover(options);
      } catch (error) {
        throw withSpaceAdvice(error, options.data);
      } finally {
        await handOver(options.data, owner);
      }
    });
}

async function recover(options: RecoverCommandOptions): Promise<void> {
  const { data, id, acceptLossOf: clusterName, acceptPartial, log, all, json } = options;
  await access(data);
  const request: RecoveryRequest = {
    data,
    id,
    clusterName,
    acceptPartial,
    findStore: (logId) => findShardStore(data, logId),
    namedLogs: log === defaultLog ? 'none' : all ? 'all' : 'lost',
  };
  const failures = new LogFailures();
  const observer: RecoveryObserver = {
    onPlanned: (logs) => compareWithArchives(logs, options),
    onFailure: (failure) => failures.add(failure.log, failure.error),
    onWarning: warn,
  };
  const wanted = namedLogOf(options);
  if (wanted !== undefined) {
    const result = await recoverNamedLog(environment, request, wanted, observer);
    await report(result.recovered, options);
    if (!json && !result.isRegistered) await printLines(adoptionAdvice(result.recovered.log));
    return;
  }
  const { defaultLog: root, named, others } = await recoverCluster(environment, request, observer);
  for (const each of [root, ...named]) await report(each, options);
  if (!json && named.some((each) => each.log !== machineLogName))
    await printLines("after adding nodes, replicate the named logs with 'loglog logs rebalance'");
  const remaining = others.length === 0 ? undefined : remainingError(others);
  const remedy = 'see the warnings above, and repeat the command for each with --log NAME';
  failures.check('recover', remaining === undefined ? remedy : `${remedy}; ${remaining.message}`);
  if (remaining !== undefined) throw remaining;
}

function remainingError(names: readonly string[]): LogLogError {
  const message =
    `the default log is recovered, but these logs depend on other nodes and were left unchanged: ${names.join(', ')}; ` +
    "continue, and if 'loglog health' then finds one without a leader, recover or restore it with --log NAME; " +
    `a script that handles the named logs itself can pass --log ${defaultLog}`;
  return new LogLogError('UNAVAILABLE', message);
}

/** The named logs of a cluster are refused together, so that the operator sees every restore that is needed. */
async function compareWithArchives(
  logs: ReadonlyMap<string | undefined, RecoverableLog>,
  options: RecoverCommandOptions,
): Promise<void> {
  const behind: string[] = [];
  for (const [name, log] of logs) {
    const end = await refusedArchiveEnd(log, options);
    if (end === undefined) continue;
    if (name === undefined || name === machineLogName || logs.size === 1)
      throw archiveAheadError(name, log, end);
    behind.push(`--log ${name} --lineage ${log.lineage} (ends at ${end}, not ${log.endOffset})`);
  }
  if (behind.length === 0) return;
  throw new LogLogError(
    'CHANGE_REJECTED',
    'the archive of named logs is ahead of this node, and nothing was changed; to give up what only the archive has, add --accept-partial; ' +
      `to keep that, add it too, and then restore the archive with ${behind.join(', and with ')}`,
  );
}

async function report(
  recovered: Recovered | RecoveredReplica,
  { id, acceptLossOf, json }: RecoverCommandOptions,
): Promise<void> {
  const subject = 'log' in recovered ? `log ${recovered.log}` : acceptLossOf;
  const lines = [...lossLines(recovered), `${id} is the only member of ${subject} now`];
  await printLines(...(json ? [JSON.stringify(recovered)] : lines));
  for (const reason of describeMissing(recovered)) warn(reason);
}

/** A stopped node cannot be trimmed, and it may hold the only copy of the log. */
function withSpaceAdvice(error: unknown, data: string): unknown {
  if (!(error instanceof LogLogError) || error.code !== 'RESOURCE_EXHAUSTED') return error;
  const message =
    `the disk is full (${error.message}); free ${advisedFreeMiB} MiB per log without deleting anything in ${data}, ` +
    'or copy that directory to a larger volume and pass the copy as --data; then repeat this command';
  return new LogLogError(error.code, message, { cause: error });
}

/**
 * Returns the end of an archive that is ahead of the log, unless the operator accepts that. An unreachable archive may be lost
 * with the other nodes, so it does not prevent the recovery, which leaves its objects intact.
 */
async function refusedArchiveEnd(
  log: RecoverableLog,
  { acceptPartial }: RecoverCommandOptions,
): Promise<number | undefined> {
  const { archiveUrl: url, lineage } = log;
  if (url === undefined) return undefined;
  const end = await withinDeadline(archiveTimeoutMs, (signal) =>
    withStore(url, (store) => archiveEndIfAhead({ store, clock: systemClock, signal }, log)),
  ).catch((error: unknown) => {
    warn(
      `cannot compare the log with its archive: ${describeError(error).message}` +
        `; compare the end of the log with that in 'loglog verify ${url} --lineage ${lineage}'`,
    );
    return undefined;
  });
  return acceptPartial ? undefined : end;
}

function archiveAheadError(
  name: string | undefined,
  { archiveUrl: url, lineage, endOffset }: RecoverableLog,
  end: number,
): LogLogError {
  const remedy =
    name === undefined
      ? `run 'loglog restore ${url} --lineage ${lineage}' with a new --data`
      : name === machineLogName
        ? `recover with --log ${defaultLog}, and restore the archive with --log ${name} --lineage ${lineage}`
        : `restore the archive with --log ${name} --lineage ${lineage}`;
  return new LogLogError(
    'CHANGE_REJECTED',
    `the archive of ${subjectOf(name)} ends at ${end} and is ahead of this node, whose log ends at ${endOffset} and is unchanged` +
      `; to keep what only the archive has, ${remedy}; to give that up, add --accept-partial`,
  );
}

function lossLines({ endOffset, committedOffset, ...log }: Recovered): string[] {
  const { lastTimeMs, lastTerm, term, abandoned } = log;
  const written = lastTimeMs === null ? '' : `, and was last written at ${isoTime(lastTimeMs)}`;
  return [
    ...(abandoned === undefined
      ? []
      : [
          `the node was still copying the log, and has returned to its earlier one; the partial copy is in ${abandoned}`,
        ]),
    `the log ends at ${endOffset}${written}`,
    'entries stored only on other nodes are lost, even if they were acknowledged',
    ...(term > lastTerm
      ? [
          `the log ends in term ${lastTerm}, but this node has seen term ${term}, which may have had more entries`,
        ]
      : []),
    ...(endOffset > committedOffset
      ? [
          `entries after offset ${committedOffset} are kept, including any that were never acknowledged`,
        ]
      : []),
  ];
}

function isoTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
