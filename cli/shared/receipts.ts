/** Reports the acknowledgements of overlapping appends in their order, up to the first failure. */
import type { Appended } from '../../client/write/outgoing-batch.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';

/** Where the entries of one append are. */
export type Stored = Pick<Appended, 'offsets' | 'end' | 'position'>;

type OnAcknowledged = (stored: Stored, bytes: number) => Promise<void>;

export class Receipts {
  readonly #onAcknowledged: OnAcknowledged;
  #settled: Promise<void> = Promise.resolve();
  /** For each append that has not been reported, in order: the promise of its report. */
  readonly #unreported: Promise<void>[] = [];
  #failure: LogLogError | undefined;
  readonly #failing = new AbortController();
  #count = 0;
  #pending = 0;

  /** Calls back for one append at a time. */
  constructor(onAcknowledged: OnAcknowledged) {
    this.#onAcknowledged = onAcknowledged;
  }

  /** Entries added. */
  get count(): number {
    return this.#count;
  }

  /** Entries that have not been reported yet. */
  get pending(): number {
    return this.#pending;
  }

  get failed(): boolean {
    return this.#failure !== undefined;
  }

  /** Aborted at the first failure. */
  get signal(): AbortSignal {
    return this.#failing.signal;
  }

  /** Adds an append of `count` entries. */
  add(durable: Promise<Stored>, count: number, bytes: number): void {
    this.#count += count;
    this.#pending += count;
    this.#settled = this.#settled.then(async () => {
      const result = await durable.then(
        (stored) => ({ stored }),
        (error: unknown) => ({ error }),
      );
      if ('error' in result) this.#fail(result.error);
      else if (this.#failure === undefined) await this.#onAcknowledged(result.stored, bytes);
      // An entry after the failed one is in the log, though its offset was not printed. A script
      // that appends the rest again would duplicate it.
      else this.#failure = withOutcome(this.#failure, 'unknown');
      this.#pending -= count;
      void this.#unreported.shift();
    });
    this.#unreported.push(this.#settled);
    // settled() reports a rejection.
    this.#settled.catch(() => {});
  }

  /** Resolves when fewer than `count` entries are pending. Throws an error of the callback. */
  async pendingBelow(count: number): Promise<void> {
    while (this.#pending >= count) await this.#unreported[0];
  }

  /**
   * Resolves when every entry so far is acknowledged. Otherwise throws the first failure, with an
   * unknown outcome if the failed entry or a later one may be in the log.
   */
  async settled(): Promise<void> {
    await this.#settled;
    if (this.#failure !== undefined) throw this.#failure;
  }

  #fail(error: unknown): void {
    if (!(error instanceof LogLogError)) throw error;
    this.#failure ??= error;
    this.#failing.abort(error);
    if (error.outcome !== 'none') this.#failure = withOutcome(this.#failure, 'unknown');
  }
}
