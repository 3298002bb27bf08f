/** The transitions of the catalogue, as pure functions that return the records to write. */
import { isShardName } from '../../../common/stream-names.js';
import { Zones } from '../../../common/zones.js';
import { LogLogError } from '../../../proto/errors.js';
import type { LogChange, LogHost, LogRetention } from '../../../proto/logs.js';
import { checkLogName, logsMax } from '../../../proto/logs.js';
import type { Catalogue, LiveRecord, LogIdentity, LogRecord } from '../../log/catalogue.js';
import {
  findRecord,
  isLive,
  isSettled,
  predates,
  recordFromJson,
  findByName,
  idOf,
  namedLogsIn,
  replicaCountDefault,
} from '../../log/catalogue.js';
import { isMachineLog, logIdOf, machineLogName } from '../../../proto/machine-log.js';
import type { LeaderReport } from '../../peers/host-report.js';
import type { NodeId } from '../../raft/types.js';
import type { ClusterReports } from './cluster-reports.js';
import { checkReplicaCount, Placement, replicaCounts } from './placement.js';

/** A creation that has made no progress for this long starts over when it is requested again. */
export const creationMsMax = 15_000;

const retentionMin = {
  retainBytes: 64 * 1024,
  retainAgeMs: 1000,
  archiveRetainAgeMs: 1000,
} as const;
const retentionNames = Object.keys(retentionMin) as (keyof LogRetention)[];

/** The orderer sets both. */
export const unstamped = { revision: 0, changedMs: 0 } as const;

export interface ChangeContext {
  readonly catalogue: Catalogue;
  readonly reports: ClusterReports;
  /** The members of the default log, except those that are leaving. */
  readonly nodes: readonly LogHost[];
  /** The voters of the default log, or those that it is about to have, sorted. */
  readonly voters: readonly NodeId[];
  readonly epoch: number;
  readonly nowMs: number;
  readonly hasArchive: boolean;
  /** The age of the default log; Infinity if it has none. */
  readonly archiveRetainAgeMs: number;
  /** Whether the cluster has decided to reclaim or to keep its history. */
  readonly hasHistoryPolicy: boolean;
  readonly drawKey: () => string;
}

type ChangeOf<Type> = Extract<LogChange, { type: Type }>;

/** Returns no record if the catalogue already reflects the change. */
export function decideChange(change: LogChange, context: ChangeContext): LogRecord[] {
  switch (change.type) {
    case 'create':
      // Clients ask for a size limit on shards, which only a cluster without that policy needs.
      return change.owner === 'streams' && context.hasHistoryPolicy
        ? create({ ...change, retention: {} }, context)
        : create(change, context);
    case 'move':
      return move(change, context);
    case 'retain': {
      const record = liveRecord(change.key, context);
      checkNotReserved(record, 'has the retention options of the nodes');
      const retention = checkedRetention(change.retention, context);
      return isSameRetention(retention, record.retention) ? [] : [{ ...record, retention }];
    }
    case 'delete':
      return remove(change, context);
    case 'adopt':
      return adopt(change, context);
  }
}

/** Records what the leaders of the named logs have achieved. */
export function decideProgress({ catalogue, reports, epoch }: ChangeContext): LogRecord[] {
  return catalogue.filter(isLive).flatMap((record): LogRecord[] => {
    const leading = reports.leaderOf(record.key)?.leading;
    if (leading === undefined || isSettled(record, epoch)) return [];
    const saved = savedRecord(leading);
    if (saved !== undefined && predates(record, saved, epoch)) {
      return [{ ...saved, holders: union(saved.holders, record.holders) }];
    }
    if (record.identity === null) return [{ ...record, identity: identityOf(leading) }];
    if (leading.confirmedRevision !== record.revision) return [];
    return [
      { ...record, state: 'ready', epoch, holders: union(record.target, record.learners ?? []) },
    ];
  });
}

export function isSameRetention(one: LogRetention, other: LogRetention): boolean {
  return retentionNames.every((name) => one[name] === other[name]);
}

