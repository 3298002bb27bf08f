/** `loglog recover`: rebuilds a cluster from one surviving node. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, systemRandom } from '../../common/system.js';
import { findShardStore } from './salvage/stored-state.js';
import { LogLogError } from '../../proto/errors.js';
import { isMachineLog, machineLogName } from '../../proto/machine-log.js';
import type {
  RecoverableLog,
  Recovered,
  ReplicaRecoverOptions,
  StoredLog,
} from '../../server/index.js';
import {
  archiveEndIfAhead,
  describeMissing,
  inspectForRecovery,
  machineLogToRecover,
  planRecovery,
  recoverNode,
  recoverReplica,
  retireForeignReplicas,
  selectLog,
  storedReplicas,
  systemDisk,
  whileLocked,
  withStore,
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
        'node. Streams, keys, jobs, state machines and the named logs on the same nodes are recovered and adopted with the default log. If ' +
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
      allOption('recover every replica on this node, also of healthy logs, for you to adopt'),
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

interface RecoveredReplica extends Recovered {
  readonly log: string;
  readonly key: string;
}

interface RecoveredLogs {
  /** Includes the reserved log. */
  readonly named: readonly RecoveredReplica[];
  /** The named logs that depend on other nodes. */
  readonly others: readonly string[];
  /** Whether the catalogue lists a reserved log that this node cannot recover. */
  readonly lacksMachines?: boolean;
}

/** The default log comes last: its voters tell which named logs are lost, also when an interrupted command is repeated. */
async function recover(options: RecoverCommandOptions): Promise<void> {
  const { data, id, acceptLossOf: clusterName, acceptPartial, log, all, json } = options;
  await access(data);
  const failures = new LogFailures();
  const { named, others, lacksMachines } = await whileLocked(systemDisk, data, () =>
    recoverNamedLogs(options, failures),
  );
  if (namedLogOf(options) === undefined)
    await report(await recoverNode(environment, data, id, clusterName, { acceptPartial }), options);
  for (const each of named) await report(each, options);
  // This loads the state machines, which --help does not need.
  const { adoptMachineLog, adoptReplicas } = await import('../../embed/restored.js');
  const node = { data, id, clusterName };
  const adopts = log === undefined && !all;
  const adopted = named.filter((each) => adopts || (all && each.log === machineLogName));
  if (adopted.length > 0 || lacksMachines) {
    const keys = adopted.map(({ key }) => key);
    await adoptReplicas(node, keys, { givesUpMachines: lacksMachines, onWarning: warn });
  }
  const isAdopted =
    log === undefined ||
    ([defaultLog, machineLogName].includes(log) && (await adoptMachineLog(node)));
  const first = named.find((each) => each.log !== machineLogName || !isAdopted);
  if (first !== undefined) {
    const next = adopts
      ? "the named logs are adopted; after adding nodes, replicate them with 'loglog logs rebalance'"
      : adoptionAdvice(all ? '--all' : first.log);
    if (!json) await printLines(next);
  }
  const remaining = others.length === 0 ? undefined : await remainingError(data, others);
  const remedy = 'see the warnings above, and repeat the command for each with --log NAME';
  failures.check('recover', remaining === undefined ? remedy : `${remedy}; ${remaining.message}`);
  if (remaining !== undefined) throw remaining;
}

/** A run that is interrupted during the adoption leaves copies that look like restored ones, so the operator must adopt them. */
async function remainingError(data: string, names: readonly string[]): Promise<LogLogError> {
  const copies = (await storedReplicas(systemDisk, data)).flatMap(({ name, isRegistered }) =>
    !isRegistered && names.includes(name) ? [name] : [],
  );
  const adoption =
    `this node has unregistered copies of ${copies.join(', ')}; if an interrupted recovery has left them, ` +
    "start the node and run 'loglog logs adopt NAME --replace' for each; for other logs, ";
  const message =
    `the default log is recovered, but these logs depend on other nodes and were left unchanged: ${names.join(', ')}; ` +
    (copies.length === 0 ? '' : adoption) +
    "continue, and if 'loglog health' then finds one without a leader, recover or restore it with --log NAME; " +
    `a script that handles the named logs itself can pass --log ${defaultLog}`;
  return new LogLogError('UNAVAILABLE', message);
}

