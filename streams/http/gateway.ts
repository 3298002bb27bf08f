/** Between requests and the state: commands go through the log, and reads see everything that was acknowledged before. */
import type { IncomingMessage } from 'node:http';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import { isPlainName } from '../../common/stream-names.js';
import type { KeyValues } from '../../machine/key-value-store.js';
import type { Machine } from '../../machine/machine.js';
import type { StreamData } from '../chunks.js';
import { resolvePosition } from '../command-positions.js';
import type { Reply } from '../rejected.js';
import { Rejected } from '../rejected.js';
import type { Applied } from '../state.js';
import { existingStream } from '../state.js';
import type { AppendCommand, StreamCommand } from '../stream-command.js';
import { encodeCommand } from '../stream-command.js';
import { issuedOffset } from '../stream-page.js';
import { expectedSequence } from '../stream-producers.js';
import type { StreamRecord } from '../stream-record.js';
import {
  deadlineMs,
  isOffsetOf,
  offsetToken,
  renewalFraction,
  streamAt,
} from '../stream-record.js';
import type { ColdReads } from '../tiering/cold-reads.js';
import type { Packer } from '../tiering/packer.js';
import { DataEvents } from './data-events.js';
import { RequestBodies } from './request-bodies.js';
import { storedPath } from './stored-names.js';
import { TtlRenewals } from './ttl-renewals.js';
import type { Watchers } from './watchers.js';

/** While there is no leader, requests are held: not every client sends a request again after an error. */
const holdMs = 25_000;
const hold = { timeoutMs: holdMs };

/** Behind a load balancer, requests of one producer can overtake each other. An early one waits for so long. */
const earlyMsMax = 250;

const noBytes: Buffer = Buffer.alloc(0);

/** What `authorize` decides about. */
export interface StreamAccess {
  readonly action: 'create' | 'append' | 'read' | 'delete' | 'list';
  /** Relative to the base, and percent-encoded as it was when the stream was created. For `list`, the prefix. */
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
  readonly cold: ColdReads;
  readonly packer: Packer;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly longPollMs: number;
  readonly catchUpBytesMax: number;
  readonly authorize: (access: StreamAccess) => Permission | Promise<Permission>;
  readonly logger: Logger | undefined;
}

export class Gateway {
  readonly parts: GatewayParts;
  readonly bodies = new RequestBodies();
  readonly events = new DataEvents();
  readonly renewals: TtlRenewals;
  /** Paths with a background `touch` command in flight. */
  readonly #touching = new Set<string>();

  constructor(parts: GatewayParts) {
    this.parts = parts;
    this.renewals = new TtlRenewals(parts.clock, (path) => void this.touchIfDue(path));
  }

  get store(): KeyValues {
    return this.parts.machine.store;
  }

  async submit(command: StreamCommand, bytes: Buffer = noBytes): Promise<Reply> {
    const { machine, cold, packer } = this.parts;
    if (bytes.length > 0 && packer.hot.isThrottled) await packer.hot.untilUnthrottled(holdMs);
    const { reply } = await machine.submit(encodeCommand(command, bytes), hold);
    if (!reply.needsPosition || (command.op !== 'create' && command.op !== 'append')) return reply;
    const resolved = await cold.read((data) => resolvePosition(data, command));
    return (await machine.submit(encodeCommand({ ...command, resolved }, bytes), hold)).reply;
  }

  /** Reads the stream as this replica has it now. `attempt` is repeated after tiered data has been loaded for it. */
  read<Result>(
    path: string,
    attempt: (data: StreamData, stream: StreamRecord) => Result,
  ): Promise<Result> {
    return this.parts.cold.read((data) => attempt(data, existingStream(this.store, path)));
  }

  async close(): Promise<void> {
    this.parts.watchers.close();
    this.parts.packer.close();
    await this.parts.machine.close();
  }

  /** The path under which the stream with this name is stored, or would be. */
  async resolve(path: string): Promise<string> {
    if (isPlainName(path) || streamAt(this.store, path) !== undefined) return path;
    await this.barrier();
    return storedPath(this.store, path);
  }

  /** Like `current`, but returns undefined for a missing stream and does not check expiry. */
  async find(path: string): Promise<StreamRecord | undefined> {
    await this.barrier();
    return streamAt(this.store, path);
  }

  append(command: AppendCommand, bytes: Buffer): Promise<Reply> {
    const isPlain = command.ifMatch === undefined && command.producer === undefined;
    return isPlain ? this.submit(command, bytes) : this.#appendConditionally(command, bytes);
  }

  async #appendConditionally(requested: AppendCommand, bytes: Buffer): Promise<Reply> {
    const { path, ifMatch } = requested;
    const command =
      ifMatch === undefined
        ? requested
        : { ...requested, ifMatch: await this.#ownOffset(path, ifMatch) };
    const reply = await this.submit(command, bytes);
    const isEarly = reply.producer?.expected !== undefined && (await this.#isDue(command));
    return isEarly ? this.submit(command, bytes) : reply;
  }

  /** A new fork ends at an offset of its source, but the state machine compares `If-Match` with the fork's own id. */
  async #ownOffset(path: string, offset: string): Promise<string> {
    const known = streamAt(this.store, path);
    if (known !== undefined && isOffsetOf(known, offset)) return offset;
    const stream = await this.find(path);
    const isTail = stream !== undefined && offset === issuedOffset(this.store, stream, stream.tail);
    return isTail ? offsetToken(stream, stream.tail) : offset;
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
    return this.parts.machine.barrier(hold);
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

  /** Renews or expires a stream on behalf of its live readers. Never rejects: the callers retry periodically. */
  async touchIfDue(path: string): Promise<void> {
    if (this.parts.watchers.isClosed || this.#touching.has(path)) return;
    this.#touching.add(path);
    try {
      const stream = streamAt(this.store, path);
      if (stream === undefined || !this.needsTouch(stream, true)) return;
      await this.submit({ op: 'touch', path, isRead: true });
    } catch (error) {
      this.parts.logger?.debug({ err: error }, 'stream TTL renewal failed');
    } finally {
      this.#touching.delete(path);
    }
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
