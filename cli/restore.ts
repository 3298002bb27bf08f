/** `loglog restore`: begins a new cluster with the log of a backup or an archive. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { isUrl } from '../common/parse/archive-url.js';
import { parseTimeOrAge } from '../common/parse/time.js';
import { systemClock, systemRandom } from '../common/system.js';
import { LogLogError } from '../proto/errors.js';
import type {
  Catalogue,
  Restored,
  RestoreOptions,
  RestorePoint,
  StoredLog,
} from '../server/index.js';
import {
  checkReplicaOwners,
  checkReplicaTarget,
  loadManifest,
  restoreArchive,
  restoreBackup,
  restoreReplica,
  selectLog,
  storedReplicas,
  systemDisk,
  whileLocked,
  withStore,
} from '../server/index.js';
import type { JsonOption } from './command-options.js';
import { examples, jsonOption, logOption, parseOffset } from './command-options.js';
import type { LogSelection } from './log-selection.js';
import { adoptionAdvice, allOption, LogFailures, warnOfOmitted } from './log-selection.js';
import { printLines, warn, withProgress } from './output.js';
import { parsePath } from './paths.js';
import { logsIn, namesIn } from './stored-logs.js';

interface RestoreCommandOptions extends JsonOption, LogSelection {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
  readonly lineage?: number;
  readonly from?: number;
  readonly until?: RestorePoint;
}

type RestoreResult = Restored | Pick<Restored, 'endOffset'>;

const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };

export function restoreCommand(): Command {
  return new Command('restore')
    .summary('restore a backup or an archive as a new cluster')
    .description(
      'Create a single-node cluster from a backup or an archive. Offsets are preserved, and the ' +
        'source is not modified. After an interruption, run the command again. With --log, add ' +
        'one named log to the data directory of a stopped node instead.',
    )
    .argument('<source>', "directory written by 'loglog backup', or archive URL")
    .requiredOption(
      '--data <directory>',
      'new data directory; must be empty, except with --log',
      parsePath,
    )
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .option(
      '--until <offset|time>',
      'restore an archive up to an offset, an ISO 8601 time or an age such as 10m',
      parseRestorePoint,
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
        'loglog restore /backup/orders --data data --id n1 --cluster-name orders-2',
        'loglog restore s3://bucket/orders --data data --id n1 --cluster-name orders-2',
      ),
    )
    .action(async (source: string, options: RestoreCommandOptions) => {
      checkFlags(source, options);
      await checkReplicaOwners(systemDisk, options.data, options);
      if (options.log === undefined) await restoreCluster(source, options);
      else await restoreOneLog(source, options.log, options);
    });
}

function checkFlags(source: string, options: RestoreCommandOptions): void {
  for (const flag of ['until', 'from', 'lineage'] as const) {
    if (options[flag] === undefined || isUrl(source)) continue;
    throw new LogLogError('CONFIG_INVALID', `--${flag} requires an archive URL (s3:// or file://)`);
  }
  if (options.all && (options.from ?? options.until?.offset) !== undefined) {
    const reason =
      'an offset belongs to one log; with --all, omit --from and give --until as a time';
    throw new LogLogError('CONFIG_INVALID', reason);
  }
}

async function restoreCluster(source: string, options: RestoreCommandOptions): Promise<void> {
  const { data, id, clusterName, json, all } = options;
  const failures = new LogFailures();
  const restored = await restoreLog(source, data, {
    ...options,
    async beforeCompletion(catalogue) {
      if (all) await restoreNamedLogs(source, catalogue, options, failures);
      else warnOfOmitted(namesIn(catalogue), 'were not restored');
    },
  });
  const isPending =
    all && (await storedReplicas(systemDisk, data)).some((log) => !log.isRegistered);
  const lines = [
    `${id} is the only member of ${clusterName}; restored up to offset ${restored.endOffset}`,
    ...archiveLines(source, restored),
    ...(isPending ? [adoptionAdvice('--all')] : []),
  ];
  await printLines(...(json ? [JSON.stringify(restored)] : lines));
  failures.check('restore');
}

/** The source also keeps deleted logs and abandoned lineages. The restored catalogue tells them apart. */
async function restoreNamedLogs(
  source: string,
  catalogue: Catalogue,
  { lineage: _, ...options }: RestoreCommandOptions,
  failures: LogFailures,
): Promise<void> {
  const stored = await logsIn(source);
  const present = await storedReplicas(systemDisk, options.data);
  const recordOf = (name: string): Catalogue[number] | undefined =>
    catalogue.findLast((record) => record.name === name);
  const later = stored
    .map(({ name }) => name)
    .filter((name) => options.until === undefined && recordOf(name)?.state !== 'deleted');
  for (const name of new Set([...namesIn(catalogue), ...later])) {
    await failures.attempt(name, async () => {
      const kept = present.find((replica) => replica.name === name);
      // An interrupted run may have used another source or --until.
      if (kept?.isRegistered === false) {
        const reason = `${kept.location} has a copy from an earlier restore; adopt it, or remove that directory and restore with --log ${name}`;
        throw new LogLogError('DIRECTORY_NOT_EMPTY', reason);
      }
      if (kept !== undefined) return warn(`keeping the copy of log ${name} in ${kept.location}`);
      const log = selectLog(stored, name, source);
      const identity = recordOf(name)?.identity;
      if (identity && !isUrl(source)) await checkBackupOf(identity.clusterId, log);
      await restoreNamedLog(log, { ...options, ...(identity && { lineage: identity.lineage }) });
    });
  }
}

async function checkBackupOf(id: string, { name, location }: StoredLog): Promise<void> {
  const { clusterId = id } = (await loadManifest(systemDisk, location)) ?? {};
  if (clusterId === id) return;
  const reason = `${location} has another log of that name; to restore it anyway, use --log ${name}`;
  throw new LogLogError('WRONG_CLUSTER', reason);
}

async function restoreOneLog(
  source: string,
  name: string,
  options: RestoreCommandOptions,
): Promise<void> {
  const { data, json } = options;
  const log = selectLog(await logsIn(source), name, source);
  await systemDisk.makeDirectory(data);
  await whileLocked(systemDisk, data, async () => {
    await checkReplicaTarget(systemDisk, data, name, options);
    await restoreNamedLog(log, options);
  });
  if (!json) await printLines(adoptionAdvice(name));
}

async function restoreNamedLog(
  { name, location }: StoredLog,
  options: RestoreCommandOptions,
): Promise<void> {
  const restored = await restoreReplica(environment, options.data, name, (directory) =>
    restoreLog(location, directory, options),
  );
  const lines = [
    `restored log ${name} up to offset ${restored.endOffset}`,
    ...archiveLines(location, restored),
  ];
  await printLines(...(options.json ? [JSON.stringify({ log: name, ...restored })] : lines));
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

async function restoreLog(
  source: string,
  directory: string,
  options: RestoreOptions,
): Promise<RestoreResult> {
  if (isUrl(source)) {
    return withStore(source, (store) =>
      withProgress('restoring', (onProgress) =>
        restoreArchive(environment, store, directory, { ...options, onProgress }),
      ),
    );
  }
  await access(source);
  return { endOffset: await restoreBackup(environment, source, directory, options) };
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
