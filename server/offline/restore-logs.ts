/** `loglog restore` for the default log, one named log or all logs of an archive or a backup. */
import { isUrl } from '../../common/parse/archive-url.js';
import { LogLogError } from '../../proto/errors.js';
import type { Cut } from '../../proto/logs.js';
import { machineLogName } from '../../proto/machine-log.js';
import { loadManifest } from '../log/backup-manifest.js';
import { findByName, logsInCatalogue } from '../log/catalogue.js';
import type { LogState } from '../log/log-state.js';
import { checkName } from '../settings/options.js';
import type { SourceEnvironment } from './archive-source.js';
import { enclosingBackup } from './backup-replacement.js';
import type { RestoreEnvironment, RestoreResult } from './log-sources.js';
import { sourceAt, storedLogs } from './log-sources.js';
import {
  checkReplicaOwners,
  checkReplicaTarget,
  selectLog,
  storedReplicas,
  whileLocked,
} from './named-logs.js';
import { completeCluster, registerMachineLog, unlistedLogs } from './new-cluster.js';
import { inRestoreDirectory } from './restore-directory.js';
import { describeLaterWrites } from './restored-cut.js';
import type { RestoreObserver, RestoreRequest } from './restored-replicas.js';
import { addReplica, copyLog, RestoredReplicas } from './restored-replicas.js';
import { defaultLogIdIn } from './seeded-replicas.js';

export interface RestoreOutcome {
  /** The result for the default log. */
  readonly restored: RestoreResult;
  /** When the last restored batch of any log was written. */
  readonly timeMs: number;
  /** The named logs that have failed. Without `acceptPartial`, no node can start unless this is empty. */
  readonly omitted: readonly string[];
}

/** Adds a replica to the directory of a stopped node. It is unregistered, unless it is the reserved log of a single node. */
export async function restoreNamedLog(
  environment: RestoreEnvironment,
  request: RestoreRequest,
  name: string,
  observer: RestoreObserver = {},
): Promise<{
  readonly restored: RestoreResult;
  readonly location: string;
  readonly isRegistered: boolean;
}> {
  const { disk } = environment;
  const { source, data } = request;
  checkNames(request);
  await checkReplicaOwners(disk, data, request);
  const log = selectLog(await storedLogs(environment, source), name, source);
  const enclosing = await enclosingBackup(disk, source);
  if (enclosing !== undefined) observer.onWarning?.(newerLogsWarning(source, enclosing));
  await disk.makeDirectory(data, 'private');
  return whileLocked(disk, data, async () => {
    await checkReplicaTarget(disk, data, name, request);
    // A node adopts only the reserved log that has the ID of its default log.
    const clusterId = name === machineLogName ? await defaultLogIdIn(disk, data) : undefined;
    const manifest = isUrl(source) ? undefined : await loadManifest(disk, log.location);
    if (clusterId !== undefined && clusterId !== (manifest?.clusterId ?? clusterId)) {
      const reason = `${log.location} belongs to another cluster than the node in ${data}; restore all logs into an empty directory`;
      throw new LogLogError('WRONG_CLUSTER', reason);
    }
    const options = { ...request, ...(clusterId && { clusterId }) };
    const { result } = await addReplica(environment, request, log, options, observer);
    const isRegistered = name === machineLogName && (await registerMachineLog(environment, data));
    return { restored: result, location: log.location, isRegistered };
  });
}

/**
 * Restores the default log, and the other logs or those that the directory has. A repeated request starts over, because the
 * source may have reached another cut since. `onWritten` runs before a node can start.
 */
