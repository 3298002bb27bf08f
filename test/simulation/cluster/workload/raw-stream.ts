/** One stream to a leader over the simulated network, batch by batch: what no real client would do. */
import { LogLogError } from '../../../../proto/errors.js';
import { entryLengthBytes, headerBytes } from '../../../../proto/limits.js';
import type {
  Acknowledgement,
  StagedBody,
  UploadStream,
  WriteBatch,
  WriteReply,
} from '../../../../proto/service.js';
import { protocolVersions } from '../../../../proto/versions.js';
import type { Actor } from './actor.js';
import { fingerprintOf } from './made-entries.js';
import type { OpenAppend } from './recorder.js';
import { outcomeOf } from './recorder.js';

const answerMsMax = 10_000;

type Answer = Acknowledgement | LogLogError;

function serviceAt(actor: Actor, address: string) {
  const transport = actor.world.cluster.clients.transport(actor.name, actor.clock);
  return transport.open(address).service;
}

export class RawStream {
  readonly #actor: Actor;
  readonly #stream: UploadStream<WriteBatch>;
  /** By sequence; the welcome is 0. */
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  readonly #epoch: Promise<Answer>;
  #closed: LogLogError | undefined;

  constructor(actor: Actor, address: string, session: number, epoch = 0) {
    this.#actor = actor;
    this.#epoch = this.#answerTo(0);
    this.#stream = serviceAt(actor, address).write(
      { versions: protocolVersions, producer: actor.name, session, epoch },
      {
        onReply: (reply) => this.#onReply(reply),
        onDrain: () => undefined,
        onClose: (error) => this.#end(error ?? new LogLogError('CLOSED', 'the stream has ended')),
      },
    );
  }

  /** The session's epoch, if somebody who leads has answered. */
  async opened(): Promise<number | undefined> {
    const answer = await this.#epoch;
    return answer instanceof LogLogError ? undefined : answer.offset;
  }

  /** Sends a batch; what is never answered is not known. */
  async order(batch: WriteBatch): Promise<Answer> {
    if (this.#closed !== undefined) return this.#closed;
    const answer = this.#answerTo(batch.sequence);
    this.#stream.send(batch);
    return answer;
  }

  close(): void {
    this.#stream.close();
  }

  async #answerTo(sequence: number): Promise<Answer> {
    const unanswered = new LogLogError('DEADLINE', 'no answer', { outcome: 'unknown' });
    const late = this.#actor.world.cluster.sleep(answerMsMax).then(() => unanswered);
    const answer = new Promise<Answer>((done) => this.#waiting.set(sequence, done));
    const first = await Promise.race([answer, late]);
    this.#waiting.delete(sequence);
    return first;
  }

  #onReply(reply: WriteReply): void {
    const answer = (sequence: number, one: Answer) => this.#waiting.get(sequence)?.(one);
    if (reply.type === 'rejected') answer(reply.sequence, reply.error);
    else if (reply.type === 'acknowledged') {
      for (const one of reply.acknowledgements) answer(one.sequence, one);
    } else {
      answer(0, { sequence: 0, offset: reply.epoch, end: reply.epoch });
    }
  }

  #end(error: LogLogError): void {
    this.#closed = error;
    const unknown = new LogLogError(error.code, error.message, { outcome: 'unknown' });
    for (const answer of this.#waiting.values()) answer(unknown);
  }
}

/** A stream of bodies, which nobody answers. */
export function openStage(
  actor: Actor,
  address: string,
  session: number,
): UploadStream<StagedBody> {
  const ignore = () => undefined;
  return serviceAt(actor, address).stage(
    { versions: protocolVersions, producer: actor.name, session },
    { onReply: ignore, onDrain: ignore, onClose: ignore },
  );
}

/** Notes the answer to a batch that holds this one entry. */
export function settleRaw(append: OpenAppend, entry: Buffer, answer: Answer): void {
  if (answer instanceof LogLogError) return append.end(outcomeOf(answer));
  const offset = answer.offset + headerBytes;
  if (answer.end !== offset + entryLengthBytes + entry.length) {
    throw new Error(`${fingerprintOf(entry)} was acknowledged from ${offset} to ${answer.end}`);
  }
  append.end({ type: 'acknowledged', offsets: [offset], end: answer.end });
}
