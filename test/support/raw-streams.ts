/** Streams of a producer driven message by message, for what our own client would never do. */
import { encodeEntries } from '../../proto/entries.js';
import type { LogLogError } from '../../proto/errors.js';
import type {
  Acknowledgement,
  LogLogService,
  StagedBody,
  StageHello,
  UploadStream,
  WriteBatch,
  WriteHello,
  WriteReply,
} from '../../proto/service.js';
import { protocolVersions } from '../../proto/versions.js';

/** Waits for a condition, in virtual or in real time. */
export type Until = (what: string, condition: () => boolean) => Promise<void>;

/** More than any node may take without a pause. */
const messagesMax = 1000;

export const session = 1001;

type Welcome = Extract<WriteReply, { type: 'welcome' }>;

/** A batch of one entry. */
export function dataBatch(
  sequence: number,
  entry: string | Buffer,
  more: Partial<WriteBatch> = {},
): WriteBatch {
  const body = encodeEntries([Buffer.from(entry)]);
  return { kind: 'data', sequence, stagedAt: [], body, ...more };
}

/** The body of the same batch, for the other nodes. */
export function stagedBody(epoch: number, sequence: number, entry: string | Buffer): StagedBody {
  return { epoch, sequence, body: encodeEntries([Buffer.from(entry)]) };
}

abstract class RawStream<Message> {
  closed: { readonly error: LogLogError | undefined } | null = null;
  drains = 0;
  protected abstract readonly stream: UploadStream<Message>;
  protected readonly until: Until;

  constructor(until: Until) {
    this.until = until;
  }

  /** False asks to wait for `drains` to rise. */
  send(message: Message): boolean {
    return this.stream.send(message);
  }

  /** Sends messages in sequence until it is asked to wait; returns how many it has sent. */
  sendUntilFull(messageOf: (sequence: number) => Message): number {
    for (let sequence = 1; sequence <= messagesMax; sequence += 1) {
      if (!this.send(messageOf(sequence))) return sequence;
    }
    throw new Error(`${messagesMax} messages, and it does not ask to wait`);
  }

  finish(): void {
    this.stream.finish();
  }

  close(): void {
    this.stream.close();
  }

  /** Why the stream ended; undefined if all went well. */
  async ended(): Promise<LogLogError | undefined> {
    await this.until('the stream to end', () => this.closed !== null);
    return this.closed?.error;
  }

  protected get events() {
    return {
      onDrain: () => void (this.drains += 1),
      onClose: (error?: LogLogError) => void (this.closed = { error }),
    };
  }
}

export class RawWriter extends RawStream<WriteBatch> {
  welcome: Welcome | undefined;
  /** In the order in which they came. */
  readonly acknowledgements: Acknowledgement[] = [];
  readonly rejections = new Map<number, LogLogError>();
  protected readonly stream: UploadStream<WriteBatch>;

  constructor(service: LogLogService, until: Until, hello: Partial<WriteHello> = {}) {
    super(until);
    this.stream = service.write(
      { versions: protocolVersions, session, epoch: 0, ...hello },
      { ...this.events, onReply: (reply) => this.#onReply(reply) },
    );
  }

  /** The epoch of the session. */
  async opened(): Promise<number> {
    await this.until('the welcome', () => this.welcome !== undefined || this.closed !== null);
    if (this.welcome === undefined) throw this.closed?.error ?? new Error('no welcome');
    return this.welcome.epoch;
  }

  async acknowledged(sequence: number): Promise<Acknowledgement> {
    const find = () => this.acknowledgements.find((one) => one.sequence === sequence);
    await this.until(`batch ${sequence} to be acknowledged`, () => find() !== undefined);
    return find() as Acknowledgement;
  }

  async rejected(sequence: number): Promise<LogLogError> {
    const find = () => this.rejections.get(sequence);
    await this.until(`batch ${sequence} to be rejected`, () => find() !== undefined);
    return find() as LogLogError;
  }

  #onReply(reply: WriteReply): void {
    if (reply.type === 'welcome') this.welcome = reply;
    else if (reply.type === 'rejected') this.rejections.set(reply.sequence, reply.error);
    else this.acknowledgements.push(...reply.acknowledgements);
  }
}

export class RawStager extends RawStream<StagedBody> {
  /** Sequences whose bodies the node has asked for. */
  readonly missing = new Set<number>();
  protected readonly stream: UploadStream<StagedBody>;

  constructor(service: LogLogService, until: Until, hello: Partial<StageHello> = {}) {
    super(until);
    this.stream = service.stage(
      { versions: protocolVersions, session, ...hello },
      {
        ...this.events,
        onReply: (reply) => {
          if (reply.type === 'missing') reply.sequences.forEach((one) => this.missing.add(one));
        },
      },
    );
  }
}
