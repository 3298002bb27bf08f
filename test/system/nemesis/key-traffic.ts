/** One application that increments a key, and the check that each acknowledged increment has taken effect exactly once. */
import { setTimeout as sleep } from 'node:timers/promises';
import { quiet } from '../../../common/logger.js';
import type { LogLog } from '../../../index.js';
import { open } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import { until } from '../../support/embedded-cluster.js';
import { machineLog } from '../../support/machine-log.js';
import type { NemesisCluster } from './nemesis-cluster.js';
import type { Story } from './run-log.js';

/** Other faults continue during every call. */
const timeoutMs = 180_000;
const intervalMs = 50;

/** Large enough that a run takes snapshots and reclaims the log. */
const fillerBytes = 16_384;

export class KeyTraffic {
  readonly #cluster: NemesisCluster;
  readonly #story: Story;
  readonly #application: LogLog;
  #writing: Promise<void> | undefined;
  #isWriting = true;
  #acknowledged = 0;
  /** The counter is in this range, which is wider than one value after an increment with an unknown outcome. */
  #expected = { min: 0, max: 0 };

  static async start(cluster: NemesisCluster, story: Story): Promise<KeyTraffic> {
    const application = await open({
      cluster: cluster.ids.map((id) => cluster.addressOf(id)),
      tls: cluster.tls,
      handleSignals: false,
      logger: quiet,
    });
    const traffic = new KeyTraffic(cluster, story, application);
    await application.keys.set('counter', 0);
    await traffic.replicated();
    traffic.#writing = traffic.#write();
    return traffic;
  }

  private constructor(cluster: NemesisCluster, story: Story, application: LogLog) {
    this.#cluster = cluster;
    this.#story = story;
    this.#application = application;
  }

  /** Waits until all replicas vote and have caught up, so that the reserved log survives the loss of any disk. */
  async replicated(): Promise<void> {
    const log = machineLog(this.#cluster.control);
    const { end } = await log.end({ timeoutMs });
    const behind = new Set(this.#cluster.ids);
    const caughtUp = async (): Promise<boolean> => {
      for (const node of (await log.status()).nodes) {
        if (node.reachable && node.admitted && node.commitOffset >= end) behind.delete(node.id);
      }
      return behind.size === 0;
    };
    await until('the replicas of the reserved log', caughtUp, timeoutMs);
  }

  /** Stops the writer. Resolves with the number of acknowledged increments. */
  async check(): Promise<number> {
    this.#isWriting = false;
    await this.#writing;
    await this.replicated();
    this.#observe((await this.#application.keys.get<number>('counter'))?.value);
    this.#story.note(`keys: checked ${this.#acknowledged} increments`);
    await this.close();
    return this.#acknowledged;
  }

  async close(): Promise<void> {
    this.#isWriting = false;
    await this.#application.close();
  }

  async #write(): Promise<void> {
    const { keys } = this.#application;
    for (; this.#isWriting; await sleep(intervalMs)) {
      try {
        this.#expected.max += 1;
        const { value } = await keys.increment('counter');
        this.#expected.min += 1;
        this.#acknowledged += 1;
        this.#observe(value);
        await keys.set('filler', Buffer.alloc(fillerBytes));
      } catch (error) {
        const failure = asLogLogError(error);
        const { code } = failure;
        if (this.#isWriting && code !== 'UNAVAILABLE' && code !== 'RESOURCE_EXHAUSTED')
          this.#story.failedCall('keys', failure);
      }
    }
  }

  #observe(value = -1): void {
    const { min, max } = this.#expected;
    if (value < min || value > max)
      this.#story.problem(`keys: the counter is ${value}, and should be from ${min} to ${max}`);
    this.#expected = { min: value, max: value };
  }
}
