/** Chains of dependent writes across the default, the reserved and two named logs, and the check that a restore breaks none. */
import assert from 'node:assert/strict';
import type { Client } from '../../../client/client.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import type { RestoreRequest } from '../../../server/offline/restored-replicas.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { collect, textsOf } from '../../client/helpers.js';
import { Site } from '../../server/archive/reclaiming-site.js';
import type { Dice } from '../cluster/dice.js';

const logs = ['_default', '_machines', 'wide', 'narrow'] as const;
type LogName = (typeof logs)[number];

const chainCount = 3;

export interface Restored {
  /** The texts in all logs. */
  readonly writes: ReadonlySet<string>;
  readonly warnings: readonly string[];
  readonly timeMs: number;
}

export function copyOf(original: MemoryDisk): MemoryDisk {
  const disk = new MemoryDisk();
  disk.restore(original.snapshot());
  return disk;
}

function within(client: Client, log: LogName): Client {
  return log === '_default' ? client : client.log(log);
}

/** Log `wide` is on all nodes, and `narrow` only on n3. */
export class Chains {
  readonly site: Site;
  /** Every write that has been acknowledged, in that order. */
  readonly acknowledged: string[] = [];
  /** The longest time that a write has taken. */
  slowestMs = 0;
  /** For each write, one that was acknowledged or read before it began. */
  readonly #causes = new Map<string, string>();
  readonly #dice: Dice;
  #workers: Promise<void>[] = [];
  #isRunning = false;
  #count = 0;

  static async start(dice: Dice, options: ClusterOptions): Promise<Chains> {
    const site = await Site.start({ size: 3, ...options }, Infinity);
    await site.run(site.admin.logs.create('wide'));
    await site.run(site.admin.logs.create('narrow', { nodes: ['n3'] }));
    await site.pass(3000);
    for (const [i, log] of logs.slice(0, 3).entries())
      await site.run(within(site.admin, log).transfer(`n${i + 1}`));
    return new Chains(site, dice);
  }

  private constructor(site: Site, dice: Dice) {
    this.site = site;
    this.#dice = dice;
  }

  resume(): void {
    this.#isRunning = true;
    this.#workers = [...Array.from({ length: chainCount }, () => this.#chain()), this.#echo()];
  }

  async pause(): Promise<void> {
    this.#isRunning = false;
    await this.site.run(Promise.all(this.#workers));
  }

  /** Repeats the write until it is acknowledged. */
  async write(log: LogName, cause?: string, client = this.site.admin): Promise<string> {
    const { clock } = this.site.cluster;
    const text = `w${(this.#count += 1)}`;
    if (cause !== undefined) this.#causes.set(text, cause);
    const startMs = clock.monotonicMs();
    const attempt = (): Promise<unknown> =>
      log === '_machines' ? this.site.create(text, text) : within(client, log).append(text);
    while (
      (await attempt()
        .then(() => 'done')
        .catch(() => 'failed')) === 'failed'
    )
      await this.site.cluster.sleep(100);
    this.slowestMs = Math.max(this.slowestMs, clock.monotonicMs() - startMs);
    this.acknowledged.push(text);
    return text;
  }

  /** Restores beside the running cluster. `from` has the backup, if the source is one. */
  async restore(
    request: Pick<RestoreRequest, 'source' | 'upTo'>,
    from = new MemoryDisk(),
  ): Promise<Restored> {
    const disk = copyOf(from);
    const warnings: string[] = [];
    const { timeMs } = await this.site.run(
      restoreAll(
        offlineEnvironment(this.site.cluster, disk),
        { ...request, data: directory, id: 'n1', clusterName },
        {
          onFailure: ({ error }) => assert.ifError(error),
          onWarning: (text) => warnings.push(text),
        },
      ),
    );
    const site = await Site.from(disk, this.site);
    const writes = new Set(Object.keys(await site.contents()));
    for (const log of logs.filter((name) => name !== '_machines'))
      for (const text of textsOf(await site.run(collect(within(site.admin, log).read()))))
        writes.add(text);
    await site.cluster.close();
    return { writes, warnings, timeMs };
  }

  /** The restored writes whose cause is missing. */
  brokenIn({ writes }: Restored): string[] {
    return [...writes].filter((text) => !writes.has(this.#causes.get(text) ?? text));
  }

  /** Those of the first `count` acknowledged writes that are missing. */
  lostIn({ writes }: Restored, count = this.acknowledged.length): string[] {
    return this.acknowledged.slice(0, count).filter((text) => !writes.has(text));
  }

  async #chain(): Promise<void> {
    const client = this.site.cluster.client(`chain-${(this.#count += 1)}`);
    for (let last: string | undefined; this.#isRunning;)
      last = await this.write(this.#dice.pick(logs), last, client);
    await client.close();
  }

  /** A follower can reveal an entry before its leader knows that it is committed. */
  async #echo(): Promise<void> {
    const client = this.site.cluster.client(`echo-${(this.#count += 1)}`);
    while (this.#isRunning) {
      try {
        const { end: from } = await client.end();
        const signal = new AbortController();
        this.site.cluster.clock.after(500, () => signal.abort());
        for await (const { data } of client.read({
          from,
          follow: true,
          node: 'n3',
          signal: signal.signal,
        })) {
          await this.write('narrow', data.toString(), client);
          break;
        }
      } catch {
        await this.site.cluster.sleep(50);
      }
    }
    await client.close();
  }
}
