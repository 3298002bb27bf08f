/**
 * One producer's stream to the leader, where every exact append begins. Batches are ordered as they come
 * and answered in the same order. What the log forbids is a rejection of that batch alone. Whatever else
 * goes wrong ends the stream: the client opens another one and sends again what has no answer.
 *
 * No late copy of a batch can be ordered after the batches that follow it. The client sends nothing before
 * the welcome, which ends the producer's older streams, and all streams end when this node stops leading.
 */
import type { ProducerId } from '../../../proto/batch.js';
import { noKey, sumsOf } from '../../../proto/batch.js';
import { checkEntries } from '../../../proto/entries.js';
import { asLogLogError, withSafeRetry, LogLogError, withOutcome } from '../../../proto/errors.js';
import {
  bodyBytesMax,
  entryLengthBytes,
  producerBatchesMax,
  tokenBytesMax,
} from '../../../proto/limits.js';
import type {
  Acknowledgement,
  UploadHandlers,
  UploadStream,
  WriteBatch,
  WriteHello,
  WriteReply,
} from '../../../proto/service.js';
import type { Producer } from '../../log/producers.js';
import { producerIdOf } from '../../log/producers.js';
import type { AppendResult, Orderer } from './orderer.js';

export interface WriteSessionParts {
  readonly orderer: Pick<Orderer, 'openSession' | 'submit' | 'hasRoom' | 'onRoom' | 'forget'>;
  /** The producer can write from now on: its older streams have to end. */
  onOpen(session: WriteSession, producer: Producer): void;
  onClose(session: WriteSession): void;
}

type Welcome = Extract<WriteReply, { type: 'welcome' }>;

interface Unanswered {
  readonly sequence: number;
  answer: Exclude<AppendResult, { type: 'failed' }> | null;
}

export class WriteSession implements UploadStream<WriteBatch> {
  readonly producer: ProducerId;
  readonly session: number;
  readonly #isMachine: boolean;
  readonly #handlers: UploadHandlers<WriteReply>;
  readonly #parts: WriteSessionParts;
  /** In the order in which they came. */
  readonly #unanswered: Unanswered[] = [];
  #state: 'opening' | 'open' | 'closed' = 'opening';
  #epoch = 0;
  #lastSequence = 0;
  #isFinished = false;
  #flushIsDue = false;
  readonly #drain = () => this.#handlers.onDrain();

  constructor(
    hello: WriteHello,
    welcome: Pick<Welcome, 'version' | 'clusterId' | 'nodeId'>,
    handlers: UploadHandlers<WriteReply>,
    parts: WriteSessionParts,
  ) {
    this.producer = producerIdOf(hello);
    this.session = hello.session;
    this.#isMachine = hello.isMachine === true;
    this.#handlers = handlers;
    this.#parts = parts;
    void this.#open(hello, welcome);
  }

