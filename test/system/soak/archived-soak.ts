/** The soak test of named logs, eviction, shards and tiering. One node is never restarted, so that its leaks accumulate. */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf } from '../../../testing/seeded-random.js';
import { archiveUrl, startSeaweed, withoutSeaweed } from '../../support/seaweed.js';
import { Ledger } from '../../support/ledger.js';
import { isDrained } from '../../support/status-report.js';
import type { Usage } from './fleet.js';
import { Fleet } from './fleet.js';
import { OperatedCluster } from './operated-cluster.js';
import type { SoakOptions } from './run-soak.js';

const mebibyte = 2 ** 20;
const retainBytes = 4 * mebibyte;

/** A log with streams is evicted only up to their latest snapshot, which is written every 64 MiB. */
const streamsLocalBytesMax = 96 * mebibyte;
const localBytesMax = 4 * retainBytes;

const logNames = ['orders', 'payments', 'audit', 'events'];
const shardedPrefix = 'chats/';
const shardCount = 2;

/** The default log and each shard have three streams. */
const paths = [
  ...[1, 2, 3].map((key) => `plain/${key}`),
  ...[1, 3, 4, 2, 8, 11].map((key) => `${shardedPrefix}${key}`),
];

/** With their packs, three streams fill 64 MiB of a log in about eight minutes. */
const sizes = { entryBytes: 16 * 1024, messageBytes: 96 * 1024 };
const entryIntervalMs = 1000;
const messageIntervalMs = 4000;
const sampleIntervalMs = 5000;
const disturbanceIntervalMs = 40_000;
const progressIntervalMs = 60_000;

const steadyNode = 'n1';

const commonFlags = Object.entries({
  'election-timeout': '3s',
  'segment-bytes': mebibyte,
  'retain-bytes': retainBytes,
  streams: '127.0.0.1:0',
  'streams-hot-bytes': 4 * mebibyte,
}).flatMap(([name, value]) => [`--${name}`, String(value)]);

export type ArchivedSoakOptions = Omit<SoakOptions, 'retainBytes' | 'writtenPerSecond'>;

export interface ArchivedSoakResult {
  ok: boolean;
  entries: number;
  messages: number;
  samples: number;
  killed: number;
  moved: number;
  /** By node. */
  usageAtStart: Record<string, Usage>;
  usageAtEnd: Record<string, Usage>;
  /** By log. */
  logs: Record<string, { bytes: number; evictedBytes: number }>;
  problems: string[];
}

export async function runArchivedSoak(options: ArchivedSoakOptions): Promise<ArchivedSoakResult> {
  if (withoutSeaweed !== false) throw new Error(`--archive ${withoutSeaweed}`);
  const teardowns: (() => unknown)[] = [];
  try {
    await startSeaweed({ teardown: (step) => void teardowns.unshift(step) });
    return await new ArchivedSoak(options).run();
  } finally {
    for (const step of teardowns) await step();
  }
}

