/**
 * The client's one judgement of the nodes of a log. Every call that has a choice of nodes asks it.
 *
 * A node is judged by its last status request. It is unreachable if that failed, impaired if the node said so
 * (server/replica/health/self-check.ts), and otherwise healthy. A node is avoided only while another is known to be better, so
 * calls stay where they are during an election, and under a load that slows all nodes.
 *
 * Calls that are answered in time cause no status requests. A late one does, through `watch`, and so does one that is
 * retried. The failure of a call is never a judgement itself, because a healthy node rejects calls too.
 */
import type { Clock, Timer } from '../../common/clock.js';
import { Metronome } from '../../common/metronome.js';
import { LogLogError } from '../../proto/errors.js';
import { nodeState } from '../../proto/node-state.js';
import type { NodeStatus } from '../../proto/node-status.js';
import { checkMs, slowCheckMs } from '../timing.js';
import { LargeUploads } from './large-uploads.js';
import type { TransferSource } from './transfers.js';
import { framingBytes, smallCallBytes, Transfers } from './transfers.js';

/** Four of the largest messages. On an uncongested link, more traffic than this since a call began is not its own. */
const ownTrafficBytesMax = 64 * 2 ** 20;

export interface HealthSource extends TransferSource {
  readonly clock: Clock;
  /** The id of the node that runs in this process. */
  readonly localNode: string | undefined;
  members(): readonly { readonly id: string }[];
  /** Requests the node's status, unless a request is in flight. A routine check may only confirm the last status. */
  poll(id: string, isRoutine: boolean): void;
}

export interface WatchedCall {
  /** The subject of the timeout's message. */
  readonly what: string;
  /** The call fails with DEADLINE after this long without a transfer from or to its node. */
  readonly timeoutMs?: number | undefined;
  readonly uploadBytes?: number | undefined;
  /** Whether the call waits for new data, so that a late reply is normal. */
  readonly isWaiting?: boolean | undefined;
  /** Asked when the node is avoided. If true, the call fails with UNAVAILABLE, and its caller repeats it elsewhere. */
  readonly canMove?: (() => boolean) | undefined;
}

interface Observation {
  readonly atMs: number;
  /** Undefined if the node is unreachable. */
  readonly status: NodeStatus | undefined;
  /** Undefined if the node is healthy. */
  readonly problem: string | undefined;
  /** When the node was first seen with a problem, since it was last healthy. */
  readonly sinceMs: number;
}

export class NodeHealth {
  readonly #source: HealthSource;
  /** The judgement of the default log, which has every node as a member. */
  readonly #root: NodeHealth;
  readonly #checks: Metronome;
  readonly #transfers: Transfers;
  readonly #observations = new Map<string, Observation>();
  /** Called after an observation that may make a node avoided. */
  readonly #reviews = new Set<() => void>();
  readonly #uploads = new LargeUploads();

  constructor(source: HealthSource, root?: NodeHealth) {
    this.#source = source;
    this.#root = root ?? this;
    this.#checks = root ? root.#checks : new Metronome(source.clock, checkMs);
    this.#transfers = root ? root.#transfers : new Transfers(source);
  }

  /** The node's last status, unless a request has failed since. */
  statusOf(id: string): NodeStatus | undefined {
    return this.#observations.get(id)?.status;
  }

  isReachable(id: string): boolean {
    return this.statusOf(id) !== undefined;
  }

  /** Whether the node is reachable, and admitted unless no member is. A node that lost its disk has nothing to read. */
  answers(id: string): boolean {
    const isAdmitted = (node: string): boolean => this.statusOf(node)?.admitted === true;
    if (isAdmitted(id)) return true;
    return this.isReachable(id) && !this.#source.members().some((other) => isAdmitted(other.id));
  }