  send(batch: WriteBatch): boolean {
    if (this.#state === 'closed') return true;
    const misuse = this.#misuseOf(batch);
    if (misuse !== undefined) {
      this.end(new LogLogError('INVALID_ARGUMENT', misuse));
      return true;
    }
    this.#lastSequence = batch.sequence;
    const unanswered: Unanswered = { sequence: batch.sequence, answer: null };
    this.#unanswered.push(unanswered);
    this.#order(batch, unanswered);
    if (this.#parts.orderer.hasRoom) return true;
    this.#parts.orderer.onRoom(this.#drain);
    return false;
  }

  finish(): void {
    this.#isFinished = true;
    this.#closeIfDone();
  }

  /** Called when the client closes the stream. */
  close(): void {
    this.end();
  }

  /** Ends the stream: with an error if this node ends it, and without one if the client does. */
  end(error?: LogLogError): void {
    if (this.#state === 'closed') return;
    this.#flush();
    this.#state = 'closed';
    this.#parts.orderer.forget(this.#drain);
    this.#parts.onClose(this);
    const outcome = this.#unanswered.length > 0 ? 'unknown' : error?.outcome;
    this.#handlers.onClose(error && withSafeRetry(withOutcome(error, outcome ?? 'none')));
  }

  async #open(
    hello: WriteHello,
    welcome: Pick<Welcome, 'version' | 'clusterId' | 'nodeId'>,
  ): Promise<void> {
    try {
      const producer = await this.#parts.orderer.openSession(hello);
      if (this.#state === 'closed') return;
      const { epoch, last } = producer;
      this.#epoch = epoch;
      this.#state = 'open';
      this.#parts.onOpen(this, producer);
      this.#handlers.onReply({
        type: 'welcome',
        ...welcome,
        epoch,
        ...(last !== null && { last }),
      });
      this.#closeIfDone();
    } catch (error) {
      this.end(asLogLogError(error));
    }
  }

  /** Describes a protocol violation that concerns the whole stream, not just this batch. */
  #misuseOf({ sequence }: WriteBatch): string | undefined {
    if (this.#state === 'opening') return 'wait for the welcome before sending batches';
    if (!Number.isSafeInteger(sequence) || sequence < 1) {
      return `sequence must be between 1 and 2^53 - 1, got ${sequence}`;
    }
    if (this.#lastSequence !== 0 && sequence !== this.#lastSequence + 1) {
      return `batch ${sequence} must not follow batch ${this.#lastSequence}: sequence numbers must be consecutive`;
    }
    if (this.#unanswered.length < producerBatchesMax) return undefined;
    return `at most ${producerBatchesMax} batches may be unacknowledged`;
  }

  #order(batch: WriteBatch, unanswered: Unanswered): void {
    const done = (result: AppendResult) => this.#done(unanswered, result);
    const sums = sumsOf(batch.body);
    if (batch.checksum !== undefined && batch.checksum !== sums.bodyChecksum) {
      const reason = `batch ${batch.sequence} does not match its checksum`;
      return done({ type: 'failed', error: new LogLogError('BAD_CHECKSUM', reason) });
    }
    const checked = checkBatch(batch);
    if (checked instanceof LogLogError) return done({ type: 'rejected', error: checked });
    const identity = {
      producer: this.producer,
      epoch: this.#epoch,
      key: noKey,
      isMachine: this.#isMachine,
    };
    this.#parts.orderer.submit({ done, ...batch, ...checked, ...identity, ...sums });
  }

  #done(unanswered: Unanswered, result: AppendResult): void {
    if (this.#state === 'closed') return;
    // No later batch of the session can be accepted. Those before this one have been answered.
    if (result.type === 'failed' || (result.type === 'rejected' && isOver(result.error))) {
      return this.end(result.error);
    }
    unanswered.answer = result;
    // One commit answers many batches, and they share one reply.
    if (this.#flushIsDue) return;
    this.#flushIsDue = true;
    queueMicrotask(() => {
      this.#flushIsDue = false;
      this.#flush();
      this.#closeIfDone();
    });
  }

  /** Sends the answers that are next. */
  #flush(): void {
    if (this.#state !== 'open') return;
    const waiting = this.#unanswered.findIndex(({ answer }) => answer === null);
    const answered = this.#unanswered.splice(0, waiting < 0 ? Infinity : waiting);
    let acknowledgements: Acknowledgement[] = [];
    const acknowledge = () => {
      if (acknowledgements.length === 0) return;
      this.#handlers.onReply({ type: 'acknowledged', acknowledgements });
      acknowledgements = [];
    };
    for (const { sequence, answer } of answered) {
      if (answer?.type === 'committed') {
        const { offset, end, proof } = answer;
        acknowledgements.push({ sequence, offset, end, proof });
      } else if (answer?.type === 'rejected') {
        acknowledge();
        this.#handlers.onReply({ type: 'rejected', sequence, error: answer.error });
      }
    }
    acknowledge();
  }

  #closeIfDone(): void {
    if (this.#isFinished && this.#state === 'open' && this.#unanswered.length === 0) this.end();
  }
}

function isOver({ code }: LogLogError): boolean {
  return code === 'EPOCH_FENCED' || code === 'PRODUCER_EXPIRED';
}

/** Validates a batch independently of the state of the log. */
function checkBatch({
  kind,
  sequence,
  body,
}: WriteBatch): { kind: 'data' | 'fence'; entryCount: number } | LogLogError {
  if (kind === 'unknown') {
    const reason = `this node does not know the kind of batch ${sequence}; upgrade it`;
    return new LogLogError('INVALID_ARGUMENT', reason);
  }
  if (body.length > bodyBytesMax) {
    const reason = `a batch body may have at most ${bodyBytesMax} bytes, got ${body.length}`;
    return new LogLogError('BATCH_TOO_LARGE', reason, { limit: bodyBytesMax });
  }
  const checked = checkEntries(body);
  if (!checked.ok) {
    return new LogLogError('BAD_FRAMING', `invalid entries in the body: ${checked.reason}`);
  }
  if (checked.count === 0) return new LogLogError('EMPTY_APPEND', 'the batch has no entries');
  if (kind === 'fence' && (checked.count !== 1 || body.length - entryLengthBytes > tokenBytesMax)) {
    const reason = `a fencing token is one entry of at most ${tokenBytesMax} bytes`;
    return new LogLogError('INVALID_ARGUMENT', reason, { limit: tokenBytesMax });
  }
  return { kind, entryCount: checked.count };
}
