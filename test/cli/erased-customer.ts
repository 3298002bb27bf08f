/** A customer whose text is in every kind of data that an application can delete. */
import { Queue, Worker } from 'bullmq';
import type { Test } from 'tap';
import type { LogLog } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { until } from '../support/embedded-cluster.js';
import { filesWith, newMarker } from '../support/file-search.js';

export class Customer {
  readonly text = newMarker();
  readonly #loglog: LogLog;

  constructor(loglog: LogLog) {
    this.#loglog = loglog;
  }

  get #keys(): string[] {
    return [`user/${this.text}`, `avatar/${this.text}`];
  }

  /** `prefixes` are those of the streams. */
  async write(prefixes: readonly string[] = ['orders/']): Promise<void> {
    const { keys, streams } = this.#loglog;
    const { text } = this;
    await keys.set(`user/${text}`, { name: text }, { ttlMs: 3_600_000 });
    await keys.set(`avatar/${text}`, Buffer.from(text.repeat(1000)));
    for (const prefix of prefixes) {
      await streams.append(prefix + text, { name: text }, { expect: null });
      await streams.append(prefix + text, { note: text.repeat(1000) });
    }
    await this.#withQueue(async (queue, backend) => {
      const worker = new Worker(
        'mail',
        async (job) => job.log(text).then(() => text),
        { connection: {} },
        backend,
      );
      const job = await queue.add(text, { to: text }, { jobId: `mail-${text}` });
      await until('the job', () => job.isCompleted());
      await worker.close();
    });
  }

  async delete(prefixes: readonly string[] = ['orders/']): Promise<void> {
    const { keys, streams } = this.#loglog;
    for (const key of this.#keys) await keys.delete(key);
    for (const prefix of prefixes) await streams.delete(prefix + this.text);
    await this.#withQueue((queue) => queue.remove(`mail-${this.text}`));
  }

  async checkIntact(t: Test, prefix = 'orders/'): Promise<void> {
    const { keys, streams } = this.#loglog;
    const { text } = this;
    t.same((await keys.get(`user/${text}`))?.value, { name: text });
    t.same((await keys.get(`avatar/${text}`))?.value, Buffer.from(text.repeat(1000)));
    const messages = [];
    for await (const chunk of streams.read(prefix + text)) messages.push(...chunk.messages);
    t.same(messages, [{ name: text }, { note: text.repeat(1000) }]);
    await this.#withQueue(async (queue) =>
      t.equal((await queue.getJob(`mail-${text}`))?.returnvalue, text),
    );
  }

  filesIn(directory: string): string[] {
    return filesWith(directory, this.text);
  }

  async #withQueue(work: (queue: Queue, backend: never) => Promise<unknown>): Promise<void> {
    const backend = (await createBackend(this.#loglog)) as never;
    const queue: Queue = new Queue('mail', { connection: {} }, backend);
    try {
      await work(queue, backend);
    } finally {
      await queue.close();
    }
  }
}
