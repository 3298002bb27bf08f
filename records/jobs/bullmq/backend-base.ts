/** The identity, the lifecycle and the events of a BullMQ backend. The other parts of the interface extend it. */
import { hostname } from 'node:os';
import type { StreamReadRaw, WorkerOptions } from 'bullmq';
import { sleep, timeoutMsMax } from '../../../common/call-scope.js';
import { keepingAlive, noteDelivery } from '../../../common/keep-alive.js';
import { awaitedJobsOf } from './awaited-jobs.js';
import { LogLogError } from '../../../proto/errors.js';
import { shown } from '../../../common/option-types.js';
import type { EventId } from '../state/event-ring.js';
import { splitKey } from './child-queues.js';
import { whole } from './conversions.js';
import { closedConnection } from './errors.js';
import type { OrderedConnection } from './ordered-connection.js';
import { idleTimeoutMs } from './standing-waits.js';

export type BackendOptions = Partial<Omit<WorkerOptions, 'connection'>>;

type Listener = (...args: never[]) => void;

/** BullMQ repeats some calls at once after an error. */
const errorPauseMs = 1000;

/** BullMQ's names for the parts of a queue. They only identify: nothing is stored under them. */
const keyNames = [
  '',
  'active',
  'wait',
  'waiting-children',
  'paused',
  'id',
  'delayed',
  'prioritized',
]
  .concat([
    'stalled-check',
    'completed',
    'failed',
    'stalled',
    'repeat',
    'limiter',
    'meta',
    'events',
  ])
  .concat(['pc', 'marker', 'de']);

let announcements = 0;

export class BackendBase {
  readonly qualifiedName: string;
  protected readonly connection: OrderedConnection;
  protected readonly name: string;
  protected readonly options: BackendOptions;
  protected readonly prefix: string;
  /** False for the backends of a flow's queues, which share the connection of its producer. */
  readonly #ownsConnection: boolean;
  #ready: Promise<unknown> = Promise.resolve();
  /** Where a reader of new events begins. BullMQ asks for `$` until it has received one. */
  #newEvents: Promise<EventId> | undefined;

  constructor(
    connection: OrderedConnection,
    name: string,
    options: BackendOptions,
    ownsConnection: boolean,
  ) {
    this.connection = connection;
    this.name = name;
    this.options = options;
    this.prefix = options.prefix ?? 'bull';
    this.qualifiedName = `${this.prefix}:${name}`;
    this.#ownsConnection = ownsConnection;
  }

