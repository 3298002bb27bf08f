/** Named logs with one writer each, and the check that their replicas hold exactly what was acknowledged. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../index.js';
import { until } from '../../support/embedded-cluster.js';
import type { Story } from './run-log.js';

/** Other faults continue during every call. */
const timeoutMs = 180_000;
const appendIntervalMs = 50;

/** Large enough to fill several segments within seconds. */
const entryBytes = 8192;

export class NamedLog {
  readonly name: string;
  readonly #key: string;
  readonly #control: Client;
  readonly #client: Client;
  readonly #story: Story;
  /** The offset of each acknowledged entry. */
  readonly #offsets: number[] = [];
  readonly #writing: Promise<void>;
  #isWriting = true;

  static async create(
    control: Client,
    story: Story,
    name: string,
    nodes: readonly string[],
  ): Promise<NamedLog> {
    const { key } = await control.logs.create(name, { nodes, timeoutMs });
    return new NamedLog(control, story, name, key);
  }

  private constructor(control: Client, story: Story, name: string, key: string) {
    this.name = name;
    this.#key = key;
    this.#control = control;
    this.#client = control.log(name);
    this.#story = story;
    this.#writing = this.#write().catch((error: unknown) =>
      this.#problem(`append: ${String(error)}`),
    );
  }

  async move(nodes: readonly string[]): Promise<void> {
    await this.#control.logs.move(this.name, nodes, { timeoutMs });
  }

  /** Waits until all replicas vote and have caught up, so that the log survives the loss of any disk. */
  async replicated(): Promise<string[]> {
    const { end } = await this.#client.end({ timeoutMs });
    const { logs } = await this.#control.logs.list({ timeoutMs });
    const placed = [...(logs.find(({ key }) => key === this.#key)?.nodes ?? [])];
    if (placed.length === 0) this.#problem('it is missing from the catalogue');
    const behind = new Set(placed);
    const caughtUp = async (): Promise<boolean> => {
      for (const node of (await this.#client.status()).nodes) {
        if (node.reachable && node.admitted && node.commitOffset >= end) behind.delete(node.id);
      }
      return behind.size === 0;
    };
    await until(`the replicas of log ${this.name}`, caughtUp, timeoutMs);
    return placed;
  }

  /** Stops the writer and reads every replica. */
  async check(): Promise<void> {
    this.#isWriting = false;
    await this.#writing;
    for (const node of await this.replicated()) {
      let index = 0;
      for await (const { offset, data } of this.#client.read({
        node,
        signal: AbortSignal.timeout(timeoutMs),
      })) {
        if (offset !== this.#offsets[index] || data.toString() !== this.#entry(index)) {
          return this.#problem(
            `entry ${index} on ${node} is "${data.toString('latin1', 0, 30)}" at ${offset}`,
          );
        }
        index += 1;
      }
      if (index !== this.#offsets.length)
        this.#problem(`${node} has ${index} of ${this.#offsets.length} entries`);
    }
    this.#story.note(`logs: checked ${this.#offsets.length} entries of ${this.name}`);
  }

  async delete(): Promise<void> {
    await this.#client.close();
    await this.#control.logs.delete(this.name, { timeoutMs });
    const { logs } = await this.#control.logs.list({ timeoutMs });
    if (logs.some(({ name }) => name === this.name))
      this.#problem('it is listed after its deletion');
  }

  async #write(): Promise<void> {
    while (this.#isWriting) {
      const { offset } = await this.#client.append(this.#entry(this.#offsets.length), {
        timeoutMs,
      });
      this.#offsets.push(offset);
      await sleep(appendIntervalMs);
    }
  }

  /** The key distinguishes logs that have had the same name. */
  #entry(index: number): string {
    return ''.padEnd(entryBytes, `${this.#key} ${index} `);
  }

  #problem(text: string): void {
    this.#story.problem(`log ${this.name}: ${text}`);
  }
}
