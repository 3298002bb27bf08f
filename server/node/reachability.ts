/**
 * Acts on whether the members reach each other's client addresses. Each node probes the members that it has a peer link
 * to, and sends the results with its host report. Safety does not depend on any of this.
 *
 * A leader that no node reaches hands over to a voter that some node reaches. If there is none, leadership stays.
 *
 * Promotion and readiness depend on the results only where nodes host streams, as all those of `open` do, because these
 * always write through the leader's client address. Other nodes, including those whose streams are on standby, may advertise
 * addresses that only outside clients reach.
 */
import type { Clock } from '../../common/clock.js';
import { splitAddress } from '../../common/parse/address.js';
import type { Impairment } from '../../proto/node-status.js';
import type { AddressResult, HostReport } from '../peers/host-report.js';
import type { NodeId } from '../raft/types.js';
import type { Replica } from '../replica/replica.js';
import type { LogSettings } from '../settings/log-settings.js';
import type { ClientNetwork } from './address-probes.js';
import { AddressProbes, silence } from './address-probes.js';

/** A round of probes takes half an election timeout, and at least this long. */
const roundMsMin = 500;

/** A voter stays ready for this many rounds, in which an unreachable leader hands over and outdated results expire. */
const graceRounds = 6;

/** Appends pause during a transfer, so a log waits this many rounds before the next one. */
const handoverRounds = 10;

export interface ReachabilityParts {
  readonly settings: Pick<LogSettings, 'id' | 'electionTimeoutMs' | 'logger'>;
  readonly clock: Clock;
  readonly network: ClientNetwork;
  readonly defaultLog: Replica;
  readonly namedLogs: () => readonly Replica[];
  readonly hasServices: () => boolean;
  readonly hostsStreams: () => boolean;
  readonly cpuShortage: () => string | undefined;
  readonly onChange: () => void;
}

export class Reachability {
  readonly #parts: ReachabilityParts;
  readonly #id: NodeId;
  readonly #probes: AddressProbes;
  readonly #handoverDueRounds = new WeakMap<Replica, number>();
  #round = 0;
  #faultyRounds = 0;
  /** As of the last round. */
  #cpuShortage: string | undefined;

