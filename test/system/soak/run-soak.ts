/** A cluster that runs as it would for years: written to all the time, trimmed, replaced and killed. */
import { setTimeout as sleep } from 'node:timers/promises';
import { untilStatus } from '../../../cli/serve/local-cluster.js';
import type { Client } from '../../../index.js';
import { connect } from '../../../index.js';
import type { RandomSource } from '../../../common/clock.js';
import { diceOf } from '../../../testing/seeded-random.js';
import { until } from '../../support/embedded-cluster.js';
import { Fleet } from './fleet.js';
import { Traffic } from './traffic.js';

const settleMsMax = 120_000;
const segmentBytes = 16 * 2 ** 20;
const diskCheckMs = 1000;

export interface SoakOptions {
  readonly directory: string;
  readonly seconds: number;
  /** After `seconds`, the traffic continues until it has this many acknowledgements. */
  readonly acknowledgedMin?: number;
  /** How much of the log the nodes keep. */
  readonly retainBytes: number;
  readonly writtenPerSecond: number;
  /** Nothing is done to the nodes. */
  readonly isCalm: boolean;
  readonly random: RandomSource;
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

export interface SoakResult {
  readonly ok: boolean;
  readonly acknowledged: number;
  readonly read: number;
  readonly replaced: number;
  readonly killed: number;
  readonly paused: number;
  readonly outageMsMax: number;
  readonly diskBytesMax: number;
  readonly problems: readonly string[];
}

export async function runSoak(options: SoakOptions): Promise<SoakResult> {
  const { directory, retainBytes, writtenPerSecond, isCalm, acknowledgedMin = 0 } = options;
  const flags = ['--retain-bytes', String(retainBytes), '--segment-bytes', String(segmentBytes)];
  const fleet = new Fleet(directory, flags);
  try {
    await fleet.found();
    const client = await connect(fleet.addresses);
    const traffic = new Traffic(client, writtenPerSecond);
    traffic.begin(['orders', 'payments']);
    const watch = new DiskWatch(fleet);
    const counts = { replaced: 0, killed: 0, paused: 0 };
    const live = isCalm ? rest : disturb;
    try {
      await live(fleet, client, traffic, options, counts);
      await until('acknowledgements', () => traffic.acknowledged >= acknowledgedMin, settleMsMax);
    } catch (error) {
      traffic.problems.push(String(error));
    }
    await traffic.stop();
    const diskBytesMax = await watch.stop();
    await client.close();
    const problems = [...traffic.problems];
    // The log may be twice as long as it should be while a new node copies it.
    const diskBytesAllowed = (isCalm ? 1.1 : 2) * retainBytes + segmentBytes;
    if (diskBytesMax > diskBytesAllowed) {
      problems.push(`a node used ${diskBytesMax} bytes of its disk, not ${diskBytesAllowed}`);
    }
    const { acknowledged, read, outageMsMax } = traffic;
    const measured = { acknowledged, read, outageMsMax: Math.round(outageMsMax), diskBytesMax };
    return { ok: problems.length === 0, ...counts, ...measured, problems };
  } finally {
    await fleet.close();
  }
}

async function rest(
  _fleet: Fleet,
  _client: Client,
  traffic: Traffic,
  { seconds, signal, onProgress }: SoakOptions,
): Promise<void> {
  const endMs = performance.now() + seconds * 1000;
  while (performance.now() < endMs && !signal.aborted && traffic.problems.length === 0) {
    await sleep(Math.min(60_000, endMs - performance.now()), undefined, { signal }).catch(
      () => undefined,
    );
    onProgress(`${traffic.acknowledged} entries`);
  }
}

/** One thing at a time, so that a majority is always there. */
async function disturb(
  fleet: Fleet,
  client: Client,
  traffic: Traffic,
  { seconds, random, signal, onProgress }: SoakOptions,
  counts: { replaced: number; killed: number; paused: number },
): Promise<void> {
  const { below } = diceOf(random);
  const endMs = performance.now() + seconds * 1000;
  while (performance.now() < endMs && !signal.aborted && traffic.problems.length === 0) {
    const id = fleet.ids[below(fleet.ids.length)] ?? '';
    await fleet.kill(id);
    await sleep(below(3000));
    await fleet.restart(id);
    counts.killed += 1;
    await settled(client);

    const other = fleet.ids[below(fleet.ids.length)] ?? '';
    fleet.signal(other, 'SIGSTOP');
    await sleep(below(5000));
    fleet.signal(other, 'SIGCONT');
    counts.paused += 1;
    await settled(client);

    const added = await fleet.add(client);
    await settled(client);
    const replaced = await fleet.replaceOldest(client, added);
    onProgress(`${replaced}; ${traffic.acknowledged} entries`);
    counts.replaced += 1;
    await settled(client);
  }
}

/** Every node has what was committed when this began. */
async function settled(client: Client): Promise<void> {
  const { end } = await client.end({ timeoutMs: settleMsMax });
  const isSettled = { timeoutMs: settleMsMax, what: 'bringing all nodes up to date' };
  await untilStatus(
    client,
    ({ nodes }) =>
      nodes.every((node) => node.reachable && node.admitted && node.commitOffset >= end),
    isSettled,
  );
}

class DiskWatch {
  readonly #fleet: Fleet;
  readonly #stopped = new AbortController();
  readonly #running: Promise<void>;
  #bytesMax = 0;

  constructor(fleet: Fleet) {
    this.#fleet = fleet;
    this.#running = this.#run();
  }

  async stop(): Promise<number> {
    this.#stopped.abort();
    await this.#running;
    return this.#bytesMax;
  }

  async #run(): Promise<void> {
    while (!this.#stopped.signal.aborted) {
      this.#bytesMax = Math.max(this.#bytesMax, await this.#fleet.diskBytes());
      await sleep(diskCheckMs);
    }
  }
}
