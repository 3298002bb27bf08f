/** Producers that never stop, and a reader that counts along. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../index.js';
import { LogLogError } from '../../../index.js';

const entryBytes = 2000;
const pauseMs = 100;

export class Traffic {
  readonly problems: string[] = [];
  acknowledged = 0;
  read = 0;
  /** The longest time in which no append was acknowledged. */
  outageMsMax = 0;
  readonly #client: Client;
  readonly #writtenPerSecond: number;
  readonly #stopped = new AbortController();
  readonly #running: Promise<unknown>[] = [];
  #answeredAtMs = performance.now();

  constructor(client: Client, writtenPerSecond: number) {
    this.#client = client;
    this.#writtenPerSecond = writtenPerSecond;
  }

  begin(producers: readonly string[]): void {
    const work = [this.#follow(), ...producers.map((name) => this.#produce(name))];
    for (const each of work) {
      each.catch((error: unknown) => this.problems.push(String(error)));
      this.#running.push(each.catch(() => undefined));
    }
  }

  async stop(): Promise<void> {
    this.#stopped.abort();
    await Promise.all(this.#running);
  }

  /** Entry n of a producer is its name and n, so that nothing is missing, doubled or out of order. */
  async #produce(name: string): Promise<void> {
    const { signal } = this.#stopped;
    let answered = -1;
    while (!signal.aborted) {
      const writer = this.#client.writer({ producer: name });
      try {
        const last = await writer.last();
        let next = last === undefined ? 0 : numberIn(last.data) + 1;
        if (next <= answered)
          this.problems.push(`${name} ${answered} was acknowledged and is lost`);
        for (; !signal.aborted; next += 1) {
          const number = next;
          const { durable } = await writer.write(`${name} ${number} `.padEnd(entryBytes, '.'));
          const note = () => {
            answered = Math.max(answered, number);
            this.#answered();
          };
          // `close` reports what fails.
          durable.then(note, () => undefined);
          if (number % 10 === 0) await sleep(10_000 / this.#writtenPerSecond);
        }
        await writer.close();
      } catch (error) {
        if (!(error instanceof LogLogError) || error.retry === 'no') throw error;
        await writer.close({ timeoutMs: 0 }).catch(() => undefined);
        await sleep(pauseMs);
      }
    }
  }

  #answered(): void {
    const nowMs = performance.now();
    this.outageMsMax = Math.max(this.outageMsMax, nowMs - this.#answeredAtMs);
    this.#answeredAtMs = nowMs;
    this.acknowledged += 1;
  }

  async #follow(): Promise<void> {
    const { signal } = this.#stopped;
    const expected = new Map<string, number>();
    const entries = this.#client.read({ from: 'start', follow: true, signal });
    try {
      for await (const { data, offset } of entries) {
        const [name = ''] = data.toString('latin1', 0, 40).split(' ');
        const number = numberIn(data);
        const wanted = expected.get(name) ?? 0;
        if (number !== wanted) {
          this.problems.push(`at ${offset} is ${name} ${number} instead of ${wanted}`);
        }
        expected.set(name, number + 1);
        this.read += 1;
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}

function numberIn(data: Buffer): number {
  return Number(data.toString('latin1', 0, 40).split(' ')[1]);
}