class ArchivedSoak {
  readonly #options: ArchivedSoakOptions;
  readonly #dice: Dice;
  readonly #cluster: OperatedCluster;
  readonly #ledger = new Ledger(sizes);
  /** Ends the load; operations in progress complete. */
  readonly #stopped = new AbortController();
  readonly #result: ArchivedSoakResult = {
    ok: false,
    entries: 0,
    messages: 0,
    samples: 0,
    killed: 0,
    moved: 0,
    usageAtStart: {},
    usageAtEnd: {},
    logs: {},
    problems: [],
  };

  constructor(options: ArchivedSoakOptions) {
    this.#options = options;
    this.#dice = diceOf(options.random);
    const flags = [...commonFlags, '--archive', archiveUrl, '--archive-interval', '10s'];
    this.#cluster = new OperatedCluster(new Fleet(options.directory, flags), options.signal);
  }

  async run(): Promise<ArchivedSoakResult> {
    const result = this.#result;
    try {
      await this.#setUp();
      result.usageAtStart = await this.#usage();
      await this.#load();
      result.usageAtEnd = await this.#usage();
      this.#options.onProgress('reading every entry and message');
      await this.#ledger.checkAll(this.#cluster);
      await this.#checkEviction();
      await this.#checkArchive();
    } catch (error) {
      result.problems.push(String(error));
    } finally {
      await this.#cluster.close();
    }
    return { ...result, ...this.#ledger.counts, ok: result.problems.length === 0 };
  }

  async #setUp(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.fleet.found();
    await cluster.addLearner();
    await cluster.statusWith(({ isClean }) => isClean);
    for (const name of logNames)
      await this.#ledger.createLog(cluster, name, { retention: { retainBytes } });
    await cluster.shardAndTier(shardedPrefix, shardCount, retainBytes);
    for (const path of paths) await this.#ledger.createStream(cluster, path);
    await cluster.statusWith(({ isClean }) => isClean);
  }

  async #load(): Promise<void> {
    const { seconds, isCalm, onProgress } = this.#options;
    const cluster = this.#cluster;
    const ledger = this.#ledger;
    const loops = [
      ...ledger.logAppenders(cluster).map((append) => this.#every(entryIntervalMs, append)),
      ...ledger.streamAppenders(cluster).map((append) => this.#every(messageIntervalMs, append)),
      this.#every(sampleIntervalMs, async () => {
        await ledger.checkSample(cluster, this.#dice);
        this.#result.samples += 1;
      }),
      this.#every(progressIntervalMs, async () => {
        const usage = await cluster.fleet.usage(steadyNode);
        onProgress(JSON.stringify({ ...ledger.counts, [steadyNode]: usage }));
      }),
      ...(isCalm ? [] : [this.#every(4 * disturbanceIntervalMs, () => this.#disturb())]),
    ];
    await this.#pause(seconds * 1000);
    this.#stopped.abort();
    await Promise.all(loops);
  }

  /** Repeats `step` until the load ends. A failure ends the load. */
  async #every(intervalMs: number, step: () => Promise<void>): Promise<void> {
    try {
      while (!this.#stopped.signal.aborted) await Promise.all([step(), this.#pause(intervalMs)]);
    } catch (error) {
      this.#result.problems.push(String(error));
      this.#stopped.abort();
    }
  }

  async #pause(ms: number): Promise<void> {
    const signal = AbortSignal.any([this.#stopped.signal, this.#options.signal]);
    await sleep(ms, undefined, { signal }).catch(() => undefined);
    if (this.#options.signal.aborted) this.#stopped.abort();
  }

  /** The log returns to its nodes, so that each node ends with the replicas that it started with. */
  async #disturb(): Promise<void> {
    const cluster = this.#cluster;
    const { fleet } = cluster;
    const { logs } = await cluster.insist(({ client }) => client.logs.list());
    const { name, nodes } = this.#dice.pick(logs);
    const leaving = this.#dice.pick(nodes);
    const others = fleet.ids.filter((id) => id !== leaving);
    await this.#pause(disturbanceIntervalMs);
    await this.#move(name, others);
    await this.#pause(disturbanceIntervalMs);
    const victim = this.#dice.pick(fleet.ids.filter((id) => id !== steadyNode));
    this.#options.onProgress(`killing ${victim}`);
    await fleet.kill(victim);
    await this.#pause(this.#dice.below(10_000));
    await fleet.restart(victim);
    this.#result.killed += 1;
    await this.#pause(disturbanceIntervalMs);
    await this.#move(name, nodes);
  }

  async #move(name: string, nodes: readonly string[]): Promise<void> {
    this.#options.onProgress(`moving ${name} to ${nodes.join()}`);
    await this.#cluster.insist(({ client }) =>
      client.logs.move(name, nodes, { timeoutMs: 120_000 }),
    );
    this.#result.moved += 1;
  }

  async #usage(): Promise<Record<string, Usage>> {
    const { fleet } = this.#cluster;
    const usage: Record<string, Usage> = {};
    for (const id of fleet.ids) usage[id] = await fleet.usage(id);
    return usage;
  }

  async #checkEviction(): Promise<void> {
    const { archives } = await this.#cluster.statusWith(isDrained);
    for (const [name, archive] of archives) {
      const { archivedOffset: bytes = 0, localOffset: evictedBytes = 0 } = archive ?? {};
      this.#result.logs[name === '' ? 'default' : name] = { bytes, evictedBytes };
      const allowed = logNames.includes(name) ? localBytesMax : streamsLocalBytesMax;
      if (bytes - evictedBytes > allowed)
        this.#result.problems.push(`log '${name}' keeps ${bytes - evictedBytes} bytes on disk`);
    }
  }

  /** The cluster is lost, and the archive alone has to return everything. */
  async #checkArchive(): Promise<void> {
    const { directory, signal, onProgress } = this.#options;
    await this.#cluster.close();
    onProgress('verifying the archive');
    await this.#cluster.shell.output(['verify', archiveUrl, '--all']);
    onProgress('restoring the archive');
    await mkdir(join(directory, 'restored'));
    const fleet = new Fleet(join(directory, 'restored'), commonFlags, 'restored');
    const restored = new OperatedCluster(fleet, signal);
    try {
      await fleet.foundAlone(async (plan) => {
        await restored.shell.output(restored.restoreArguments(archiveUrl, plan));
      });
      await this.#ledger.checkAll(restored);
    } finally {
      await restored.close();
    }
  }
}
