/** The kinds of caller in a run: busy, idle until some moment, and only waiting. */
import assert from 'node:assert/strict';
import { deferred } from '../../../common/call-scope.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import type { Caller, Deployment } from './deployment.js';
import type { Feature } from './features.js';
import { features, namedLog, shardedPrefix } from './features.js';
import { Feed, Recorder } from './recorder.js';

const periodMs = 1000;

/** Long enough that a fault finds a worker waiting. */
const sparsePeriodMs = 6000;

/** Longer than the default deadline of a call. */
const drainMsMax = 35_000;

export class Workload {
  readonly recorder: Recorder;
  /** The mean time between the calls of a busy caller to one feature. */
  periodMs = periodMs;
  readonly #deployment: Deployment;
  readonly #only: readonly string[] | undefined;
  readonly #releases: (() => Promise<void>)[] = [];
  readonly #contended = { isHeld: false, fence: 0 };

  /** `only` selects features by name. */
  constructor(deployment: Deployment, only?: readonly string[]) {
    this.#deployment = deployment;
    this.#only = only;
    this.recorder = new Recorder(deployment);
  }

  get #features(): Feature[] {
    return features.filter(({ name }) => this.#includes(name));
  }

  async createLogs(): Promise<void> {
    const { client, streams } = await this.#deployment.caller('setup');
    await client.logs.create(namedLog);
    await streams.shard(shardedPrefix, { logs: 1 });
    await streams.close();
    await client.close();
  }

  /** Writes and follows a feed of each feature, holds a lock, and contends for another. */
  async addBusy(name: string, node?: SimulatedNode): Promise<Caller> {
    const { recorder } = this;
    const caller = await this.#deployment.caller(name, node);
    for (const feature of this.#features) await this.#writeAndFollow(feature, caller);
    if (!this.#includes('lock')) return caller;
    this.#releases.push(await this.#hold(caller, name));
    recorder.repeat(
      caller,
      'lock',
      () => this.periodMs,
      () => this.#contend(caller),
    );
    return caller;
  }

  /** Uses streams through a replica in the caller's thread, which is the default of `Streams.open`. */
  async addReplica(name: string, node: SimulatedNode): Promise<void> {
    const caller = await this.#deployment.caller(name, node, { replica: true });
    for (const feature of this.#features)
      if (['stream', 'sharded', 'group'].includes(feature.name))
        await this.#writeAndFollow(feature, caller);
  }

  /** Uses each feature once, with a client for each. They make no further call until the returned function is called. */
  async addIdle(name: string, node?: SimulatedNode): Promise<() => void> {
    const { recorder } = this;
    const starts: (() => void)[] = [];
    for (const feature of this.#features) {
      const caller = await this.#deployment.caller(name, node);
      const feed = new Feed(recorder, name);
      const write = await feature.openWriter(recorder, caller, feed);
      await write(1);
      starts.push(() => {
        this.#follow(feature, caller, feed);
        recorder.repeat(
          caller,
          feature.name,
          () => sparsePeriodMs,
          (count) => write(count + 1),
        );
      });
    }
    return () => starts.forEach((start) => start());
  }

  /**
   * Adds callers that wait for what `source` writes. Each has a client of its own, so that no other call reveals the fault
   * to it. Returns the function that releases the locks for which they wait.
   */
  async addWaiting(
    source: Caller,
    places: ReadonlyMap<string, SimulatedNode | undefined>,
  ): Promise<() => void> {
    const { recorder } = this;
    for (const feature of this.#features) {
      const audiences = feature.hasWorker ? [...places].map((place) => [place]) : [[...places]];
      for (const [index, audience] of audiences.entries()) {
        const feed = new Feed(recorder, `source-${index}`);
        const write = await feature.openWriter(recorder, source, feed);
        for (const place of audience)
          this.#follow(feature, await this.#deployment.caller(...place), feed);
        recorder.repeat(
          source,
          feature.name,
          () => (feature.hasWorker ? sparsePeriodMs : this.periodMs),
          write,
        );
      }
    }
    const handovers: (() => Promise<void>)[] = [];
    for (const [name, node] of this.#includes('lock') ? places : []) {
      const release = await this.#hold(source, name);
      const waiter = await this.#deployment.caller(name, node);
      const feed = new Feed(recorder, name);
      const receive = feed.subscribe(waiter, 'lock handover');
      recorder.spawn(waiter, 'lock handover', () => waiter.locks.request(name, () => receive(1)));
      handovers.push(() => release().then(() => feed.acknowledge(1)));
      // A holder makes no call but the renewals of its lease.
      this.#releases.push(
        await this.#hold(await this.#deployment.caller(name, node), `${name}/held`),
      );
    }
    return () => handovers.forEach((handOver) => recorder.spawn(source, 'lock release', handOver));
  }

  /** Stops writing, and waits for the calls and deliveries in progress. */
  async finish(): Promise<void> {
    const deployment = this.#deployment;
    this.recorder.isOver = true;
    for (const release of this.#releases) void release();
    const endMs = deployment.nowMs + drainMsMax;
    while (this.recorder.isWaiting && deployment.nowMs < endMs) await deployment.cluster.sleep(100);
  }

  #includes(feature: string): boolean {
    return this.#only?.includes(feature) ?? true;
  }

  async #writeAndFollow(feature: Feature, caller: Caller): Promise<void> {
    const feed = new Feed(this.recorder, caller.name);
    const write = await feature.openWriter(this.recorder, caller, feed);
    this.#follow(feature, caller, feed);
    this.recorder.repeat(caller, feature.name, () => this.periodMs, write);
  }

  #follow(feature: Feature, caller: Caller, feed: Feed): void {
    this.recorder.spawn(caller, `${feature.name} reader`, () =>
      feature.follow(this.recorder, caller, feed),
    );
  }

  /** Resolves, once the lock is granted, with the function that releases it. */
  async #hold(caller: Caller, name: string): Promise<() => Promise<void>> {
    const [granted, released] = [deferred<void>(), deferred<void>()];
    const fail = (error: unknown) => this.recorder.fail(caller, 'lock held', error);
    const request = caller.locks
      .request(name, async ({ signal }) => {
        const onLost = () => fail(signal.reason);
        signal.addEventListener('abort', onLost);
        granted.resolve();
        await released.promise;
        signal.removeEventListener('abort', onLost);
      })
      .catch(fail);
    await Promise.race([granted.promise, request]);
    return () => {
      released.resolve();
      return this.recorder.time(caller, 'lock release', request);
    };
  }

  #contend(caller: Caller): Promise<void> {
    const lock = this.#contended;
    const request = caller.locks.request('contended', async ({ fence, signal }) => {
      assert.ok(!lock.isHeld && fence > lock.fence, 'the lock has two holders');
      [lock.isHeld, lock.fence] = [true, fence];
      await caller.sleep(20);
      lock.isHeld = false;
      signal.throwIfAborted();
    });
    return this.recorder.time(caller, 'lock contended', request);
  }
}
