/** The log of a node that has survived its cluster: whether it can be recovered, and how it leaves the old lineage. */
import { printable } from '../../common/printable.js';
import { LogLogError } from '../../proto/errors.js';
import { lineagesDiffer } from '../../proto/lineage.js';
import type { Disk } from '../disk/disk.js';
import { drawIncarnation, drawNumber } from '../identity/directory.js';
import { HardState } from '../identity/hard-state.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity, saveIdentity } from '../identity/identity.js';
import type { ArchiveState } from '../log/archive-state.js';
import { finishInstall } from '../log/base.js';
import { hasSegments } from '../log/log-directory.js';
import type { LogState } from '../log/log-state.js';
import type { Coverage } from '../log/machine-coverage.js';
import { isCatchingUp, nodeCoverageOf } from '../log/machine-coverage.js';
import { abandonedIn, previousIn, reinstatePrevious } from '../log/previous-log.js';
import type { NodeId } from '../raft/types.js';
import type { LineageEnvironment, NewLineage } from './lineage.js';
import type { OfflineEnvironment } from './offline-log.js';
import { OfflineLog } from './offline-log.js';

/** What the node has, and what that says of the entries that it lacks. */
export interface Recovered extends Coverage {
  readonly clusterId: string;
  /** All that is before this offset is kept. */
  readonly endOffset: number;
  /** Everything before this offset was committed; the directory cannot tell for what follows. */
  readonly committedOffset: number;
  /** When the last batch was ordered; null if the log is empty. */
  readonly lastTimeMs: number | null;
  /** The term of the last batch; 0 if the log is empty. */
  readonly lastTerm: number;
  /** The latest that the node has heard of; a leader of a later term than `lastTerm` may have appended. */
  readonly term: number;
  /** Where the lost cluster archived its log, if it did. */
  readonly archive?: Pick<ArchiveState, 'url' | 'lineage'>;
  /** Set if the node has returned to its previous log: where the incomplete one is now. */
  readonly abandoned?: string;
}

export interface RecoverOptions {
  /** Recovers a node that has copied a part of the log, or none, without the state machines that it lacks. */
  readonly acceptPartial?: boolean | undefined;
  /** A store that follows this log on the same node. The new lineage would rewind it. */
  readonly store?: StorePosition | undefined;
}

/** How far the store of a state machine has followed its log. */
export interface StorePosition {
  readonly path: string;
  readonly applied: number;
  readonly lineage: number | undefined;
  /** Whether its machine has found that the log lacks some of its commands. */
  readonly wasAhead: boolean;
}

interface Inspected extends Coverage {
  readonly endOffset: number;
  readonly isCatchingUp: boolean;
  readonly state: LogState;
}

/** The log that a recovery would keep. */
export interface Survivor extends Inspected {
  readonly usesPrevious: boolean;
}

const alternatives =
  "recover another node, restore a backup, or save the stores with 'loglog salvage'";

/** Chooses the log that can rebuild every state machine. Throws DATA_CORRUPT and OFFSET_TRIMMED. */
export async function logToRecover(
  environment: OfflineEnvironment,
  directory: string,
  identity: Identity,
  { acceptPartial = false, store }: RecoverOptions,
): Promise<Survivor> {
  const { disk } = environment;
  const inspect = async (path: string): Promise<Inspected> => {
    const offline = await OfflineLog.open(environment, path, identity).catch((error: unknown) => {
      if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
      throw new LogLogError(error.code, `${error.message}; ${alternatives}`, { cause: error });
    });
    const { tip, log } = offline.store;
    await offline.close();
    return {
      ...nodeCoverageOf(tip, log.firstOffset),
      endOffset: tip.endOffset,
      isCatchingUp: isCatchingUp(tip, log.firstOffset),
      state: tip,
    };
  };
  await finishInstall(disk, directory);
  const usesPrevious =
    (await hasSegments(disk, previousIn(directory))) &&
    (!(await hasSegments(disk, directory)) || (await inspect(directory)).isCatchingUp);
  const log = await inspect(usesPrevious ? previousIn(directory) : directory);
  if (store !== undefined && isAheadOf(store, log.state, identity.lineage))
    throw lastCopyError(store, log.endOffset);
  if (!acceptPartial) checkComplete(identity.nodeId, log);
  return { ...log, usesPrevious };
}

/** Whether the store has commands that this copy of its log lacks. Those of another lineage were given up before. */
export function isAheadOf(
  store: StorePosition,
  { endOffset, role }: Pick<LogState, 'endOffset' | 'role'>,
  lineage: number,
): boolean {
  const copied = role?.holds === 'machines' ? role.copied : undefined;
  // A store that has not been opened since a migration has the lineage of the log that its machine has left.
  const followsSource = copied?.lineage === lineage && store.lineage === copied.sourceLineage;
  const isSameHistory = followsSource || !lineagesDiffer(store.lineage, lineage);
  return store.wasAhead || (store.applied > endOffset && isSameHistory);
}

