/** A simulated cluster in which every node hosts jobs and locks, and the processes that use them. */
import assert from 'node:assert/strict';
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { quiet } from '../../common/logger.js';
import type { NodeOptions } from '../../index.js';
import { LogLogError, Streams } from '../../index.js';
import { Keys } from '../../records/keys/keys.js';
import { Locks } from '../../records/locks/locks.js';
import { callOf, RecordClient, resultOf } from '../../records/service/record-client.js';
import { HostedRecords } from './hosted-records.js';
import type { Session } from '../../records/service/session.js';
import type { OperationName, RequestOf, ResultOf } from '../../records/operations.js';
import { StoreDamaged } from '../../machine/failures.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import type { RelayedCall, RelayHost } from '../../proto/relay.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { checkStore, contentOf } from './store-invariants.js';

export const queue = 'bull:work';

export type NewJob = Partial<RequestOf<'add'>['jobs'][number]>;

/** It calls the machine as BullMQ's backend does. */
export class JobProcess {
  readonly name: string;
  readonly clock: ProcessClock;
  readonly client: Client;
  readonly jobs: RecordClient;
  readonly locks: Locks;
  readonly keys: Keys;
  isAlive = true;

  constructor(name: string, clock: ProcessClock, client: Client, host?: HostedRecords) {
    this.name = name;
    this.clock = clock;
    this.client = client;
    this.jobs = new RecordClient(client, undefined, host?.relay);
    this.locks = new Locks(this.jobs, { host: 'host', pid: 1, program: name });
    this.keys = new Keys(this.jobs);
  }

  async write<Name extends OperationName>(
    name: Name,
    request: RequestOf<Name>,
    session: Session = this.jobs.producers,
  ): Promise<ResultOf<Name>> {
    return resultOf<Name>(await session.send(callOf(name, request)));
  }

  /** Writes if the operation turns out to have an effect. */
  async read<Name extends OperationName>(
    name: Name,
    request: RequestOf<Name>,
  ): Promise<ResultOf<Name>> {
    const outcome = await this.jobs.read(callOf(name, request));
    if (outcome.refused !== 'needsWrite') return resultOf<Name>(outcome);
    return this.write(name, request, this.jobs.workers);
  }

  add(...jobs: NewJob[]): Promise<(string | null)[]> {
    const nowMs = this.clock.wallMs();
    const usual = { queue, name: 'job', data: '{}', options: '{}', timestamp: nowMs };
    return this.write('add', { jobs: jobs.map((job) => ({ ...usual, ...job })), nowMs });
  }

  async claim(token: string, lockMs: number): Promise<string | undefined> {
    const request = { queue, worker: { token, lockMs }, nowMs: this.clock.wallMs() };
    return (await this.read('claim', request)).claimed?.id;
  }

  async complete(id: string, token: string, keep: { count?: number } = {}): Promise<void> {
    const ending = { state: 'completed', returnValue: token, keep } as const;
    const request = { queue, id, token, nowMs: this.clock.wallMs(), ...ending };
    await this.write('finish', request, this.jobs.workers);
  }

  async awaitJob(): Promise<void> {
    const call = callOf('awaitJob', { queue, knownDueMs: 0 });
    const timeout = new AbortController();
    const timer = this.clock.after(5000, () => timeout.abort());
    await this.jobs.wait(call, queue, timeout.signal).finally(() => timer.cancel());
  }

  /** Never resolves if the process is killed. */
  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.clock.after(durationMs, resolve));
  }
}

interface Member {
  readonly process: JobProcess;
  readonly host: HostedRecords;
  disk: MemoryStateDisk | undefined;
  store?: KeyValueStore;
}

export class JobCluster {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;
  /** What the hosts have logged as errors: a replica that has stopped or diverged. */
  readonly errors: string[] = [];
  /** Decides whether the reply to a relayed call is lost after the call has taken effect. */
  losesReply: (call: RelayedCall) => boolean = () => false;
  /** How far all wall clocks have been set forward. */
  #jumpedMs = 0;
  readonly #members = new Map<string, Member>();
  #count = 0;

