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
  readonly onChange: () => void;
  readonly onRound: () => void;
}

export class AddressProbes {
  readonly #parts: ProbeParts;
  readonly #probes = new Map<NodeId, AddressProbe>();
  #timer: Timer;

  constructor(parts: ProbeParts) {
    this.#parts = parts;
    this.#timer = parts.clock.after(parts.roundMs, () => this.#round());
  }

  /** Omits the nodes for which there is no result yet. */
  get results(): AddressResult[] {
    return [...this.#probes.values()].flatMap(({ result }) => result ?? []);
  }

  /** Starts to probe new targets, and forgets the former ones. */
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
  }

  close(): void {
    this.#timer.cancel();
    for (const probe of this.#probes.values()) probe.close();
    this.#probes.clear();
  }

  #round(): void {
    const { clock, roundMs, onRound } = this.#parts;
    this.#timer = clock.after(roundMs, () => this.#round());
    this.updateTargets();
    for (const probe of this.#probes.values()) probe.round();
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
  #failure: string | undefined;

  constructor(node: NodeId, address: string, parts: ProbeParts) {
    this.address = address;
    this.#node = node;
    this.#parts = parts;
    void this.#send();
  }

  round(): void {
    if (this.#failedRounds >= failedRoundsMin) this.#report(this.#failure ?? 'no response');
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
    this.#failedRounds = 0;
    this.#report(undefined);
  }

  /** Returns why the address does not lead to the node. */
  async #check(signal: AbortSignal): Promise<string | undefined> {
    const { network, clusterId } = this.#parts;
    try {
      this.#connection ??= network.open(this.address);
      const { nodeId } = await this.#connection.service.status({ clusterId }, signal);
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
