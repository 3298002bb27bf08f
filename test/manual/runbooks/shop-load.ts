/** Sends orders to every instance of three-hosts-shop.mjs, whether or not its node is ready, and checks the results. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { HostProcess } from '../../support/host-process.js';
import { until } from '../../support/host-process.js';
import { sized } from '../../support/sizes.js';

const orderPauseMs = sized(500, 200);

export class ShopInstance {
  readonly name: string;
  readonly process: HostProcess;
  /** The IDs of the acknowledged orders, oldest first. */
  readonly acknowledged: string[] = [];
  /** For the test's report, which resets it. */
  longestRequestMs = 0;
  readonly #socketPath: string;
  readonly #failures: string[] = [];
  readonly #ordering: Promise<void>;
  #state: 'running' | 'stopping' | 'killed' = 'running';
  #cookie = '';

  constructor(name: string, socketPath: string, process: HostProcess) {
    this.name = name;
    this.#socketPath = socketPath;
    this.process = process;
    this.#ordering = this.#order();
    void process.exited.then((status) => {
      if (this.isRunning) this.#failures.push(`exited with ${status}`);
      this.#state = 'killed';
    });
  }

  get isRunning(): boolean {
    return this.#state === 'running';
  }

  /** Failed requests, lost locks, and errors of workers and readers. */
  get failures(): string[] {
    const reported = this.process.output.match(/^FAILED: .*/gm) ?? [];
    return [...this.#failures, ...reported].map((failure) => `${this.name}: ${failure}`);
  }

  /** Resolves when more orders have been acknowledged. */
  async progress(): Promise<void> {
    const wanted = this.acknowledged.length + 3;
    await until(
      `orders on ${this.name}`,
      () => !this.isRunning || this.acknowledged.length >= wanted,
    );
    if (!this.isRunning) throw new Error(`${this.name} has exited: ${this.process.output}`);
  }

  /** Resolves when every feature shows this instance each sequence of orders: once, and except for jobs, in order. */
  async sees(sequences: readonly (readonly string[])[]): Promise<void> {
    await until(`all orders on ${this.name}`, async () => {
      const features = JSON.parse(await this.#send('GET', '/orders')) as Record<string, string[]>;
      for (const [feature, ids] of Object.entries(features)) {
        for (const sequence of sequences) {
          const found = ids.filter((id) => sequence.includes(id));
          if (found.join() !== (feature === 'jobs' ? sequence.toSorted() : sequence).join())
            throw new Error(`${feature} has ${found.join()} instead of ${sequence.join()}`);
        }
      }
      return true;
    });
  }

  /** Takes the instance out of the load, as a deployment does, and sends SIGTERM. */
  async stop(): Promise<number | string> {
    this.#state = 'stopping';
    await this.#ordering;
    return this.process.stop();
  }

  /** The request in progress may fail. */
  async kill(): Promise<void> {
    this.#state = 'killed';
    await this.process.kill();
    await this.#ordering;
  }

  async #order(): Promise<void> {
    for (let count = 0; this.isRunning; await sleep(orderPauseMs)) {
      if (!/^listening$/m.test(this.process.output)) continue;
      const [id, startMs] = [`${this.name}-${(count += 1)}`, performance.now()];
      try {
        await this.#send('POST', `/orders/${id}`);
        this.acknowledged.push(id);
      } catch (error) {
        if (this.#state !== 'killed') this.#failures.push(String(error));
      }
      this.longestRequestMs = Math.max(this.longestRequestMs, performance.now() - startMs);
    }
  }

  async #send(method: string, path: string): Promise<string> {
    const headers = method === 'POST' ? { cookie: this.#cookie } : {};
    const sent = request({ socketPath: this.#socketPath, method, path, headers, agent: false });
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${body}`);
    this.#cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? this.#cookie;
    return body;
  }
}