function lastCopyError({ path, applied }: StorePosition, endOffset: number): LogLogError {
  const message =
    `the log ends at offset ${endOffset}, but the store in ${path} has commands up to offset ${applied}, and may be ` +
    `their last copy; ${alternatives}; to give this store up, move it aside`;
  return new LogLogError('DATA_CORRUPT', message);
}

/** Every store of the log is rebuilt from the recovered copy, also those on other hosts. */
function checkComplete(id: NodeId, { endOffset, isPartial, missingMachines }: Inspected): void {
  if (endOffset > 0 && !isPartial) return;
  const problem = isPartial
    ? `has copied only a part of the log, and cannot rebuild these state machines: ${printable(missingMachines.join(', '))}`
    : 'has an empty copy of the log, which would erase the stores of its state machines';
  throw new LogLogError(
    'OFFSET_TRIMMED',
    `node ${id} ${problem}; ${alternatives}; to recover the log without those machines, add --accept-partial`,
  );
}

/** Throws DATA_CORRUPT, and as `checkOwner`. */
export async function ownIdentity(
  disk: Disk,
  directory: string,
  id: NodeId,
  clusterName: string,
): Promise<Identity> {
  const identity = await loadIdentity(disk, directory);
  if (identity === undefined) {
    const reason = `data directory ${directory} has no identity; check --data`;
    throw new LogLogError('DATA_CORRUPT', reason);
  }
  checkOwner(directory, identity, id, clusterName);
  return identity;
}

/** Throws WRONG_NODE or WRONG_CLUSTER. */
export function checkOwner(
  directory: string,
  identity: Identity,
  id: NodeId,
  clusterName: string,
): void {
  if (identity.nodeId !== id) {
    const reason = `data directory ${directory} belongs to node ${identity.nodeId}, not to ${id}`;
    throw new LogLogError('WRONG_NODE', `${reason}; check --id and --data`);
  }
  if (identity.clusterName !== clusterName) {
    throw new LogLogError(
      'WRONG_CLUSTER',
      `data directory ${directory} belongs to cluster ${identity.clusterName}, not to ` +
        `${clusterName}; nothing was changed`,
    );
  }
}

/**
 * Gives up the other nodes permanently. The caller holds the lock, has called `logToRecover`, and begins the returned lineage.
 *
 * The identity changes first. If the log named this node as its only member under the old identity, a crash would leave a node
 * that leads the old cluster without the others. With this identity the node does not start, and the recovery can be repeated.
 */
export async function leaveLineage(
  environment: LineageEnvironment,
  directory: string,
  old: Identity,
  { usesPrevious }: Survivor,
): Promise<{ readonly recovered: Recovered; readonly lineage: NewLineage }> {
  const { disk, random } = environment;
  const heardTerm = await lastTermHeard(disk, directory);
  const retired = { ...old, incarnation: drawIncarnation(random), lineage: drawNumber(random) };
  await saveIdentity(disk, directory, { ...retired, isRetired: true });
  if (usesPrevious) await reinstatePrevious(disk, directory);
  const log = await OfflineLog.open(environment, directory, old);
  const { tip, commitOffset } = log.store;
  const { firstOffset } = log.store.log;
  await log.close();
  const { lastTerm, lastTimeMs, endOffset, archive } = tip;
  const term = Math.max(heardTerm, lastTerm);
  const recovered = {
    clusterId: old.clusterId,
    endOffset,
    lastTerm,
    committedOffset: commitOffset,
    lastTimeMs: endOffset === 0 ? null : lastTimeMs,
    term,
    ...(archive !== null && { archive: { url: archive.url, lineage: old.lineage } }),
    ...nodeCoverageOf(tip, firstOffset),
    ...(usesPrevious &&
      (await hasSegments(disk, abandonedIn(directory))) && { abandoned: abandonedIn(directory) }),
  };
  const { bootstrapVersion } = old;
  return { recovered, lineage: { cluster: old, survivor: { term, bootstrapVersion } } };
}

/** 0 if the file is corrupt: what the node has promised binds it only in the lineage that it leaves. */
async function lastTermHeard(disk: Disk, directory: string): Promise<number> {
  try {
    return (await HardState.peek(disk, directory)).term;
  } catch (error) {
    if (error instanceof LogLogError && error.code === 'DATA_CORRUPT') return 0;
    throw error;
  }
}
