/**
 * Pipelined appends without gaps, for `loglog append`. A writer continues after a failed entry. Here the first failure ends
 * the producer before it can send anything else, and the log orders a producer's batches by their sequence numbers. So no
 * append is stored unless all earlier ones are.
 */
import { Scope } from '../../common/call-scope.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { LogLogError } from '../../proto/errors.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import type { Appended } from './outgoing-batch.js';
import { noConditions, Submission } from './outgoing-batch.js';
import { Producer } from './producer.js';
import { intakeLimits } from './writer.js';

export interface PendingAppend {
  readonly durable: Promise<Appended>;
}

export class OrderedAppends {
  readonly #environment: ClusterView['environment'];
  readonly #producer: Producer;
  readonly #timeoutMs: number;
  /** The unsettled appends, oldest first. */
  readonly #pending = new Set<Scope>();
  #deadline: Scope | undefined;

  /** `timeoutMs` limits the wait for the next acknowledgement, so a slow link that makes progress fails no append. */
  constructor(cluster: ClusterView, timeoutMs: number) {
    this.#environment = cluster.environment;
    this.#producer = new Producer(cluster, intakeLimits({}), () => {});
    this.#timeoutMs = timeoutMs;
  }

  /**
   * Appends the entries atomically. Resolves when they are copied, and waits while too much is in flight. `durable`
   * reports a failure, which is the first failure of all for every later append.
   */
  async append(entries: readonly Uint8Array[]): Promise<PendingAppend> {
    const submission = new Submission(entries, noConditions);
    const scope = new Scope(this.#environment.clock, 'write', {});
    if (this.#pending.add(scope).size === 1) this.#restartDeadline();
    submission.onSettled = (error) => {
      scope.end();
      this.#pending.delete(scope);
      this.#restartDeadline();
      if (error !== undefined) this.#producer.end(error);
    };
    this.#producer.submit(submission, scope);
    const { durable } = submission;
    keepingAlive(durable, this.#environment).catch(() => {});
    await submission.taken.catch(() => {});
    await this.#producer.turn;
    return { durable };
  }

  #restartDeadline(): void {
    this.#deadline?.end();
    const [oldest] = this.#pending;
    if (oldest === undefined) return;
    this.#deadline = new Scope(this.#environment.clock, 'write', { timeoutMs: this.#timeoutMs });
    this.#deadline.onAbort((error) => oldest.abort(error));
  }

  /** Appends that are not durable yet fail with CLOSED. */
  close(): void {
    this.#producer.end(new LogLogError('CLOSED', 'writer is closed'));
  }
}
