/** The state of all named logs, as the reachable nodes last reported it. It is advisory and may be stale. */
import type { ListLogsReply, LogHost, LogInfo, ReplicaInfo } from '../../../proto/logs.js';
import { missingBytes } from '../../../proto/logs.js';
import { fittingBytes } from '../../replica/space/disk-quota.js';
import { reservedBytes } from '../../disk/reserved-space.js';
import type { Replica } from '../../replica/replica.js';
import type { Catalogue, LiveRecord } from '../../log/catalogue.js';
import { findByName, namedLogsIn, findRecord, heldBy } from '../../log/catalogue.js';
import { logIdOf, machineLogName } from '../../../proto/machine-log.js';
import type { HostReport, LeaderReport, ReplicaReport } from '../../peers/host-report.js';
import { lostState } from '../../peers/host-report.js';
import { sizeOf } from '../../raft/member-change.js';
import type { NodeId } from '../../raft/types.js';
import type { KnownZones } from './known-zones.js';

export interface ReportedReplica extends ReplicaReport {
  readonly node: NodeId;
}

export type ReportedLeader = ReportedReplica & { readonly leading: LeaderReport };

export class ClusterReports {
  /** The members of the default log. */
  readonly nodes: readonly LogHost[];
  readonly #replicas = new Map<string, ReportedReplica[]>();
  readonly #freeBytes = new Map<NodeId, number>();
  readonly #segmentBytesMax: number;

  constructor({ control, identity }: Replica, own: HostReport, zones: KnownZones) {
    const { reports } = control.capacity;
    this.#segmentBytesMax = identity.segmentBytesMax;
    this.nodes = control.members.addresses.map(({ id, address }) => {
      const isOwn = id === identity.nodeId;
      const { services = [], replicas = [] } = (isOwn ? own : reports.get(id)?.host) ?? {};
      for (const replica of replicas) {
        this.#replicas.set(replica.key, [
          ...this.replicasOf(replica.key),
          { node: id, ...replica },
        ]);
      }
      const { freeBytes } = (isOwn ? control.capacity.report : reports.get(id)) ?? {};
      if (freeBytes !== undefined) this.#freeBytes.set(id, freeBytes);
      const reachable = isOwn || reports.has(id);
      const zone = zones.of(id);
      return {
        id,
        reachable,
        services,
        ...(address !== undefined && { address }),
        ...(zone !== undefined && { zone }),
      };
    });
  }

  replicasOf(key: string): readonly ReportedReplica[] {
    return this.#replicas.get(key) ?? [];
  }

  leaderOf(key: string): ReportedLeader | undefined {
    return this.replicasOf(key)
      .filter((replica): replica is ReportedLeader => replica.leading !== undefined)
      .toSorted((a, b) => b.leading.term - a.leading.term)[0];
  }

  /** The sorted keys of all logs that have a reported replica. */
  get keys(): readonly string[] {
    return [...this.#replicas.keys()].toSorted();
  }

  /** One per log that has a leader, sorted by key. */
  get leaders(): readonly ReportedLeader[] {
    return this.keys.flatMap((key) => this.leaderOf(key) ?? []);
  }

  /**
   * How many bytes of a log the node can still store; undefined if it has not reported its free space. Every log on
   * the node keeps its reserve, and other logs that are moving there come first.
   */
  availableBytes(catalogue: Catalogue, node: NodeId, key?: string): number | undefined {
    const freeBytes = this.#freeBytes.get(node);
    if (freeBytes === undefined) return undefined;
    const others = heldBy(catalogue, node).filter((record) => record.key !== key);
    const incomingBytes = others
      .filter(({ state, target }) => state === 'moving' && target.includes(node))
      .reduce((sum, record) => sum + this.missingBytes(record.key, node), 0);
    // Besides the others, there are the default log and this one.
    const usable = freeBytes - (others.length + 2) * reservedBytes(this.#segmentBytesMax);
    return Math.max(0, fittingBytes(usable, this.#segmentBytesMax) - incomingBytes);
  }

  missingBytes(key: string, node: NodeId): number {
    return missingBytes(this.replicasOf(key), node);
  }

  /** Why the node cannot take a replica of the log; undefined if it can, or has not reported its free space. */
  shortage(catalogue: Catalogue, node: NodeId, key: string): string | undefined {
    const available = this.availableBytes(catalogue, node, key) ?? Infinity;
    const missing = this.missingBytes(key, node);
    if (missing < available) return undefined;
    const sizes = `it has ${shownSize(available)} beyond its reserves, and needs ${shownSize(missing)}`;
    return `${node} lacks disk space for the log: ${sizes}; add disk space, trim the log or choose another node`;
  }

  addressOf(node: NodeId): { readonly address?: string } {
    const address = this.nodes.find(({ id }) => id === node)?.address;
    return address === undefined ? {} : { address };
  }

  list(catalogue: Catalogue): ListLogsReply {
    const reserved = findByName(catalogue, machineLogName);
    return {
      ...(reserved !== undefined && { machines: this.describe(reserved) }),
      logs: namedLogsIn(catalogue)
        .map((record) => this.describe(record))
        .toSorted((a, b) => (a.name < b.name ? -1 : 1)),
      nodes: this.nodes.map((node) => {
        const availableBytes = this.availableBytes(catalogue, node.id);
        return availableBytes === undefined ? node : { ...node, availableBytes };
      }),
      unregistered: [...this.#replicas.values()]
        .flat()
        .filter(({ key }) => findRecord(catalogue, key) === undefined)
        .map(({ name, key, node }) => ({ name, key, node })),
    };
  }

  describe(record: LiveRecord): LogInfo {
    const { name, key, state, identity, replicaCount, target, holders, retention, owner } = record;
    const leader = this.leaderOf(key);
    const members = new Set([...holders, ...(leader?.leading.nodes ?? [])]);
    return {
      name,
      key,
      state,
      replicaCount,
      nodes: target,
      replicas: [...members].toSorted().map((node) => this.#describeReplica(key, node)),
      retention,
      // A creation can still be abandoned, so clients must not write yet.
      ...(state !== 'creating' && identity !== null && { id: logIdOf(name, identity.clusterId) }),
      ...(leader !== undefined && { leader: leader.node }),
      ...(owner !== undefined && { owner }),
    };
  }

  #describeReplica(key: string, node: NodeId): ReplicaInfo {
    const report = this.replicasOf(key).find((replica) => replica.node === node);
    const { running = false, firstOffset = 0, commitOffset = 0 } = report ?? {};
    // A leader admits an empty replica, so there is nothing to recover.
    const isJoining = report?.problem === lostState && this.leaderOf(key) !== undefined;
    const problem = isJoining ? 'replica is waiting to join the log' : report?.problem;
    return {
      node,
      running,
      firstOffset,
      commitOffset,
      ...this.addressOf(node),
      ...(problem !== undefined && { problem }),
    };
  }
}

function shownSize(bytes: number): string {
  return bytes === 0 ? '0 bytes' : sizeOf(bytes);
}