function create(change: ChangeOf<'create'>, context: ChangeContext): LogRecord[] {
  const { name, nodes, owner } = change;
  const { catalogue, reports, epoch, nowMs } = context;
  checkLogName(name);
  if (owner !== undefined) checkLogName(owner);
  const retention = checkedRetention(change.retention ?? {}, context);
  const given = change.replicaCount ?? nodes?.length;
  const replicaCount = given ?? replicaCountDefault;
  checkReplicaCount(replicaCount);
  if (nodes !== undefined && nodes.length !== replicaCount) {
    const reason = `${replicaCount} replicas need as many nodes, got ${nodes.length}`;
    throw new LogLogError('INVALID_ARGUMENT', reason);
  }
  const existing = findByName(catalogue, name);
  if (existing === undefined) {
    if (isMachineLog(name)) throw rejected(`names that end in ${machineLogName} are reserved`);
    checkNotRestored(name, context);
  } else {
    // In a restored catalogue, the log may have become ready and received entries since.
    const isEmpty =
      existing.state === 'creating' && existing.epoch === epoch && !isMachineLog(name);
    const isStalled =
      Math.abs(nowMs - existing.changedMs) >= creationMsMax ||
      (nodes === undefined && hasLostNode(existing, context));
    if (!isEmpty || !isStalled) {
      checkSameOptions(change, existing);
      return [];
    }
  }
  const others = catalogue.filter((record) => record !== existing);
  checkLogCount(others);
  const placement = new Placement(others, context.nodes, owner);
  const count = given ?? fitting(replicaCount, context.nodes.length);
  const target = nodes === undefined ? placement.choose(count) : placement.check(nodes);
  const { leaders } = reports;
  const leads = (id: NodeId): number => leaders.filter(({ node }) => node === id).length;
  const { candidates } = placement;
  const isAbsent = (id: NodeId): number => Number(!candidates.includes(id));
  const record: LogRecord = {
    key: context.drawKey(),
    name,
    state: 'creating',
    epoch,
    identity: null,
    replicaCount,
    target,
    // The first holder bootstraps the log and becomes its leader.
    holders: target.toSorted((a, b) => isAbsent(a) - isAbsent(b) || leads(a) - leads(b)),
    retention: owner === 'streams' ? withArchiveAge(retention, context) : retention,
    ...(owner !== undefined && { owner }),
    ...unstamped,
  };
  return existing === undefined ? [record] : [{ ...existing, state: 'deleted' }, record];
}

/**
 * Whether a creation waits for a node that another placement would avoid. The first holder is the only voter at first, so no
 * other node can continue its work. The leader waits for any other node that could be replaced (mover.ts).
 */
function hasLostNode(
  { key, holders, target }: LogRecord,
  { reports, nodes }: ChangeContext,
): boolean {
  const reachable = nodes.flatMap(({ id, reachable: isUp }) => (isUp ? id : []));
  const lost = holders.filter((id) => !reachable.includes(id));
  if (lost.length === 0) return false;
  return (
    reachable.length >= target.length ||
    (lost[0] === holders[0] && reports.leaderOf(key) === undefined)
  );
}

/** A shard is a part of the streams of the default log. */
function withArchiveAge(
  retention: LogRetention,
  { archiveRetainAgeMs }: ChangeContext,
): LogRetention {
  return archiveRetainAgeMs === Infinity ? retention : { archiveRetainAgeMs, ...retention };
}

/** An application that creates its logs at startup must not get an empty one after a restore. */
export function checkNotRestored(name: string, { catalogue, reports }: ChangeContext): void {
  const found = reports.list(catalogue).unregistered.find((replica) => replica.name === name);
  if (found === undefined) return;
  throw rejected(
    `${found.node} has an unregistered replica of log ${name}; register it with ` +
      `'loglog logs adopt ${name}', or stop the node and remove logs/${found.key}`,
  );
}

function checkSameOptions(change: ChangeOf<'create'>, existing: LogRecord): void {
  const { name, owner, replicaCount = existing.replicaCount, nodes = existing.target } = change;
  if (owner !== existing.owner) throw rejected(`log ${name} exists and has another owner`);
  if (
    replicaCount !== existing.replicaCount ||
    nodes.toSorted().join() !== existing.target.join()
  ) {
    throw rejected(`log ${name} exists on ${existing.target.join(', ')}; use 'loglog logs move'`);
  }
  if (!isSameRetention({ ...existing.retention, ...change.retention }, existing.retention)) {
    throw rejected(`log ${name} exists with another retention; use 'loglog logs retain'`);
  }
}

function move({ key, nodes }: ChangeOf<'move'>, context: ChangeContext): LogRecord[] {
  const record = liveRecord(key, context);
  checkNotReserved(record, "follows the members of the cluster; use 'loglog members'");
  if (record.state === 'creating') throw rejected(`log ${record.name} is still being created`);
  const placement = new Placement(context.catalogue, context.nodes, record.owner);
  const target = placement.check(nodes, record.holders);
  if (target.join() === record.target.join()) return [];
  // Holders are exempt, so that a move can always be reversed.
  for (const id of target.filter((each) => !record.holders.includes(each))) {
    const shortage = context.reports.shortage(context.catalogue, id, key);
    if (shortage !== undefined) throw rejected(`cannot move log ${record.name}: ${shortage}`);
  }
  // The target of an unfinished move may vote already, so it remains a holder.
  const holders = union(record.holders, target);
  const replicaCount =
    target.length < record.target.length
      ? target.length
      : Math.max(target.length, record.replicaCount);
  return [{ ...record, state: 'moving', replicaCount, target, holders }];
}

