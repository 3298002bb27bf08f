/** Tests whether this node reaches the client addresses of other nodes. Working peer links do not imply that. */
import type { Clock, Timer } from '../../common/clock.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { LogLogService } from '../../proto/service.js';
import type { AddressResult } from '../peers/host-report.js';
import type { NodeId } from '../raft/types.js';

/** An address is unreachable after this many rounds without success. Counting rounds discounts pauses of this process. */
const failedRoundsMin = 4;

/** A connection without success is replaced this often, which resolves its name again and ends its backoff. */
const reconnectRounds = 10;

/** While all probes succeed, an address is probed only once in this many rounds, which saves an idle node CPU time. */
const intervalRounds = { urgent: 3, other: 30 } as const;

/**
 * Requests and their responses are padded beyond the size of an Ethernet frame, because a path with a wrong MTU drops only large
 * packets, perhaps in one direction. Every tenth exceeds a jumbo frame too, and is repeated until it succeeds.
 */
const paddingBytes = { usual: 2048, jumbo: 9216 } as const;
const jumboInterval = 10;

export const silence =
  'no response; the network may also drop large packets because of a wrong MTU';

const problemLengthMax = 200;

interface ProbeConnection {
  readonly service: Pick<LogLogService, 'status'>;
  close(): void;
}

/** Opens client connections with the identity of this node. */
export interface ClientNetwork {
  open(address: string): ProbeConnection;
}

export interface ProbeParts {
  readonly clock: Clock;
  readonly network: ClientNetwork;
  readonly clusterId: string;
  readonly roundMs: number;
  /** The client addresses to probe at present. */
  readonly targets: () => ReadonlyMap<NodeId, string>;
  /** Whether calls or a promotion depend on the node's address at present. */
  readonly isUrgent: (node: NodeId) => boolean;
  /** Whether another node reports a failed probe. */
  readonly hasPeerFailure: () => boolean;
  readonly onChange: () => void;
  readonly onRound: () => void;
}

export class AddressProbes {
  readonly #parts: ProbeParts;
  readonly #probes = new Map<NodeId, AddressProbe>();
  #timer: Timer;
  #rounds = 0;

  constructor(parts: ProbeParts) {
    this.#parts = parts;
    this.#timer = parts.clock.after(parts.roundMs, () => this.#round());
  }

  /** Omits the nodes for which there is no result yet. */
  get results(): AddressResult[] {
    return [...this.#probes.values()].flatMap(({ result }) => result ?? []);
  }

  /** Starts to probe new targets, and forgets the former ones. After any failure, it also replaces old results. */
  updateTargets(): void {
    const targets = this.#parts.targets();
    for (const [node, probe] of this.#probes) {
      if (targets.get(node) === probe.address) continue;
      probe.close();
      this.#probes.delete(node);
    }
    for (const [node, address] of targets)
      if (!this.#probes.has(node))
        this.#probes.set(node, new AddressProbe(node, address, this.#parts));
    if (this.#hasFailure) for (const probe of this.#probes.values()) probe.refresh();
  }

  close(): void {
    this.#timer.cancel();
    for (const probe of this.#probes.values()) probe.close();
    this.#probes.clear();
  }

  get #hasFailure(): boolean {
    const probes = [...this.#probes.values()];
    return probes.some(({ isFailing }) => isFailing) || this.#parts.hasPeerFailure();
  }

  #round(): void {
    const { clock, roundMs, isUrgent, onRound } = this.#parts;
    this.#timer = clock.after(roundMs, () => this.#round());
    this.updateTargets();
    this.#rounds += 1;
    const hasFailure = this.#hasFailure;
    for (const [node, probe] of this.#probes) {
      const interval = intervalRounds[isUrgent(node) ? 'urgent' : 'other'];
      probe.round(hasFailure || this.#rounds % interval === 0);
    }
    onRound();
  }
}

class AddressProbe {
  readonly address: string;
  result: AddressResult | undefined;
  readonly #node: NodeId;
  readonly #parts: ProbeParts;
  #connection: ProbeConnection | undefined;
  #request: AbortController | undefined;
  #failedRounds = 0;
  #successCount = 0;
  /** Rounds without a request since the last success. */
  #skippedRounds = 0;
  #failure: string | undefined;

  constructor(node: NodeId, address: string, parts: ProbeParts) {
    this.address = address;
    this.#node = node;
    this.#parts = parts;
    void this.#send();
  }

  /** Whether a request has failed, or has been unanswered for a whole round. */
  get isFailing(): boolean {
    return this.#failure !== undefined || this.#failedRounds > 1;
  }

  /** Withdraws an old success, so that leadership does not move to a node that has become unreachable too. */
  refresh(): void {
    if (this.#skippedRounds < intervalRounds.urgent) return;
    this.#skippedRounds = 0;
    this.result = undefined;
    if (this.#request === undefined) void this.#send();
  }

  /** After a success, the next request waits for a round in which it is due. */
  round(isDue: boolean): void {
    const hasSucceeded = this.#request === undefined && this.#failure === undefined;
    if (hasSucceeded && !isDue) {
      this.#skippedRounds += 1;
      return;
    }
    if (this.#failedRounds >= failedRoundsMin) this.#report(this.#failure ?? silence);
    this.#failedRounds += 1;
    if (this.#failedRounds % reconnectRounds === 0) this.close();
    if (this.#request === undefined) void this.#send();
  }

  close(): void {
    this.#request?.abort(new LogLogError('CANCELLED', 'the probe was cancelled'));
    this.#connection?.close();
    this.#request = this.#connection = undefined;
  }

  async #send(): Promise<void> {
    const { signal } = (this.#request = new AbortController());
    const failure = await this.#check(signal);
    if (signal.aborted) return;
    this.#request = undefined;
    this.#failure = failure;
    if (failure !== undefined) return;
    this.#failedRounds = this.#skippedRounds = 0;
    this.#successCount += 1;
    this.#report(undefined);
  }

  /** Returns why the address does not lead to the node. */
  async #check(signal: AbortSignal): Promise<string | undefined> {
    const { network, clusterId } = this.#parts;
    const size = this.#successCount % jumboInterval === 0 ? 'jumbo' : 'usual';
    const request = { clusterId, padding: ' '.repeat(paddingBytes[size]) };
    try {
      this.#connection ??= network.open(this.address);
      const { nodeId } = await this.#connection.service.status(request, signal);
      return nodeId === this.#node ? undefined : `the address leads to node ${nodeId}`;
    } catch (error) {
      const { code, message } = asLogLogError(error);
      // An overloaded node has answered.
      return code === 'RESOURCE_EXHAUSTED' ? undefined : message.slice(0, problemLengthMax);
    }
  }

  #report(problem: string | undefined): void {
    if (this.result !== undefined && this.result.problem === problem) return;
    this.result = { node: this.#node, ...(problem !== undefined && { problem }) };
    this.#parts.onChange();
  }
}
