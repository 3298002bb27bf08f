/**
 * The workload and its ledger. Writers fill new streams, and delete the oldest ones to keep the live data constant.
 * A stream whose writer fails is left as it is, so no append is ever retried.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Failure, Request } from './application.js';
import type { Application } from './nodes.js';
import { exitedCode } from './nodes.js';

const retryMs = 100;
const stallMsMax = 90_000;

export interface Workload {
  readonly live: number;
  readonly stream: number;
  readonly append: number;
  readonly concurrency: number;
}

export class Churn {
  writtenBytes = 0;
  latencyMsMax = 0;
  /** Writes and deletions that failed for lack of space. */
  refusals = 0;
  /** By code, with the first message. Calls to a killed process are not counted. */
  readonly failures = new Map<string, { count: number; readonly message: string }>();
  readonly problems: string[] = [];
  readonly #nodes: readonly Application[];
  readonly #workload: Workload;
  readonly #signal: AbortSignal;
  /** Acknowledged bytes of the streams that have no writer, oldest first. */
  readonly #ledger = new Map<number, number>();
  #liveBytes = 0;
  #lastStream = 0;
  #progressMs = 0;

  constructor(nodes: readonly Application[], workload: Workload, signal: AbortSignal) {
    this.#nodes = nodes;
    this.#workload = workload;
    this.#signal = signal;
  }

  /** Resolves when no call is in progress. */
  async writeUntil(isDone: () => boolean): Promise<void> {
    await this.#inParallel(async (writer) => {
      while (!isDone()) {
        await this.#fill(writer);
        while (this.#liveBytes > this.#workload.live) await this.#deleteOldest(writer);
      }
    });
  }

  async deleteAll(): Promise<void> {
    await this.#inParallel(async (writer) => {
      while (this.#ledger.size > 0) await this.#deleteOldest(writer);
    });
  }

  /** Reads every live stream on every node. No write may be in progress. */
  async verify(): Promise<void> {
    for (const node of this.#nodes) {
      const { failure, problems = [] } = await this.#guarded(
        node.call({ op: 'verify', streams: [...this.#ledger] }),
      );
      const found = failure === undefined ? problems : [`${failure.code} ${failure.message}`];
      this.problems.push(...found.map((problem) => `${node.id}: ${problem}`));
    }
  }

  async #inParallel(work: (writer: number) => Promise<void>): Promise<void> {
    this.#progressMs = performance.now();
    const writers = Array.from({ length: this.#workload.concurrency }, (_, i) => work(i));
    await this.#guarded(Promise.all(writers));
  }

  /** Rejects on an interruption, a crash or a stall. */
  async #guarded<T>(work: Promise<T>): Promise<T> {
    this.#progressMs = performance.now();
    let timer: NodeJS.Timeout | undefined;
    const stopped = new Promise<never>((_, reject) => {
      timer = setInterval(() => {
        const reason = this.#stopReason();
        if (reason !== undefined) reject(reason);
      }, retryMs);
    });
    return Promise.race([work, stopped]).finally(() => clearInterval(timer));
  }

  #stopReason(): Error | undefined {
    const crashed = this.#nodes.find(({ crashes }) => crashes > 0);
    if (crashed !== undefined) return new Error(`${crashed.id} has crashed`);
    if (this.#signal.aborted) return new Error('interrupted');
    if (performance.now() - this.#progressMs < stallMsMax) return undefined;
    return new Error(`no progress for ${stallMsMax / 1000} s`);
  }

  async #fill(writer: number): Promise<void> {
    const stream = ++this.#lastStream;
    const { stream: bytes, append: appendBytes } = this.#workload;
    const request: Request = { op: 'fill', stream, bytes, appendBytes };
    const node = await this.#nodeFor(writer);
    let length = 0;
    const { failure } = await node.call(request, (acknowledged) => {
      length += acknowledged.bytes;
      this.writtenBytes += acknowledged.bytes;
      this.latencyMsMax = Math.max(this.latencyMsMax, acknowledged.latencyMs);
      this.#progressMs = performance.now();
    });
    this.#ledger.set(stream, length);
    this.#liveBytes += length;
    if (failure !== undefined) await this.#backOff(failure);
  }

  async #deleteOldest(writer: number): Promise<void> {
    const [oldest] = this.#ledger;
    if (oldest === undefined) return;
    const [stream, length] = oldest;
    this.#ledger.delete(stream);
    this.#liveBytes -= length;
    for (;;) {
      const { failure } = await (await this.#nodeFor(writer)).call({ op: 'delete', stream });
      if (failure === undefined) break;
      await this.#backOff(failure);
    }
    this.#progressMs = performance.now();
  }

  async #nodeFor(writer: number): Promise<Application> {
    for (;;) {
      const reason = this.#stopReason();
      if (reason !== undefined) throw reason;
      const ready = this.#nodes.filter(({ isReady }) => isReady);
      const node = ready[writer % ready.length];
      if (node !== undefined) return node;
      await sleep(retryMs);
    }
  }

  async #backOff({ code, message }: Failure): Promise<void> {
    if (code === exitedCode) return;
    if (code === 'RESOURCE_EXHAUSTED' || /space|ENOSPC|disk.* full/i.test(`${code} ${message}`))
      this.refusals += 1;
    const known = this.failures.get(code) ?? { count: 0, message };
    known.count += 1;
    this.failures.set(code, known);
    await sleep(retryMs);
  }
}