  /** Whether the node is a member without a known problem. */
  isHealthy(id: string): boolean {
    if (this.#observations.get(id)?.problem !== undefined) return false;
    return this.#source.members().some((member) => member.id === id);
  }

  /** Whether calls should go to another node. Asking also keeps the answer current. */
  avoids(id: string): boolean {
    const own = this.#observations.get(id);
    if (own?.problem === undefined) return false;
    this.#probeAll(slowCheckMs);
    return this.#source.members().some((member) => {
      const other = this.#observations.get(member.id);
      // An older reply may be from the leader whose loss is this node's only problem.
      if (other?.status === undefined || other.atMs < own.sinceMs) return false;
      return own.status === undefined || other.problem === undefined;
    });
  }

  noteStatus(status: NodeStatus): void {
    this.#transfers.noteCompleted(status.nodeId, smallCallBytes);
    this.#observe(status.nodeId, status, problemIn(status));
  }

  noteFailure(id: string, { message }: LogLogError): void {
    this.#transfers.noteCompleted(id, smallCallBytes);
    this.#observe(id, undefined, `does not answer: ${message}`);
  }

  forget(id: string): void {
    this.#observations.delete(id);
    this.#transfers.forget(id);
  }

  /** Whether the cluster is known to have several nodes. */
  get hasPeers(): boolean {
    return this.#root.#source.members().length > 1;
  }

  /** Whether the node runs in this process and has no peers, so that calls to it need no `watch`. */
  isOnlyNode(id: string): boolean {
    const source = this.#root.#source;
    // A client that has only relayed calls to its own node does not know the members yet.
    if (source.members().length === 0) source.poll(id, false);
    return id === source.localNode && source.members().length === 1;
  }

  /** Whether a transfer from or to the node has advanced within this time. Known only while a call is watched. */
  hasTransferred(id: string, withinMs: number): boolean {
    const nowMs = this.#source.clock.monotonicMs();
    return nowMs - this.#transfers.sample(id, nowMs).transferMs < withinMs;
  }

  /** A message with a payload of this size has arrived from the node. */
  noteReceived(id: string, bytes: number): void {
    this.#transfers.noteCompleted(id, bytes + framingBytes);
  }

  /** Supervises one attempt at a node until it is cancelled. Calls `fail` at most once. */
  watch(id: string, call: WatchedCall, fail: (error: LogLogError) => void): Timer {
    const { clock } = this.#source;
    const startMs = clock.monotonicMs();
    const probeMs = call.isWaiting === true ? slowCheckMs : checkMs;
    const { uploadBytes = 0, timeoutMs = Infinity } = call;
    const upload = this.#uploads.begin(uploadBytes, startMs, () => this.isHealthy(id));
    let [checkedMs, silentMs] = [startMs, 0];
    let startBytes: number | undefined;
    const cancel = (): void => {
      checks.cancel();
      this.#reviews.delete(review);
      this.#transfers.noteCompleted(id, smallCallBytes);
    };
    const review = (): void => {
      const seen = this.#observations.get(id);
      // The caller chose the node in spite of any earlier observation.
      if (seen === undefined || seen.atMs <= startMs) return;
      if (upload?.tolerates(seen) || !this.avoids(id) || call.canMove?.() !== true) return;
      upload?.noteAbandoned(seen);
      cancel();
      fail(new LogLogError('UNAVAILABLE', `node ${id} ${seen.problem}`));
    };
    const checks = this.#checks.subscribe(() => {
      const nowMs = clock.monotonicMs();
      silentMs += Math.min(nowMs - checkedMs, checkMs);
      const { bytes, transferMs } = this.#transfers.sample(id, nowMs);
      const mayBeOwn =
        bytes - (startBytes ??= bytes) < ownTrafficBytesMax || this.#source.isCongested();
      if (mayBeOwn && transferMs > checkedMs) silentMs = 0;
      checkedMs = nowMs;
      if (silentMs >= timeoutMs + (upload?.durationMs ?? 0)) {
        cancel();
        fail(new LogLogError('DEADLINE', `${call.what} timed out after ${timeoutMs} ms`));
      } else if (call.canMove !== undefined && (call.isWaiting || nowMs - startMs >= checkMs / 2)) {
        this.#reviews.add(review);
        this.#probe(id, probeMs);
        review();
      }
    });
    return { cancel };
  }

  #observe(id: string, status: NodeStatus | undefined, problem: string | undefined): void {
    const atMs = this.#source.clock.monotonicMs();
    const before = this.#observations.get(id);
    const wasHealthy = before?.problem === undefined;
    const sinceMs = wasHealthy ? atMs : before.sinceMs;
    this.#observations.set(id, { atMs, status, problem, sinceMs });
    if (this.#reviews.size === 0) return;
    if (problem !== undefined && wasHealthy) this.#probeAll(0);
    if ([...this.#observations.values()].some((each) => each.problem !== undefined))
      for (const review of this.#reviews) review();
  }

  #probe(id: string, intervalMs: number): void {
    const root = this.#root;
    // With one node, a status request only shows whether the link is congested.
    if (!this.hasPeers && (intervalMs === slowCheckMs || id === this.#source.localNode)) return;
    if (this.#observations.get(id)?.problem !== undefined) return this.#probeAll(intervalMs);
    // One request per node serves the waiting calls of all named logs. Each is first looked up, which is slow during an election.
    const isLocated = root !== this && this.#source.members().length > 0;
    if (isLocated && intervalMs === slowCheckMs && root.#vouchesFor(id)) return;
    if (this.#isDue(id, intervalMs)) this.#source.poll(id, intervalMs === slowCheckMs);
  }

  #probeAll(intervalMs: number): void {
    for (const { id } of this.#source.members())
      if (this.#isDue(id, intervalMs)) this.#source.poll(id, intervalMs === slowCheckMs);
  }

  /** Whether the node has recently reported that none of its replicas is impaired. */
  #vouchesFor(id: string): boolean {
    if (this.#isDue(id, slowCheckMs)) this.#source.poll(id, true);
    if (!this.isHealthy(id) || this.#isDue(id, slowCheckMs + checkMs)) return false;
    return this.statusOf(id)?.impairedReplicas === undefined;
  }

  /** A reply arrives shortly after a check, so its age is rounded to whole checks. */
  #isDue(id: string, intervalMs: number): boolean {
    const atMs = this.#observations.get(id)?.atMs ?? -Infinity;
    return this.#source.clock.monotonicMs() - atMs >= intervalMs - checkMs / 2;
  }
}

/** Completes a sentence about the node. */
function problemIn(status: NodeStatus): string | undefined {
  const { avoided } = nodeState(status);
  if (avoided.some(({ type }) => type === 'unadmitted'))
    return 'has not been admitted to the cluster';
  const condition = avoided.at(-1);
  return condition && `is impaired: ${condition.reason}`;
}
