/** A simulated cluster with one log, for the tests of reading it as an event log. */
import type { Test } from 'tap';
import type { Client } from '../../client/client.js';
import { createClient } from '../../client/client.js';
import type { LogConsumeOptions } from '../../client/consume/consume-options.js';
import type { ReadOptions } from '../../client/read/read-options.js';
import { quiet } from '../../common/logger.js';
import { ProcessClock } from '../../testing/process-clock.js';
import type { ClusterOptions } from '../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { firstSeed } from '../support/seeds.js';
import { collect, textsOf } from './helpers.js';

export interface Follower {
  readonly seen: string[];
  /** Resolves with the error of the loop, if it has one. */
  readonly ended: Promise<unknown>;
}

export class EventSite {
  readonly cluster: SimulatedCluster;
  readonly warnings: string[] = [];
  log: Client;

  constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    const clock = new ProcessClock(cluster.clock, 0);
    this.log = createClient({
      transport: cluster.clients.transport('reader', clock),
      clock,
      random: cluster.random,
      seeds: cluster.nodes.map(({ address }) => address),
      logger: { ...quiet, warn: (_fields, message) => void this.warnings.push(message) },
    });
  }

  static async start(t: Test, options: ClusterOptions = {}): Promise<EventSite> {
    const cluster = await SimulatedCluster.start({ seed: firstSeed, size: 1, ...options });
    t.teardown(() => cluster.close());
    return new EventSite(cluster);
  }

  run<Result>(work: Promise<Result>): Promise<Result> {
    return this.cluster.clock.run(work);
  }

  pass(durationMs: number): Promise<void> {
    return this.run(this.cluster.sleep(durationMs));
  }

  /** Appends each text as a batch of its own. */
  async append(...texts: string[]): Promise<void> {
    for (const text of texts) await this.run(this.log.append(text));
  }

  async texts(options: ReadOptions = {}): Promise<string[]> {
    return textsOf(await this.run(collect(this.log.read(options))));
  }

  /** Runs a consumer until it has caught up. */
  async consumed(name: string, options: LogConsumeOptions = {}): Promise<string[]> {
    const texts: string[] = [];
    const all = { ...options, follow: false };
    await this.run(this.log.consume(name, all, ({ data }) => texts.push(data.toString())));
    return texts;
  }

  async end(): Promise<number> {
    return (await this.run(this.log.end())).end;
  }

  follow(options: ReadOptions, handle: () => unknown = () => {}): Follower {
    const seen: string[] = [];
    const loop = async (): Promise<void> => {
      for await (const { data } of this.log.read({ ...options, follow: true })) {
        seen.push(data.toString());
        await handle();
      }
    };
    return { seen, ended: loop().catch((error: unknown) => error) };
  }

  /** Returns whether the log stops growing. */
  async comesToRest(): Promise<boolean> {
    await this.pass(3000);
    const end = await this.end();
    await this.pass(10_000);
    return (await this.end()) === end;
  }
}

/** An entry with the header of a state machine's command. */
export const record = `LLm1\u0001m${'.'.repeat(13)}`;
