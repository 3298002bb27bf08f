/**
 * One client's stream of bodies for the staging pool, so that the leader need not send them to this node.
 * Nothing depends on it: a body that does not come, or is wrong, comes from the leader. When the pool is
 * full, the session keeps one more body and asks the client to wait, so that memory is bounded.
 */
import type { ProducerId } from '../../../proto/batch.js';
import { LogLogError } from '../../../proto/errors.js';
import type {
  StagedBody,
  StageHello,
  StageReply,
  UploadHandlers,
  UploadStream,
} from '../../../proto/service.js';
import type { LeaderChange } from '../../../proto/node-status.js';
import { producerIdOf } from '../../log/producers.js';
import type { PoolClient, StagedUpload, StagingPool } from './staging-pool.js';

export interface StageSessionParts {
  readonly pool: Pick<StagingPool, 'client'>;
  /** A body was staged: a reference may wait for it. */
  readonly onStaged: () => void;
  /** Whether this node's log has the batch already. */
  isPast(batch: { producer: ProducerId; epoch: number; sequence: number }): boolean;
  onClose(session: StageSession): void;
}

export class StageSession implements UploadStream<StagedBody> {
  readonly #producer: ProducerId;
  readonly #handlers: UploadHandlers<StageReply>;
  readonly #parts: StageSessionParts;
  readonly #client: PoolClient;
  /** The body that was rejected because the pool was full. */
  #held: StagedUpload | null = null;
  #isFinished = false;
  #isClosed = false;

  constructor(
    hello: StageHello,
    welcome: Omit<Extract<StageReply, { type: 'welcome' }>, 'type'>,
    handlers: UploadHandlers<StageReply>,
    parts: StageSessionParts,
  ) {
    this.#producer = producerIdOf(hello);
    this.#handlers = handlers;
    this.#parts = parts;
    this.#client = parts.pool.client(() => this.#retryHeld());
    queueMicrotask(() => this.#reply({ type: 'welcome', ...welcome }));
  }

  send(body: StagedBody): boolean {
    const upload = { ...body, producer: this.#producer };
    if (this.#isClosed || this.#parts.isPast(upload)) return true;
    return this.#stage(upload);
  }

  finish(): void {
    this.#isFinished = true;
    if (this.#held === null) queueMicrotask(() => this.end());
  }

  /** Called when the client closes the stream. */
  close(): void {
    this.end();
  }

  /** Ends the stream: with an error if this node ends it, and without one if the client does. */
  end(error?: LogLogError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#held = null;
    this.#client.close();
    this.#parts.onClose(this);
    this.#handlers.onClose(error);
  }

  leaderChanged(change: LeaderChange): void {
    this.#reply({ type: 'leader', change });
  }

  /** Asks for a body again, if this is its producer's stream. */
  requestBody(producer: ProducerId, sequence: number): void {
    if (producer === this.#producer) this.#reply({ type: 'missing', sequences: [sequence] });
  }

  #reply(reply: StageReply): void {
    if (!this.#isClosed) this.#handlers.onReply(reply);
  }

  #stage(upload: StagedUpload): boolean {
    if (this.#held !== null) {
      const reason = 'the client ignored backpressure and exceeded its staging quota';
      this.end(new LogLogError('RESOURCE_EXHAUSTED', reason));
      return true;
    }
    if (this.#client.stage(upload) === 'full') {
      this.#held = upload;
      return false;
    }
    this.#parts.onStaged();
    return true;
  }

  #retryHeld(): void {
    const held = this.#held;
    if (held === null) return;
    this.#held = null;
    if (!this.#stage(held)) return;
    if (this.#isFinished) this.end();
    else this.#handlers.onDrain();
  }
}