/** First checks the default log, if it is selected, and every archive. The caller holds the lock. */
async function recoverNamedLogs(
  options: RecoverCommandOptions,
  failures: LogFailures,
): Promise<RecoveredLogs> {
  const { data, id, acceptLossOf: clusterName, acceptPartial, log, all } = options;
  const replicas = await storedReplicas(systemDisk, data);
  const wanted = namedLogOf(options);
  if (wanted !== undefined) {
    const replica = selectLog(replicas, wanted, data);
    const inspected = await inspectOne(replica, options);
    if (isMachineLog(replica.name) && inspected.hasData && inspected.role?.holds !== 'machines')
      throw new LogLogError(
        'OFFSET_TRIMMED',
        `${replica.location} has only a part of the records that a migration was copying; recover another node`,
      );
    await compareWithArchive(inspected, replica.name, options);
    return { named: [await recoverOne(replica, options)], others: [] };
  }
  const root = await inspectForRecovery(environment, data, { id, clusterName, acceptPartial });
  await compareWithArchive(root, undefined, options);
  if (log === defaultLog) return { named: [], others: [] };
  const { lost, others } = planRecovery(id, root, replicas);
  const machines = await machineLogToRecover(environment, root, replicas, replicaOptions(options));
  if (machines !== undefined)
    await compareWithArchive(await inspectOne(machines, options), machineLogName, options);
  const selected = all ? replicas.filter(({ name }) => name !== machineLogName) : lost;
  await compareWithArchives(selected, options);
  const named = machines === undefined ? [] : [await recoverOne(machines, options)];
  const lacksMachines =
    machines === undefined && root.catalogue.some(({ name }) => name === machineLogName);
  for (const replica of selected) {
    try {
      named.push(
        await recoverOne(all ? selectLog(replicas, replica.name, data) : replica, options),
      );
    } catch (error) {
      if (isDiskFull(error)) throw error;
      failures.add(replica.name, error);
    }
  }
  const isHeld = (name: string): boolean => replicas.some((replica) => replica.name === name);
  // A damaged replica would stop the node. Its files are kept.
  if (lacksMachines)
    await retireForeignReplicas(systemDisk, { data, catalogue: [] }, machineLogName);
  return { named, lacksMachines, others: all ? others.filter((name) => !isHeld(name)) : others };
}

/** Once the default log is recovered, a repeated command no longer selects these logs, so they must be refused before that. */
async function compareWithArchives(
  replicas: readonly StoredLog[],
  options: RecoverCommandOptions,
): Promise<void> {
  const behind: string[] = [];
  for (const replica of replicas) {
    // The recovery of the replica reports the same failure.
    const log = await inspectOne(replica, options).catch(() => undefined);
    const end = log && (await refusedArchiveEnd(log, options));
    if (log === undefined || end === undefined) continue;
    behind.push(
      `--log ${replica.name} --lineage ${log.lineage} (ends at ${end}, not ${log.endOffset})`,
    );
  }
  if (behind.length === 0) return;
  throw new LogLogError(
    'CHANGE_REJECTED',
    'the archive of named logs is ahead of this node, and nothing was changed; to give up what only the archive has, add --accept-partial; ' +
      `to keep that, add it too, and then restore the archive with ${behind.join(', and with ')}`,
  );
}

function replicaOptions(options: RecoverCommandOptions): ReplicaRecoverOptions {
  const { data, id, acceptLossOf: clusterName, acceptPartial } = options;
  return { id, clusterName, acceptPartial, findStore: (logId) => findShardStore(data, logId) };
}

function inspectOne(replica: StoredLog, options: RecoverCommandOptions): Promise<RecoverableLog> {
  return inspectForRecovery(environment, replica.location, replicaOptions(options));
}

async function recoverOne(
  replica: StoredLog,
  options: RecoverCommandOptions,
): Promise<RecoveredReplica> {
  const given = replicaOptions(options);
  return {
    log: replica.name,
    ...(await recoverReplica(environment, options.data, replica, given)),
  };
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

function isDiskFull(error: unknown): error is LogLogError {
  return error instanceof LogLogError && error.code === 'RESOURCE_EXHAUSTED';
}

/** A stopped node cannot be trimmed, and it may hold the only copy of the log. */
function withSpaceAdvice(error: unknown, data: string): unknown {
  if (!isDiskFull(error)) return error;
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

async function compareWithArchive(
  log: RecoverableLog,
  name: string | undefined,
  options: RecoverCommandOptions,
): Promise<void> {
  const { archiveUrl: url, lineage, endOffset } = log;
  const end = await refusedArchiveEnd(log, options);
  if (end === undefined) return;
  const remedy =
    name === undefined
      ? `run 'loglog restore ${url} --lineage ${lineage}' with a new --data`
      : name === machineLogName
        ? `recover with --log ${defaultLog}, and restore the archive with --log ${name} --lineage ${lineage}`
        : `restore the archive with --log ${name} --lineage ${lineage}`;
  throw new LogLogError(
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
