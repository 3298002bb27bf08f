/** Between requests and the state: commands go through the log, and reads see everything that was acknowledged before. */
import type { IncomingMessage } from 'node:http';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import type { KeyValues } from '../../machine/key-value-store.js';
import type { Machine } from '../../machine/machine.js';
import type { Reply } from '../rejected.js';
import { Rejected } from '../rejected.js';
import type { Applied } from '../state.js';
import { existingStream } from '../state.js';
import type { AppendCommand, StreamCommand } from '../stream-command.js';
import { encodeCommand } from '../stream-command.js';
import { expectedSequence } from '../stream-producers.js';
import type { StreamRecord } from '../stream-record.js';
import { deadlineMs, renewalFraction, streamAt } from '../stream-record.js';
import { DataEvents } from './data-events.js';
import { RequestBodies } from './request-bodies.js';
import type { Watchers } from './watchers.js';

/** While there is no leader, requests are held: not every client sends a request again after an error. */
const holdMs = 25_000;

/** Behind a load balancer, requests of one producer can overtake each other. An early one waits for so long. */
const earlyMsMax = 250;

const noBytes: Buffer = Buffer.alloc(0);

/** What `authorize` decides about. */
export interface StreamAccess {
  readonly action: 'create' | 'append' | 'read' | 'delete' | 'list';
  /** Below the base; for `list`, the prefix. */
  readonly path: string;
  /** The stream to fork from. */
  readonly source?: string | undefined;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  /** For whatever else matters, such as the certificate of the client. */
  readonly request: IncomingMessage;
}

/** Whether to allow it. `public` also lets shared caches keep what is read. */
export type Permission = boolean | 'public';

export interface GatewayParts {
  readonly machine: Machine<Applied>;
  readonly watchers: Watchers;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly longPollMs: number;
  readonly authorize: (access: StreamAccess) => Permission | Promise<Permission>;
  readonly logger: Logger | undefined;
}

export class Gateway {
  readonly parts: GatewayParts;
  readonly bodies = new RequestBodies();
  readonly events = new DataEvents();

  constructor(parts: GatewayParts) {
    this.parts = parts;
  }

  get store(): KeyValues {
    return this.parts.machine.store;
  }

  async submit(command: StreamCommand, bytes: Buffer = noBytes): Promise<Reply> {
    const entry = encodeCommand(command, bytes);
    const { reply } = await this.parts.machine.submit(entry, { timeoutMs: holdMs });
    return reply;
  }

  async append(command: AppendCommand, bytes: Buffer): Promise<Reply> {
    const reply = await this.submit(command, bytes);
    const isEarly = reply.producer?.expected !== undefined && (await this.#isDue(command));
    return isEarly ? this.submit(command, bytes) : reply;
  }

  /** Resolves with true when the requests before this one have been applied. */
  async #isDue({ path, producer }: AppendCommand): Promise<boolean> {
    const { clock, watchers } = this.parts;
    const endMs = clock.monotonicMs() + earlyMsMax;
    for (;;) {
      const stream = streamAt(this.store, path);
      if (stream === undefined || producer === undefined) return false;
      const expected = expectedSequence(this.store, stream, producer, clock.wallMs());
      if (expected === undefined || expected >= producer.sequence) return true;
      const leftMs = endMs - clock.monotonicMs();
      if (leftMs <= 0) return false;
      await watchers.wait(path, leftMs);
    }
  }

  /** After it, this node has everything that was acknowledged before the call. */
  barrier(): Promise<void> {
    return this.parts.machine.barrier({ timeoutMs: holdMs });
  }

  /** The stream with everything that was acknowledged before the call. Throws 404 or 410 if there is none. */
  async current(path: string, isRead: boolean): Promise<StreamRecord> {
    await this.barrier();
    const stream = existingStream(this.store, path);
    if (!this.needsTouch(stream, isRead)) return stream;
    const reply = await this.submit({ op: 'touch', path, isRead });
    if (reply.stream !== undefined && reply.status < 300) return reply.stream;
    throw new Rejected(reply.status, reply.message ?? '');
  }

  /** Only the log knows whether a stream has expired: clocks differ. */
  needsTouch(stream: StreamRecord, isRead: boolean): boolean {
    const nowMs = this.parts.clock.wallMs();
    if (nowMs >= deadlineMs(stream)) return true;
    const { ttlSeconds, expiresMs, usedMs } = stream;
    if (!isRead || ttlSeconds === undefined || expiresMs !== undefined) return false;
    return nowMs - usedMs >= ttlSeconds * 1000 * renewalFraction;
  }

  async authorize(access: StreamAccess): Promise<Permission> {
    const permission = await this.parts.authorize(access);
    if (permission === false)
      throw new Rejected(403, `permission denied for action '${access.action}'`);
    return permission;
  }
}