  constructor(parts: ReachabilityParts) {
    this.#parts = parts;
    this.#id = parts.settings.id;
    this.#probes = new AddressProbes({
      ...parts,
      clusterId: parts.defaultLog.identity.clusterId,
      roundMs: Math.max(roundMsMin, parts.settings.electionTimeoutMs / 2),
      targets: () => this.#targets(),
      isUrgent: (id) => this.#isUrgent(id),
      hasPeerFailure: () =>
        this.#peers.some((id) => this.#reportOf(id)?.results.some(({ problem }) => problem)),
      onRound: () => this.#endRound(),
    });
  }

  get report(): NonNullable<HostReport['probes']> {
    const { results } = this.#probes;
    const cpuShortage = this.#cpuShortage;
    return {
      results,
      required: this.#parts.hostsStreams(),
      ...(cpuShortage !== undefined && { cpuShortage }),
    };
  }

  /** Why the node is not ready. */
  get fault(): Impairment | undefined {
    const { membership, role } = this.#parts.defaultLog.control.driver;
    let reason = this.#faultyRounds >= graceRounds ? this.#problem : undefined;
    // A learner need not be reached: its address may route only to ready nodes.
    const isLearner = !membership.voters.includes(this.#id);
    if (isLearner && role.leader !== null && this.#needsAddresses(role.leader))
      reason ??= this.#obstacle(this.#id, role.leader);
    return reason === undefined ? undefined : { kind: 'unreachable', reason };
  }

  /** Set if no node reaches this one, unless that holds for every node. */
  get addressProblem(): string | undefined {
    if (!this.isUnfitToLead(this.#id)) return undefined;
    return this.#peers.map((id) => this.#failure(id, this.#id)).find(Boolean);
  }

  /** Whether all probes of the node fail, while another node is reached. */
  isUnfitToLead(id: NodeId): boolean {
    if (this.#resultsFor(id).length === 0 || this.#isReached(id)) return false;
    return [this.#id, ...this.#peers].some((other) => this.#isReached(other));
  }

  /** Why a learner and its leader, of which this node is one, cannot work together. */
  obstacleWith(peer: NodeId): string | undefined {
    if (!this.#needsAddresses(peer)) return undefined;
    return this.#obstacle(peer, this.#id) ?? this.#obstacle(this.#id, peer);
  }

  /** On a short log, a learner catches up before its first report, and so before any probe. */
  obstacleToVoting(learner: NodeId): string | undefined {
    const needsProbe = this.#parts.hostsStreams() && this.#addressOf(learner) !== undefined;
    return needsProbe && !this.#peers.includes(learner)
      ? `${learner} has not reported to ${this.#id} yet; check that it is running and connected`
      : this.obstacleWith(learner);
  }

  /** Call it when a peer has reported. */
  review(): void {
    this.#probes.updateTargets();
    if (!this.isUnfitToLead(this.#id)) return;
    for (const log of [this.#parts.defaultLog, ...this.#parts.namedLogs()]) this.#handOver(log);
  }

  close(): void {
    this.#probes.close();
  }

  #endRound(): void {
    this.#round += 1;
    this.#cpuShortage = this.#parts.cpuShortage();
    const reason = this.#problem;
    this.#faultyRounds = reason === undefined ? 0 : this.#faultyRounds + 1;
    if (this.#faultyRounds === graceRounds)
      this.#parts.settings.logger.warn({ reason }, 'a client address is unreachable');
    this.review();
  }

  #handOver(log: Replica): void {
    const { driver } = log.control;
    if (driver.leadingTerm === null || this.#round < (this.#handoverDueRounds.get(log) ?? 0))
      return;
    const to = driver.successors.find((id) => this.#isReached(id));
    if (to === undefined) return;
    this.#handoverDueRounds.set(log, this.#round + handoverRounds);
    this.#parts.settings.logger.warn(
      { to, reason: this.addressProblem },
      'no other node reaches the client address of this node; transferring leadership',
    );
    void driver.transfer(to);
  }

  /** A node serves its own application if it leads or reaches the leader, whether or not its peers reach it. */
  get #problem(): string | undefined {
    const { leader } = this.#parts.defaultLog.control.driver.role;
    if (leader === null || leader === this.#id || !this.#parts.hostsStreams()) return undefined;
    return this.#failure(this.#id, leader);
  }

  /** The members that this node has a peer link to. */
  get #peers(): NodeId[] {
    const { members, capacity } = this.#parts.defaultLog.control;
    return members.others.filter((id) => capacity.reports.has(id));
  }

  /** Nodes without built-in machines open no client connections of their own. */
  #targets(): Map<NodeId, string> {
    const peers = this.#peers;
    const isNeeded = this.#parts.hasServices() || peers.some((id) => this.#reportOf(id)?.required);
    const targets = new Map<NodeId, string>();
    for (const id of isNeeded ? peers : []) {
      const address = this.#addressOf(id);
      if (address !== undefined) targets.set(id, address);
    }
    return targets;
  }

  /** Whether the peer is connected, and one of the two nodes hosts streams. */
  #needsAddresses(peer: NodeId): boolean {
    return (
      this.#peers.includes(peer) && [this.#id, peer].some((id) => this.#reportOf(id)?.required)
    );
  }

  /** Whether the node leads a log or is a learner. */
  #isUrgent(id: NodeId): boolean {
    const { driver, capacity } = this.#parts.defaultLog.control;
    if (id === driver.role.leader || !driver.membership.voters.includes(id)) return true;
    const replicas = capacity.reports.get(id)?.host?.replicas ?? [];
    return replicas.some(({ leading }) => leading !== undefined);
  }

  #addressOf(node: NodeId): string | undefined {
    const { addresses } = this.#parts.defaultLog.control.members;
    const address = addresses.find(({ id }) => id === node)?.address;
    return address === `local:${node}` ? undefined : address;
  }

  #reportOf(id: NodeId): HostReport['probes'] {
    if (id === this.#id) return this.report;
    return this.#parts.defaultLog.control.capacity.reports.get(id)?.host?.probes;
  }

  #result(from: NodeId, to: NodeId): AddressResult | undefined {
    return this.#reportOf(from)?.results.find(({ node }) => node === to);
  }

  #resultsFor(to: NodeId): AddressResult[] {
    return [this.#id, ...this.#peers].flatMap((from) => this.#result(from, to) ?? []);
  }

  #isReached(id: NodeId): boolean {
    return this.#resultsFor(id).some(({ problem }) => problem === undefined);
  }

  /** Like `#failure`, but a result that is still to come counts too. */
  #obstacle(from: NodeId, to: NodeId): string | undefined {
    const address = this.#addressOf(to);
    if (address === undefined || this.#reportOf(from) === undefined) return undefined;
    if (this.#result(from, to) !== undefined) return this.#failure(from, to);
    return `${from} has not yet reached the client address ${address} of ${to}`;
  }

  #failure(from: NodeId, to: NodeId): string | undefined {
    const problem = this.#result(from, to)?.problem;
    const address = this.#addressOf(to);
    if (problem === undefined || address === undefined) return undefined;
    for (const id of problem === silence ? [to, from] : []) {
      const shortage = this.#reportOf(id)?.cpuShortage;
      if (shortage !== undefined)
        return `${from} gets no response from ${to} in time, because ${id} lacks CPU time: ${shortage}`;
    }
    const port = splitAddress(address)?.port;
    const remedy = `allow ${port === undefined ? 'its port' : `port ${port}`} in the firewall, or correct LOGLOG_ADVERTISE on ${to}`;
    return `${from} cannot reach the client address ${address} of ${to} (${problem}); ${remedy}`;
  }
}