function remove({ key, owner }: ChangeOf<'delete'>, context: ChangeContext): LogRecord[] {
  if (findRecord(context.catalogue, key)?.state === 'deleted') return [];
  const record = liveRecord(key, context);
  checkNotReserved(record, 'cannot be deleted');
  if (record.owner !== undefined && owner !== record.owner) {
    throw rejected(`log ${record.name} is used by ${record.owner} and cannot be deleted`);
  }
  return [{ ...record, state: 'deleted' }];
}

function adopt({ key, replaces }: ChangeOf<'adopt'>, context: ChangeContext): LogRecord[] {
  const { catalogue, reports, epoch } = context;
  if (findRecord(catalogue, key) !== undefined) {
    liveRecord(key, context);
    return [];
  }
  const leader = reports.leaderOf(key);
  if (leader === undefined) {
    const reason =
      'the replica has no reachable leader; start a majority of its nodes, or recover it';
    throw new LogLogError('UNAVAILABLE', reason);
  }
  const { name, leading } = leader;
  checkLogName(name);
  const previous = findByName(catalogue, name);
  if (previous !== undefined && previous.key !== replaces) {
    throw rejected(`log ${name} exists; confirm that the replica on ${leader.node} replaces it`);
  }
  const others = catalogue.filter((record) => record !== previous);
  if (name !== machineLogName) checkLogCount(others);
  const twin = others.filter(isLive).find((one) => idOf(one) === logIdOf(name, leading.clusterId));
  if (twin !== undefined) {
    throw rejected(`the replica is a copy of log ${twin.name}; restore it under that name`);
  }
  const source = savedRecord(leading) ?? previous;
  const { replicaCount = replicaCountDefault, retention = {} } = source ?? {};
  // A restored shard can be newer than the catalogue. Without an owner it could be deleted, or placed anywhere.
  const owner = source === undefined && isShardName(name) ? 'streams' : source?.owner;
  const { candidates } = new Placement(others, context.nodes, owner);
  const hasSpace = (id: NodeId): boolean => reports.shortage(others, id, key) === undefined;
  const available = union(leading.nodes, candidates.filter(hasSpace));
  const count = fitting(replicaCount, available.length);
  const spread = new Zones(context.nodes).spread(leading.nodes.slice(0, count), available, count);
  const target = name === machineLogName ? context.voters : spread.toSorted();
  const record: LogRecord = {
    key,
    name,
    state: 'moving',
    epoch,
    identity: identityOf(leading),
    replicaCount: name === machineLogName ? target.length : replicaCount,
    target,
    holders: union(leading.nodes, target),
    retention,
    ...(owner !== undefined && { owner }),
    ...unstamped,
  };
  return previous === undefined ? [record] : [{ ...previous, state: 'replaced' }, record];
}

function savedRecord({ record }: LeaderReport): LogRecord | undefined {
  return record === undefined ? undefined : recordFromJson(JSON.parse(record));
}

function liveRecord(key: string, { catalogue }: ChangeContext): LiveRecord {
  const record = findRecord(catalogue, key);
  if (record === undefined) throw new LogLogError('UNKNOWN_LOG', 'no log has this key');
  if (isLive(record)) return record;
  throw new LogLogError('UNKNOWN_LOG', `log ${record.name} was ${record.state}`);
}

function checkNotReserved({ name }: LogRecord, rule: string): void {
  if (name === machineLogName) throw rejected(`log ${name} is part of the cluster, and ${rule}`);
}

function checkLogCount(others: Catalogue): void {
  if (namedLogsIn(others).length < logsMax) return;
  const reason = `the cluster has reached the limit of ${logsMax} named logs; delete one first`;
  throw new LogLogError('CHANGE_REJECTED', reason, { limit: logsMax });
}

function checkedRetention(given: LogRetention, { hasArchive }: ChangeContext): LogRetention {
  if (given.archiveRetainAgeMs !== undefined && !hasArchive) {
    throw rejected('archiveRetainAgeMs requires archive (--archive) on every node');
  }
  const limits = retentionNames.flatMap((name) => {
    const value = given[name];
    if (value === undefined) return [];
    if (Number.isSafeInteger(value) && value >= retentionMin[name]) return [[name, value] as const];
    const reason = `${name} must be an integer of at least ${retentionMin[name]}, got ${value}`;
    throw new LogLogError('INVALID_ARGUMENT', reason);
  });
  return Object.fromEntries(limits);
}

/** The largest valid replica count within both bounds. */
function fitting(wanted: number, nodes: number): number {
  return replicaCounts.findLast((count) => count <= Math.min(wanted, nodes)) ?? 1;
}

function identityOf({ clusterId, lineage, members, segmentBytesMax }: LogIdentity): LogIdentity {
  return { clusterId, lineage, members, segmentBytesMax };
}

export function union(one: readonly NodeId[], other: readonly NodeId[]): NodeId[] {
  return [...new Set([...one, ...other])];
}

function rejected(reason: string): LogLogError {
  return new LogLogError('CHANGE_REJECTED', reason);
}