  get keys(): Record<string, string> {
    return Object.fromEntries(keyNames.map((key) => [key, this.toKey(key)]));
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`;
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    return splitKey(this.connection, key);
  }

  clientName(suffix = ''): string {
    return `${this.prefix}:${Buffer.from(this.name).toString('base64')}${suffix}`;
  }

  async waitUntilReady(): Promise<void> {
    await this.#ready;
  }

  /** Lists this backend among the clients of the queue, as a line of `field=value` pairs that BullMQ parses. */
  announce(name: string): void {
    const addr = `${hostname()}:${process.pid}`;
    const fields = { since: Date.now(), id: `${addr}/${(announcements += 1)}`, addr, name };
    const pairs = Object.entries(fields).map((pair) => pair.join('=').replaceAll(/\s/g, '_'));
    this.#ready = keepingAlive(
      this.connection.client.presence.set(this.connection, pairs.join(' ')),
    );
  }

  /** QueueEvents calls it before it reads. Once it is ready, it must receive every later event. */
  async setName(name: string): Promise<void> {
    if (this.closing !== undefined) return;
    this.announce(name);
    awaitedJobsOf(this.connection.client).addReader(this.connection, this.qualifiedName);
    this.#newEvents = undefined;
    this.#ready = Promise.allSettled([this.#ready, this.#startOfNewEvents()]);
    await this.#ready;
  }

  async getClientList(): Promise<string[]> {
    const lines = await this.connection.client.clientLines();
    const age = (_: string, sinceMs: string): string =>
      `age=${Math.max(0, Math.floor((Date.now() - Number(sinceMs)) / 1000))}`;
    return [lines.map((line) => line.replace(/^since=(\d+)/, age)).join('\n')];
  }

  get closing(): Promise<void> | undefined {
    return this.connection.closing;
  }

  async close(force = false): Promise<void> {
    if (this.#ownsConnection) await this.connection.close(force);
  }

  /** Writes that are in progress complete. */
  async disconnect(): Promise<void> {
    await this.close();
  }

  async disconnectBlocking(): Promise<void> {
    this.connection.interruptWaits();
  }

  async reconnectBlocking(): Promise<void> {
    this.connection.allowWaits();
  }

  on(event: string, listener: Listener): this {
    this.connection.on(event, listener as () => void);
    return this;
  }

  once(event: string, listener: Listener): this {
    this.connection.once(event, listener as () => void);
    return this;
  }

  removeListener(event: string, listener: Listener): this {
    this.connection.removeListener(event, listener as () => void);
    return this;
  }

  async publishEvent(fields: Record<string, string | number>, maxEvents: number): Promise<string> {
    const { event: name, ...rest } = fields;
    const event = [name, ...Object.entries(rest).flat()].map((field) => String(field ?? ''));
    const request = { queue: this.qualifiedName, event, keep: whole(maxEvents) };
    const { timeMs, number } = await this.connection.write('publishEvent', request);
    return `${timeMs}-${number}`;
  }

  async trimEvents(maxLength: number): Promise<number> {
    const request = { queue: this.qualifiedName, keep: whole(maxLength) };
    let total = 0;
    for (let count; (count = await this.connection.read('trimEvents', request)) > 0;)
      total += count;
    return total;
  }

  async readEvents(id: string, blockTimeout: number): Promise<StreamReadRaw> {
    if (this.connection.isInterrupted) throw closedConnection();
    const after = id === '$' ? await this.#startOfNewEvents() : eventIdOf(id);
    const request = { queue: this.qualifiedName, after };
    const { clock } = this.connection.client.caller;
    const timeoutMs = Math.min(idleTimeoutMs(clock, blockTimeout), timeoutMsMax);
    const found = await this.connection.wait('readEvents', request, (onTimeout) =>
      timeoutMs > 0 ? clock.after(timeoutMs, onTimeout) : undefined,
    );
    if (found === undefined || found === 'timeout') return null;
    // A reader that asks for all events expects only those that remain.
    if (found.hasLostResults || (found.isAfterGap && (id === '$' || after.timeMs > 0)))
      this.connection.emit('error', missedEvents(this.name));
    noteDelivery();
    const awaited = awaitedJobsOf(this.connection.client);
    for (const { event } of found.events) awaited.onEvent(this.qualifiedName, event);
    const entries = found.events.map(({ timeMs, number, event }): [string, string[]] => [
      `${timeMs}-${number}`,
      ['event', ...event],
    ]);
    return [[this.toKey('events'), entries]];
  }

  /** Throws the error after a pause, unless the backend is closed first. */
  protected async failSlowly(error: unknown): Promise<never> {
    const { clock, closing } = this.connection.client.caller;
    if (this.closing === undefined)
      await sleep(clock, errorPauseMs, closing).catch(() => undefined);
    throw error;
  }

  #startOfNewEvents(): Promise<EventId> {
    return (this.#newEvents ??= this.connection.read('lastEvent', {}).catch((error: unknown) => {
      this.#newEvents = undefined;
      throw error;
    }));
  }
}

function missedEvents(queue: string): LogLogError {
  const message =
    `QueueEvents of ${shown(queue)} fell behind, and has missed events that the queue no longer keeps; ` +
    'raise streams.events.maxLen, or keep jobs with large results for longer';
  return new LogLogError('OFFSET_TRIMMED', message);
}

function eventIdOf(id: string): EventId {
  const [, timeMs, number = 0] = /^(\d{1,15})(?:-(\d{1,15}))?$/.exec(id) ?? [];
  if (timeMs !== undefined) return { timeMs: Number(timeMs), number: Number(number) };
  const message = `lastEventId must be the ID of an event, such as 1700000000000-0, got ${shown(id)}`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}
