/** `loglog recover`: rebuilds a cluster from one surviving node. */
import { Command } from 'commander';
import { existsSync } from 'node:fs';
import { access } from 'node:fs/promises';
import { join } from 'node:path';
import { systemClock, systemRandom } from '../../common/system.js';
import { findShardStore } from '../../embed/salvage/stored-state.js';
import { LogLogError } from '../../proto/errors.js';
import type { Recovered, StorePosition } from '../../server/index.js';
import {
  archiveEndIfAhead,
  describeMissing,
  recoverNode,
  recoverReplica,
  selectLog,
  storedReplicas,
  systemDisk,
  whileLocked,
  withStore,
} from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption, logOption, withinDeadline } from '../shared/command-options.js';
import { handOver, ownerOf } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import { adoptionAdvice, allOption, LogFailures } from '../shared/log-selection.js';
import { describeError, printLines, warn } from '../shared/output.js';
import { parsePath } from '../../common/paths.js';
import { warnOfStreamOffsets } from '../shared/stream-offsets.js';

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
        'node. Recover only the logs that have lost their quorum.',
    )
    .requiredOption('--data <directory>', 'data directory of the surviving node', parsePath)
    .requiredOption('--id <id>', 'id of the surviving node')
    .requiredOption('--accept-loss-of <cluster>', 'cluster name, to confirm that data may be lost')
    .option(
      '--accept-partial',
      'recover a log that lacks state machines because it is empty or was still being copied',
    )
    .addOption(logOption())
    .addOption(allOption('the default log and every named log that this node has'))
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples('loglog recover --data /var/lib/loglog --id n1 --accept-loss-of orders'),
    )
    .action(async (options: RecoverCommandOptions) => {
      const owner = await ownerOf(join(options.data, 'identity'));
      try {
        await recover(options);
        if (existsSync(join(options.data, 'streams'))) warnOfStreamOffsets();
      } finally {
        await handOver(options.data, owner);
      }
    });
}

async function recover(options: RecoverCommandOptions): Promise<void> {
  const { data, id, acceptLossOf: clusterName, acceptPartial, log, all, json } = options;
  await access(data);
  const report = async (recovered: Recovered, name?: string): Promise<void> => {
    const subject = name === undefined ? clusterName : `log ${name}`;
    const lines = [...lossLines(recovered), `${id} is the only member of ${subject} now`];
    await printLines(...(json ? [JSON.stringify({ log: name, ...recovered })] : lines));
    for (const reason of describeMissing(recovered)) warn(reason);
    await compareWithArchive(recovered, name);
  };
  const advise = (error: unknown): never => {
    throw withSpaceAdvice(error, data);
  };
  if (log === undefined)
    await report(
      await recoverNode(environment, data, id, clusterName, { acceptPartial }).catch(advise),
    );
  if (log === undefined && !all) return;
  await whileLocked(systemDisk, data, async () => {
    const replicas = await storedReplicas(systemDisk, data);
    const findStore = (logId: string): Promise<StorePosition | undefined> =>
      findShardStore(data, logId);
    const given = { id, clusterName, acceptPartial, findStore };
    const recovered: string[] = [];
    const recoverOne = async (wanted: string): Promise<void> => {
      const replica = selectLog(replicas, wanted, data);
      await report(
        await recoverReplica(environment, data, replica, given).catch(advise),
        replica.name,
      );
      recovered.push(replica.name);
    };
    const failures = new LogFailures();
    if (log !== undefined) await recoverOne(log);
    else for (const { name } of replicas) await failures.attempt(name, () => recoverOne(name));
    const [first] = recovered;
    if (!json && first !== undefined) await printLines(adoptionAdvice(all ? '--all' : first));
    failures.check('recover');
  });
}

/** A stopped node cannot be trimmed, and it may hold the only copy of the log. */
function withSpaceAdvice(error: unknown, data: string): unknown {
  if (!(error instanceof LogLogError) || error.code !== 'RESOURCE_EXHAUSTED') return error;
  const message =
    `the disk is full (${error.message}); free ${advisedFreeMiB} MiB per log without deleting anything in ${data}, ` +
    'or copy that directory to a larger volume and pass the copy as --data; then repeat this command';
  return new LogLogError(error.code, message, { cause: error });
}

/** Only warns: the node is usable either way, and recovery leaves the old lineage's objects intact. */
async function compareWithArchive(
  { archive, ...log }: Recovered,
  name: string | undefined,
): Promise<void> {
  if (archive === undefined) return;
  const { url, lineage } = archive;
  try {
    const end = await withinDeadline(archiveTimeoutMs, (signal) =>
      withStore(url, (store) =>
        archiveEndIfAhead({ store, clock: systemClock, signal }, { ...log, lineage }),
      ),
    );
    if (end === undefined) return;
    const remedy =
      name === undefined
        ? `run 'loglog restore ${url} --lineage ${lineage}' with a new --data`
        : `move its copy of the log out of logs/, then run 'loglog restore' with --log ${name} --lineage ${lineage}`;
    warn(
      `the archive ends at ${end} and has entries that this node lacks` +
        `; to keep them, do not start this node, and ${remedy}`,
    );
  } catch (error) {
    warn(
      `cannot compare the log with its archive: ${describeError(error).message}` +
        `; compare the end of the log with that in 'loglog verify ${url} --lineage ${lineage}'`,
    );
  }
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
