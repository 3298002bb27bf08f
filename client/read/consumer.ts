/**
 * The progress of a read with `cursor`. It has three positions, each the end of an entry:
 *
 *     saved ≤ done ≤ delivered
 *
 * What was delivered is done when the loop asks for more, and only what is done is saved. A save that arrives late can
 * therefore move the cursor back, but never past an unprocessed entry. Each save names a point of the hash chain, so a
 * restored log rejects it. Only entries move the positions, so the saves of consumers never cause further saves.
 */
import type { Scope } from '../../common/call-scope.js';
import { deferred, withinLimits } from '../../common/call-scope.js';
import type { Timer } from '../../common/clock.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { pointAfter } from '../../proto/batch.js';
import { BatchReader } from '../../proto/batch-reader.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { ClusterView } from '../cluster/cluster-view.js';
import { saveCursor } from './cursor.js';

const saveIntervalMs = 1000;

/** Several elections fit into the timeout of a save. */
const saveTimeoutMs = 10_000;

/** A loop with a synchronous body lets the event loop run this often, for saves, signals and the renewal of its lock. */
const turnMsMax = 50;

/** While entries take under a millisecond together, the clock is read only once for so many. */
const entriesPerClockRead = 16;

export class Consumer {
  readonly cluster: ClusterView;
  readonly #name: string;
  readonly #scope: Scope;
  readonly #closing: AbortSignal;
  readonly #ended = deferred<void>();
  #delivered = 0;
  #done = 0;
  #saved = 0;
  /** The page of the last delivered entry. Only a save decodes its batch, whose chain value covers everything that is done. */
  #page: Buffer | undefined;
  /** The position of that batch in `#page`. */
  #batchAt = 0;
  /** Set from the first unsaved progress until its save has settled. */
  #timer: Timer | undefined;
  /** The latest save, which the next one waits for. It never rejects. */
  #saving: Promise<unknown> = Promise.resolve();
  /** A failure of a periodic save that no retry can fix. */
  #failure: LogLogError | undefined;
  #hasWarned = false;
  #finished: Promise<void> | undefined;
  #entriesUntilClockRead = 0;
  #clockReadMs = 0;
  #turnEndMs = 0;

  /** `scope` is that of the read. Saves outlast it, and end with the client's signal `closing`. */
  constructor(cluster: ClusterView, name: string, scope: Scope, closing: AbortSignal) {
    this.cluster = cluster;
    this.#name = name;
    this.#scope = scope;
    this.#closing = closing;
  }

  /** Resolves when the loop has ended, and its last save has settled. */
  get ended(): Promise<void> {
    return this.#ended.promise;
  }

  /** Records an entry that the loop receives, or that is hidden from it. */
  noteDelivered(end: number, page: Buffer, batchAt: number): void {
    this.#delivered = end;
    this.#page = page;
    this.#batchAt = batchAt;
  }

  /** Records that the loop has processed everything that was delivered. */
  acknowledge(): void {
    this.#done = this.#delivered;
    if (this.#timer === undefined) this.#schedule();
  }

  /** Returns whether the event loop should run before the next entry. Call it once per entry. */
  mustYield(): boolean {
    this.#entriesUntilClockRead -= 1;
    if (this.#entriesUntilClockRead > 0) return false;
    const nowMs = this.cluster.environment.clock.monotonicMs();
    this.#entriesUntilClockRead = nowMs - this.#clockReadMs < 1 ? entriesPerClockRead : 1;
    this.#clockReadMs = nowMs;
    if (nowMs < this.#turnEndMs) return false;
    this.#turnEndMs = nowMs + turnMsMax;
    return true;
  }

  /** Ends the loop after its current entry. */
  stop(): void {
    this.#scope.abort(new LogLogError('CLOSED', 'the consumer was stopped'));
  }

  /** Saves what is done, for the last time. Repeated calls return the same result. */
  finish(): Promise<void> {
    this.#timer?.cancel();
    this.#finished ??= keepingAlive(this.#save(), this.cluster.environment).finally(() =>
      this.#ended.resolve(),
    );
    return this.#finished;
  }

  /** Adds the remedy for a consumer to an error of its read. */
  explain(error: unknown): unknown {
    const { code, firstOffset } = asLogLogError(error);
    const name = JSON.stringify(this.#name);
    if (code === 'HISTORY_CHANGED') {
      const message = `the log was restored, recovered or reverted while cursor ${name} was in use; read again to resume at its restored position`;
      return new LogLogError(code, message, { cause: error });
    }
    if (code !== 'OFFSET_TRIMMED' || firstOffset === undefined) return error;
    const message =
      `entries that cursor ${name} has not read were removed, and the log now begins at ${firstOffset}; ` +
      `to continue without them, call cursor(${name}).save(${firstOffset}) on the client of this log, or use a new cursor name`;
    return new LogLogError(code, message, { firstOffset, cause: error });
  }

  #schedule(): void {
    if (this.#done === this.#saved || this.#finished !== undefined) return;
    const { clock } = this.cluster.environment;
    this.#timer = clock.after(saveIntervalMs, () => void this.#savePeriodically());
  }

  /** A read outlasts an outage, so a save that has timed out is repeated. Any other failure ends the loop. */
  async #savePeriodically(): Promise<void> {
    try {
      await this.#save();
    } catch (error) {
      if (asLogLogError(error).code !== 'DEADLINE') {
        this.#failure = asLogLogError(error);
        return this.stop();
      }
    }
    this.#timer = undefined;
    this.#schedule();
  }

  #save(): Promise<void> {
    const saving = this.#saving.then(() => this.#send());
    this.#saving = saving.catch((error: unknown) => this.#warn(asLogLogError(error)));
    return saving;
  }

  async #send(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    const [offset, page] = [this.#done, this.#page];
    if (offset === this.#saved || page === undefined) return;
    const header = new BatchReader(page, this.#batchAt).header();
    const request = { name: this.#name, offset, point: pointAfter(header) };
    await withinLimits(
      this.cluster.environment.clock,
      `saving cursor ${JSON.stringify(this.#name)}`,
      { timeoutMs: saveTimeoutMs },
      (signal) => saveCursor(this.cluster, request, signal),
      this.#closing,
    );
    this.#saved = offset;
    this.#hasWarned = false;
  }

  /** Also for a failure that is thrown, because `for await` drops that if the body of the loop has thrown too. */
  #warn({ code, message: reason }: LogLogError): void {
    if (this.#hasWarned) return;
    this.#hasWarned = true;
    const { localLogger, logger = localLogger, emitWarning } = this.cluster.environment;
    const message = 'cannot save a cursor, so its entries may be delivered again';
    if (logger === undefined) emitWarning?.(`${message}; ${reason}`);
    else logger.warn({ cursor: this.#name, code, reason }, message);
  }
}