  static async start(seed: number, node: Partial<NodeOptions> = {}): Promise<JobCluster> {
    const jobs = new JobCluster(await SimulatedCluster.start({ seed, node }));
    for (const id of jobs.ids) jobs.#host(id);
    return jobs;
  }

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.admin = cluster.client('admin');
  }

  get ids(): string[] {
    return this.cluster.nodes.map(({ id }) => id);
  }

  get nowMs(): number {
    return this.cluster.clock.monotonicMs();
  }

  run<Value>(work: Promise<Value>): Promise<Value> {
    return this.cluster.clock.run(work);
  }

  /** The process of a node. */
  on(id: string): JobProcess {
    return this.#member(id).process;
  }

  /** A new process without a node. */
  outside(skewMs = 0): JobProcess {
    const name = `process ${(this.#count += 1)}`;
    const clock = new ProcessClock(this.cluster.clock, this.#jumpedMs + skewMs);
    return new JobProcess(name, clock, this.cluster.client(name, clock));
  }

  /** Undefined unless the node has opened its replica. */
  storeOf(id: string): KeyValueStore | undefined {
    return this.#member(id).store;
  }

  openStreams(id: string): Promise<Streams> {
    const { service } = this.cluster.node(id);
    const node = { id, client: () => this.#clientOn(id), [internal]: service.relays };
    return Streams.open(node);
  }

  kill(process: JobProcess): void {
    process.isAlive = false;
    process.clock.end();
    this.cluster.clients.leaveClient(process.name);
  }

  crash(id: string, seed = 1): void {
    this.cluster.node(id).crash(seed);
    this.kill(this.on(id));
  }

  /** `isAlone` starts a restored or recovered node, which is the only member. */
  async restart(
    id: string,
    { skewMs = 0, losesStore = false, isAlone = false } = {},
  ): Promise<void> {
    const node = this.cluster.node(id);
    const started = node.start(isAlone ? { peers: { [id]: node.peerAddress } } : {});
    node.clock.jump(this.#jumpedMs + skewMs);
    await started;
    this.#host(id, losesStore ? undefined : this.#member(id).disk);
  }

  /** The replica notices at its next read from disk, and rebuilds its store. */
  corrupt(id: string): void {
    this.#member(id).disk?.corrupt();
  }

  /** Sets the wall clocks of all nodes forward. */
  jump(byMs: number): void {
    this.#jumpedMs += byMs;
    for (const { clock } of this.cluster.nodes) clock.jump(byMs);
  }

  async snapshot(id: string): Promise<void> {
    await (await this.#member(id).host.open()).machine.snapshot({ timeoutMs: 5000 });
  }

  /** Throws unless all replicas are consistent and equal, and none has ever stopped or diverged. */
  async checkReplicas(): Promise<void> {
    const stores = await this.#settledStores();
    const contents = stores.map((store) => JSON.stringify(contentOf(store)));
    assert.deepEqual([contents.length, new Set(contents).size], [3, 1], 'replicas are equal');
    stores.forEach(checkStore);
    assert.deepEqual(this.errors, []);
  }

  /** Intact, and at the same offset. */
  async #settledStores(): Promise<KeyValueStore[]> {
    for (; ; await this.cluster.sleep(10)) {
      await Promise.all(this.ids.map((id) => this.on(id).jobs.ready()));
      const stores = this.ids.flatMap((id) => this.storeOf(id) ?? []);
      try {
        stores.forEach(contentOf);
        if (new Set(stores.map(({ applied }) => applied)).size === 1) return stores;
      } catch (error) {
        if (!(error instanceof StoreDamaged)) throw error;
      }
    }
  }

  #member(id: string): Member {
    const member = this.#members.get(id);
    assert.ok(member, `no node ${id}`);
    return member;
  }

  #clientOn(id: string): Client {
    const { clock, address } = this.cluster.node(id);
    const transport = this.cluster.clients.transport(`process on ${id}`, clock);
    const { random } = this.cluster;
    return createClient({ transport, clock, random, seeds: [address], localNode: id });
  }

  #host(id: string, disk?: MemoryStateDisk): void {
    const { clock, service } = this.cluster.node(id);
    const register: RelayHost['register'] = (name, handler) =>
      service.relays.register(name, async (call, signal) => {
        const reply = await handler(call, signal);
        if (!this.losesReply(call)) return reply;
        throw new LogLogError('UNAVAILABLE', 'the connection was lost', { outcome: 'unknown' });
      });
    const error = (fields: object, message: string) =>
      void this.errors.push(`${message} ${JSON.stringify(fields)}`);
    const client = this.#clientOn(id);
    const node = { id, client: () => this.#clientOn(id), [internal]: { register } };
    const host = new HostedRecords(node, {
      logger: { ...quiet, error },
      // A small cache, so that the store is written and read often.
      store: async () => {
        member.disk = new MemoryStateDisk(clock, member.disk);
        return (member.store = await KeyValueStore.open(member.disk, 32 * 1024));
      },
    });
    const process = new JobProcess(`process on ${id}`, clock, client, host);
    const member: Member = { process, host, disk };
    this.#members.set(id, member);
  }
}
