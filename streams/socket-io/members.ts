/**
 * The other instances, known without heartbeats. `hello` and `present` add one, and `gone` removes one. Those messages
 * age out of the stream, so each instance is also registered as a named consumer, where later instances find it.
 *
 * Failures are detected on demand: every instance answers a request or a `hello` at once, and the sender declares those
 * gone that stay silent. A live instance that reads this about itself joins again.
 *
 * A process that exits within seconds evicts no one, so its registration can stay until the stream's limit is reached.
 * The instance that then cannot register waits for the evictions.
 */
import { Backoff, sleep } from '../../common/call-scope.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { consumersMax } from '../state/consumers.js';
import type { Context } from './context.js';
import type { Outbox } from './outbox.js';
import type { Reader } from './reader.js';

/** Each round ends with a linearizable read, so an outage or a pause of this process counts as one at most. */
const roundMs = 500;
const silentRoundsMax = 5;

/** A busy instance sends `present` when it has read this much, and this time has passed, since it last did. */
const busyBytes = 512 * 2 ** 10;
const busyIntervalMs = 1000;

export class Members {
  readonly others = new Set<string>();
  readonly #context: Context;
  readonly #outbox: Outbox;
  readonly #reader: Reader;
  /** The instances that owe a message. */
  readonly #suspects = new Map<string, { rounds: number }>();
  #isWatching = false;
  #readBytes = 0;
  #presentMs = -Infinity;

  constructor(context: Context, outbox: Outbox, reader: Reader) {
    this.#context = context;
    this.#outbox = outbox;
    this.#reader = reader;
  }

  reset(registered: readonly string[]): void {
    this.others.clear();
    this.#suspects.clear();
    for (const instance of registered) this.add(instance);
  }

  add(instance: string): void {
    if (instance !== this.#context.id) this.others.add(instance);
  }

  remove(instance: string): void {
    this.others.delete(instance);
    this.#suspects.delete(instance);
  }

  heardFrom(instance: string): void {
    this.#suspects.delete(instance);
  }

  /** A request may be waiting behind a long burst, and its sender must not take the delay for a failure. */
  onLiveMessage(bytes: number): void {
    if ((this.#readBytes += bytes) < busyBytes) return;
    const { clock, leaving } = this.#context;
    const nowMs = clock.monotonicMs();
    if (nowMs - this.#presentMs < busyIntervalMs || leaving.aborted) return;
    this.#readBytes = 0;
    this.#presentMs = nowMs;
    this.#outbox.sendControl({ type: 'present' });
  }

  /** Called when a message that everyone answers has been stored. */
  expectAnswers(): void {
    for (const instance of this.others)
      if (!this.#suspects.has(instance)) this.#suspects.set(instance, { rounds: 0 });
    if (!this.#isWatching) void this.#watch();
  }

  async join(): Promise<void> {
    if (!(await this.#register())) await this.#registerAfterEvictions();
    if (!this.#context.leaving.aborted) this.#outbox.sendControl({ type: 'hello' });
  }

  /** Retries until the instance leaves. Never rejects. */
  async rejoin(): Promise<void> {
    const { clock, random, warnings, leaving } = this.#context;
    for (const backoff = new Backoff(random); !leaving.aborted;) {
      try {
        return await this.join();
      } catch (error) {
        if (!leaving.aborted) warnings.retrying(error);
        await sleep(clock, backoff.next(), leaving).catch(() => {});
      }
    }
  }

  /** Never rejects. */
  leave(): Promise<void> {
    this.#outbox.sendControl({ type: 'gone', instance: this.#context.id });
    return this.#unregister(this.#context.id);
  }

  /** False if the stream has reached its limit of consumers. */
  async #register(): Promise<boolean> {
    const { streams, path, id } = this.#context;
    try {
      await streams.consumer(path, id).save('now');
      return true;
    } catch (error) {
      if (asLogLogError(error).code === 'STREAM_CONFLICT') return false;
      throw error;
    }
  }

  async #registerAfterEvictions(): Promise<void> {
    const { streams, path, clock, leaving } = this.#context;
    // This includes the instances that are known to be gone, but whose registration has remained.
    const registered = (await streams.inspect(path))?.consumers.map(({ name }) => name) ?? [];
    leaving.throwIfAborted();
    for (const instance of registered) this.add(instance);
    this.#outbox.sendControl({ type: 'hello' });
    await this.#outbox.stored();
    await this.#reader.caughtUp(leaving);
    const silent = [...this.#suspects];
    while (silent.some(([instance, suspect]) => this.#suspects.get(instance) === suspect))
      await sleep(clock, roundMs, leaving);
    if (await this.#register()) return;
    const problem = `${path} has reached its limit of ${consumersMax} Socket.IO instances, and none could be evicted; stop some, or use another adapter name`;
    throw new LogLogError('STREAM_CONFLICT', problem);
  }

  /** After a failure the registration remains, until a later instance evicts it. */
  async #unregister(instance: string): Promise<void> {
    const consumer = this.#context.streams.consumer(this.#context.path, instance);
    await consumer.remove().catch(() => {});
  }

  async #watch(): Promise<void> {
    const { clock, detached } = this.#context;
    this.#isWatching = true;
    while (this.#suspects.size > 0 && !detached.aborted) {
      const round = [...this.#suspects];
      const isSilent = ([instance, suspect]: (typeof round)[number]): boolean =>
        this.#suspects.get(instance) === suspect;
      try {
        await sleep(clock, roundMs, detached);
        if (round.some(isSilent)) await this.#reader.caughtUp(detached);
      } catch {
        // Without a leader, no instance can answer.
        continue;
      }
      const dead: string[] = [];
      for (const [instance, suspect] of round.filter(isSilent))
        if ((suspect.rounds += 1) === silentRoundsMax) dead.push(instance);
      if (dead.length > 0) this.#context.warnings.evicted(dead);
      for (const instance of dead) void this.#evict(instance);
    }
    this.#isWatching = false;
  }

  /** The message comes last, so that the new registration of a live instance is not removed. */
  async #evict(instance: string): Promise<void> {
    await this.#unregister(instance);
    this.#outbox.sendControl({ type: 'gone', instance });
  }
}
