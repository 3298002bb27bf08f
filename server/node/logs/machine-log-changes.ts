/**
 * The transitions of the catalogue that no operator requests: machine logs are created, and the reserved one follows the members
 * of the cluster. Like catalogue-changes.ts, these are pure functions that return the records to write.
 */
import { isMachineLog, machineLogName, machineLogOf } from '../../../proto/machine-log.js';
import type { LiveRecord, LogRecord } from '../../log/catalogue.js';
import { findByName, findRecord, isLive, namedLogsIn } from '../../log/catalogue.js';
import type { NodeId } from '../../raft/types.js';
import type { ChangeContext } from './catalogue-changes.js';
import { creationMsMax, unstamped, union } from './catalogue-changes.js';

/** What the leader of the default log knows besides. */
export interface MachineLogContext extends ChangeContext {
  readonly ownId: NodeId;
  /** The members besides `voters` that stay, sorted. */
  readonly learners: readonly NodeId[];
  /** Whether machines have stopped writing to the default log, which still has their cursors. */
  readonly isSeparating: boolean;
  /** How long this node has been running. Other nodes need some time to report. */
  readonly uptimeMs: number;
}

export function decideMachineLogs(context: MachineLogContext): LogRecord[] {
  const { catalogue, reports, isSeparating } = context;
  const live = catalogue.filter(isLive);
  const reserved = findByName(catalogue, machineLogName);
  const stalled = live.find((record) => isStalled(record, context));
  if (stalled !== undefined) return startOver(stalled, context);
  if (reserved === undefined && isSeparating && isFree(machineLogName, context))
    return [reservedLog(context, context.ownId)];
  const copies = namedLogsIn(catalogue).flatMap((source) => {
    const leader = reports.leaderOf(source.key);
    const isDue =
      leader?.leading.isSeparating === true && isFree(machineLogOf(source.name), context);
    return isDue && source.state === 'ready' ? copyOf(source, context, leader.node) : [];
  });
  return [...copies, ...(reserved === undefined ? [] : following(reserved, context))];
}

/** `builder` writes the first replica. */
export function reservedLog(context: MachineLogContext, builder: NodeId): LogRecord {
  const { voters, learners } = context;
  return {
    ...creation(machineLogName, voters, builder, context),
    ...membersOf(voters, learners, [builder]),
  };
}

/** A replica that the catalogue does not list may be newer than anything that could be created. */
function isFree(name: string, { catalogue, reports }: ChangeContext): boolean {
  if (findByName(catalogue, name) !== undefined) return false;
  return !reports.list(catalogue).unregistered.some((replica) => replica.name === name);
}

function copyOf(source: LiveRecord, context: ChangeContext, builder: NodeId): LogRecord {
  const { name, key, target, replicaCount, retention } = source;
  return {
    ...creation(machineLogOf(name), target, builder, context),
    replicaCount,
    retention,
    source: key,
  };
}

function creation(
  name: string,
  target: readonly NodeId[],
  builder: NodeId,
  { drawKey, epoch }: ChangeContext,
): LogRecord {
  return {
    key: drawKey(),
    name,
    state: 'creating',
    epoch,
    identity: null,
    replicaCount: target.length,
    target,
    holders: union([builder], target),
    retention: {},
    ...unstamped,
  };
}

function membersOf(
  target: readonly NodeId[],
  learners: readonly NodeId[],
  holders: readonly NodeId[],
): Pick<LogRecord, 'replicaCount' | 'target' | 'learners' | 'holders'> {
  return {
    replicaCount: target.length,
    target,
    learners,
    holders: union(holders, [...target, ...learners]),
  };
}

function following(record: LiveRecord, context: MachineLogContext): LogRecord[] {
  const { voters, learners, epoch } = context;
  if (record.target.join() === voters.join() && (record.learners ?? []).join() === learners.join())
    return [];
  // A restored catalogue may be older than the log. It is first confirmed, or replaced by the log's own record.
  if (record.epoch !== epoch && context.reports.leaderOf(record.key)?.leading.record !== undefined)
    return [];
  const state = record.state === 'creating' ? 'creating' : 'moving';
  return [{ ...record, state, ...membersOf(voters, learners, record.holders) }];
}

/** Whether the creation of a machine log has lost its builder. A large copy may take any time. */
function isStalled(record: LiveRecord, context: MachineLogContext): boolean {
  const { reports, epoch, nowMs, uptimeMs } = context;
  const { key, name, state, holders, identity } = record;
  if (state !== 'creating' || !isMachineLog(name) || reports.leaderOf(key) !== undefined)
    return false;
  if (name !== machineLogName && record.source === undefined) return false;
  const isLate = Math.min(uptimeMs, Math.abs(nowMs - record.changedMs)) >= creationMsMax;
  const replicas = reports.replicasOf(key);
  // A restored catalogue never starts a log, and a replica of it may have become ready since.
  if (record.epoch !== epoch)
    return isLate || (replicas.length === 0 && context.nodes.length === 1);
  if (reports.nodes.find(({ id }) => id === holders[0])?.reachable !== true) return true;
  const building = replicas.find(({ node }) => node === holders[0]);
  const isBuilding = identity === null && building !== undefined && building.problem === undefined;
  return isLate && !isBuilding && nextBuilder(record, context) !== undefined;
}

/** The reachable voter after the one that has failed. A builder whose only problem is its disk tries again by itself. */
function nextBuilder(
  { target, holders, identity }: LiveRecord,
  { reports }: ChangeContext,
): NodeId | undefined {
  const at = target.indexOf(holders[0] ?? '');
  const others = [
    ...target.slice(at + 1),
    ...target.slice(0, Math.max(0, identity === null ? at : at + 1)),
  ];
  return others.find((id) => reports.nodes.some((node) => node.id === id && node.reachable));
}

/** A log that is being created has never been served. Only in this lineage is that certain, so otherwise its files stay. */
function startOver(record: LiveRecord, context: MachineLogContext): LogRecord[] {
  const { catalogue, epoch, ownId, voters } = context;
  const state = record.epoch === epoch ? 'deleted' : 'replaced';
  const abandoned: LogRecord = { ...record, state, identity: null };
  const next = nextBuilder(record, context);
  if (record.name === machineLogName) {
    const builder =
      next !== undefined && record.epoch === epoch && voters.includes(next) ? next : ownId;
    return [abandoned, reservedLog(context, builder)];
  }
  const source = findRecord(catalogue, record.source ?? '');
  const canBuild = source?.state === 'ready' && next !== undefined && source.target.includes(next);
  // Otherwise the next report of the source's leader starts it.
  return canBuild && isLive(source) ? [abandoned, copyOf(source, context, next)] : [abandoned];
}
