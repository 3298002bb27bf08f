/** What the cluster has trimmed, taken from it before: in the end the whole log is judged. */
import type { Client } from '../../../client/client.js';

const pageBytes = 100_000;

export class Archive {
  readonly #pages: Buffer[] = [];
  #end = 0;

  get end(): number {
    return this.#end;
  }

  /** Takes what is committed, up to `offset` or a little further. */
  async extend(client: Client, offset: number, timeoutMs: number): Promise<void> {
    while (this.#end < offset) {
      const request = { offset: this.#end, limit: pageBytes, timeoutMs };
      const { batches, next } = await client.readPage(request);
      if (next === this.#end) return;
      this.#pages.push(batches);
      this.#end = next;
    }
  }

  before(offset: number): Buffer {
    return Buffer.concat(this.#pages).subarray(0, offset);
  }
}