export async function restoreAll(
  environment: RestoreEnvironment,
  request: RestoreRequest,
  observer: RestoreObserver & {
    readonly onWritten?: (outcome: RestoreOutcome) => Promise<void>;
  } = {},
): Promise<RestoreOutcome> {
  const { disk } = environment;
  const { source, data, keepsNamedLogs = false } = request;
  checkNames(request);
  const cut = keepsNamedLogs ? undefined : await chooseCut(environment, request, observer);
  if (keepsNamedLogs) await checkReplicaOwners(disk, data, request);
  await disk.makeDirectory(data, 'private');
  return inRestoreDirectory(disk, data, keepsNamedLogs ? 'keep' : 'own', async () => {
    const end = cut?.logs.find(({ name }) => name === undefined);
    const options = { ...request, ...(end && { cut: end }) };
    const root = await copyLog(environment, request, source, data, options, observer);
    checkHoldsEntries(source, root.state);
    const replicas = new RestoredReplicas(environment, request, root, cut, observer);
    const logs = keepsNamedLogs
      ? await unlistedLogs(environment, data, root.state.catalogue)
      : await replicas.sources();
    await warnOfOtherLogs(environment, request, root.state, cut, observer);
    const outcomeOf = (omitted: readonly string[]): RestoreOutcome => ({
      restored: root.result,
      timeMs: replicas.lastTimeMs,
      omitted,
    });
    const mayComplete = async (failed: readonly string[]): Promise<boolean> => {
      if (failed.length > 0 && request.acceptPartial !== true) return false;
      await observer.onWritten?.(outcomeOf(failed));
      return true;
    };
    const defaultLog = { ...root.lineage, completesUpgrade: true };
    return outcomeOf(
      await completeCluster(environment, data, { defaultLog, logs, mayComplete }, observer),
    );
  });
}

/** Undefined if each log is to be restored as far as it goes. Throws CONFIG_INVALID if the operator must choose. */
export async function chooseCut(
  environment: SourceEnvironment,
  { source, lineage, until, from, upTo }: Omit<RestoreRequest, 'data' | 'id' | 'clusterName'>,
  { onWarning }: RestoreObserver,
): Promise<Cut | undefined> {
  if (upTo === 'end' || (until ?? from) !== undefined) return undefined;
  const cut = await sourceAt(source).findCut(environment, lineage);
  if (cut === undefined && upTo === 'cut')
    throw new LogLogError('CONFIG_INVALID', `${source} has no cut; omit --until`);
  if (cut?.skipped !== undefined)
    onWarning?.(
      `${source} has lost the newest objects of ${cut.skipped.damaged.join(', ')}; a restore uses the older cut of ${new Date(cut.timeMs).toISOString()}`,
    );
  if (cut === undefined || cut.ahead.length === 0) return cut;
  const problem = describeLaterWrites(source, cut);
  const keeping =
    '--until end keeps them, but can restore a write or a position without an earlier write to another log';
  if (cut.isFarBehind && upTo === undefined) {
    const choices = `restore it with --until cut, which loses those writes, or with --until end; ${keeping}`;
    throw new LogLogError('CONFIG_INVALID', `${problem}; ${choices}`);
  }
  onWarning?.(`${problem}, which a restore leaves out; ${keeping}`);
  return cut;
}

async function warnOfOtherLogs(
  { disk }: RestoreEnvironment,
  { source, data, keepsNamedLogs, until, upTo }: RestoreRequest,
  { catalogue }: LogState,
  cut: Cut | undefined,
  { onWarning }: RestoreObserver,
): Promise<void> {
  if (logsInCatalogue(catalogue).length === 0) return;
  if (keepsNamedLogs === true) {
    const hasReplica = (await storedReplicas(disk, data)).some(
      ({ name }) => name === machineLogName,
    );
    if (hasReplica || findByName(catalogue, machineLogName) === undefined) return;
    return onWarning?.(
      `streams, keys, jobs and state machines were not restored; unless other nodes still have them, repeat the command with --log ${machineLogName}`,
    );
  }
  const enclosing = await enclosingBackup(disk, source);
  if (enclosing !== undefined) onWarning?.(newerLogsWarning(source, enclosing));
  else if ((cut ?? until ?? upTo) === undefined)
    onWarning?.(
      `${source} has no cut, so its logs may be from different moments, and a write or a position may be restored without an earlier write to another log; ` +
        'releases before 0.14.0 take no cuts',
    );
}

function checkNames({ id, clusterName }: RestoreRequest): void {
  checkName('id (--id)', id);
  checkName('clusterName (--cluster-name)', clusterName);
}

function checkHoldsEntries(source: string, { role }: LogState): void {
  if (role?.holds !== 'machines') return;
  const reason = `${source} holds state machines, so it cannot become a default log; give the top of the backup or archive, and select it with --log NAME`;
  throw new LogLogError('CONFIG_INVALID', reason);
}

function newerLogsWarning(source: string, enclosing: string): string {
  return `${source} has only the default log; all others are restored from ${enclosing}, as of its last run`;
}
