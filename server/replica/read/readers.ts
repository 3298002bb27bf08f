/**
 * Serves what is committed and on this node's disk: single pages, tails that are sent pages as long as
 * they have credits, and reads that wait for more.
 */
import type { Clock, Timer } from '../../../common/clock.js';
import { Semaphore } from '../../../common/semaphore.js';
import { LogLogError } from '../../../proto/errors.js';
import { headerBytes, tailsMax } from '../../../proto/limits.js';
import type {
  WaitForCapacity,
  Page,
  ReadRequest,
  TailHandlers,
  TailRequest,
  TailStream,
} from '../../../proto/service.js';
import type { History } from '../archiving/history.js';
import type { Store } from '../store.js';
import { isLoss } from '../../log/corruption.js';
import { isTooLate } from '../../log/trim.js';
import { ReadPositions } from './read-positions.js';

/** A page without its lineage, which the service adds. */
export type LogPage = Omit<Page, 'lineage' | 'restoredAt' | 'recordsEnd'>;

/** A page is at most this long, unless a single batch is longer. */
export const pageBytesMax = 4 * 2 ** 20;

/** The page size if the reader gives no limit. */
const pageBytesDefault = 2 ** 20;

/** The longest wait of one read. */
export const waitMsMax = 300_000;

/** The limit of concurrent reads that wait for new data. */
export const waitersMax = 65_536;

/** The limit of concurrent disk reads, each of which holds a page in memory. */
const diskReadsMax = 16;

/** Concurrent reads of the archive. */
const archiveReadsMax = 32;

/** The limit of reads that queue for the disk or the archive. */
const diskReadsWaitingMax = 4096;

/** Credits of one tail reader: pages that it is ready to receive. */
export const creditsMax = 1024;

/** What the readers need of the store. */
export type ReadableLog = Pick<Store, 'log' | 'readableOffset'>;

/** Why a waiter wakes. */
type Wake = 'more' | 'leader' | 'time';

interface Waiter {
  readonly offset: number;
  wake(reason: Wake): void;
  fail(error: LogLogError): void;
}

export class Readers {
  readonly positions: ReadPositions;
  readonly diskReads = { running: 0, completed: 0 };
  readonly #store: ReadableLog;
  readonly #history: History;
  readonly #clock: Clock;
  readonly #onFailed: (error: unknown) => void;
  readonly #waiters = new Set<Waiter>();
  readonly #tails = new Set<Tail>();
  readonly #gate = readLimit(diskReadsMax, 'the disk');
  /** Separate, so that a slow archive does not delay local reads. */
  readonly #archiveGate = readLimit(archiveReadsMax, 'the archive');
  /** The offset up to which waiters and tails have been notified. */
  #toldOffset = 0;
  #stopped: LogLogError | null = null;

  /** `onFailed`: the disk does not give back what was written. */
  constructor(
    store: ReadableLog,
    history: History,
    clock: Clock,
    onFailed: (error: unknown) => void,
  ) {
    this.#store = store;
    this.#history = history;
    this.#clock = clock;
    this.#onFailed = onFailed;
    this.positions = new ReadPositions(clock);
  }

  async read(
    request: ReadRequest,
    signal: AbortSignal,
    waitForCapacity?: WaitForCapacity,
  ): Promise<LogPage> {
    checkOffset(request.offset);
    checkLimit(request.limit);
    if (!Number.isSafeInteger(request.waitMs) || request.waitMs < 0) {
      throw new LogLogError(
        'INVALID_ARGUMENT',
        `waitMs must be a non-negative integer, got ${request.waitMs}`,
      );
    }
    if (request.offset >= this.#store.readableOffset && request.waitMs > 0) {
      await this.wait(request.offset, Math.min(request.waitMs, waitMsMax), signal);
    }
    const end = this.#store.readableOffset;
    if (request.offset > end) {
      throw new LogLogError(
        'OFFSET_BEYOND_END',
        `offset ${request.offset} is beyond the end of the log, which is ${end} on this node`,
        { end },
      );
    }
    if (request.offset < end) await waitForCapacity?.();
    const page = await this.page(request.offset, request.isHeaderOnly ? 1 : request.limit);
    this.positions.release(request.offset);
    if (page.next < page.commitOffset && !request.isLookup)
      this.positions.hold(page.next, page.next);
    if (!request.isHeaderOnly) return page;
    // A copy, because a view would be sent to another thread with its whole batch.
    return { ...page, batches: Buffer.from(page.batches.subarray(0, headerBytes)) };
  }

  tail(request: TailRequest, handlers: TailHandlers<LogPage>): TailStream {
    checkOffset(request.offset);
    checkLimit(request.limit);
    if (this.#stopped !== null) throw this.#stopped;
    if (this.#tails.size >= tailsMax) throw tooMany('readers follow this log', tailsMax);
    const tail = new Tail(this, request, handlers, () => this.#tails.delete(tail));
    this.#tails.add(tail);
    return tail;
  }

  /** The number of tails, and of single reads that wait for new data. */
  get count(): number {
    return this.#tails.size + this.#waiters.size;
  }

  hasMore(offset: number): boolean {
    return offset < this.#store.readableOffset;
  }

  /** The page at an offset, empty at the end. */
  page(offset: number, limit: number): LogPage | Promise<LogPage> {
    const { log, readableOffset: commitOffset } = this.#store;
    this.#history.checkRetained(offset);
    if (offset >= commitOffset) {
      return { offset, next: offset, commitOffset, batches: Buffer.alloc(0) };
    }
    const bytesMax = Math.min(Math.max(limit || pageBytesDefault, headerBytes), pageBytesMax);
    if (offset < log.firstOffset) return this.#readEvicted(offset, bytesMax, commitOffset);
    const recent = log.readRecent(offset, bytesMax, commitOffset);
    if (recent !== undefined) {
      return { offset: recent.offset, next: recent.next, commitOffset, batches: recent.bytes };
    }
    return this.#gate
      .run(() => this.#readDisk(offset, bytesMax, commitOffset))
      .catch((error: unknown) => {
        if (!isTooLate(error)) throw error;
        // The segment was removed meanwhile, and may be in the archive.
        return this.page(offset, limit);
      });
  }

  /** More may have become readable. */
  advanced(): void {
    const { readableOffset } = this.#store;
    if (readableOffset <= this.#toldOffset) return;
    this.#toldOffset = readableOffset;
    for (const waiter of this.#waiters) if (waiter.offset < readableOffset) waiter.wake('more');
    for (const tail of this.#tails) tail.advance();
  }

  leaderChanged(): void {
    for (const waiter of this.#waiters) waiter.wake('leader');
  }

  stop(error: LogLogError): void {
    this.#stopped = error;
    for (const waiter of this.#waiters) waiter.fail(error);
    for (const tail of this.#tails) tail.end(error);
  }

  async #readEvicted(offset: number, bytesMax: number, commitOffset: number): Promise<LogPage> {
    const page = await this.#archiveGate.run(() =>
      this.#history.read(offset, bytesMax, commitOffset),
    );
    return { offset: page.offset, next: page.next, commitOffset, batches: page.bytes };
  }

  async #readDisk(offset: number, bytesMax: number, commitOffset: number): Promise<LogPage> {
    this.diskReads.running += 1;
    try {
      const page = await this.#store.log.read(offset, bytesMax, commitOffset);
      return { offset: page.offset, next: page.next, commitOffset, batches: page.bytes };
    } catch (error) {
      // Corruption is no reason to stop the node: it is repaired from the others. Anything else is; the
      // client gets its error first.
      if (!isLoss(error) && !isTooLate(error)) this.#clock.soon(() => this.#onFailed(error));
      throw error;
    } finally {
      this.diskReads.running -= 1;
      this.diskReads.completed += 1;
    }
  }

  /** Resolves when there is something at `offset`, the leader has changed, or time is up. */
  wait(offset: number, waitMs: number, signal?: AbortSignal): Promise<Wake> {
    if (this.#stopped !== null) return Promise.reject(this.#stopped);
    if (this.#store.readableOffset > offset) return Promise.resolve('more');
    if (this.#waiters.size >= waitersMax) {
      return Promise.reject(tooMany('reads are waiting', waitersMax));
    }
    return new Promise<Wake>((resolve, reject) => {
      let timer: Timer | null = null;
      const leave = () => {
        this.#waiters.delete(waiter);
        timer?.cancel();
        signal?.removeEventListener('abort', abort);
      };
      const abort = () => waiter.fail(new LogLogError('CANCELLED', 'the read was cancelled'));
      const waiter: Waiter = {
        offset,
        wake(reason) {
          leave();
          resolve(reason);
        },
        fail(error) {
          leave();
          reject(error);
        },
      };
      this.#waiters.add(waiter);
      timer = this.#clock.after(waitMs, () => waiter.wake('time'));
      signal?.addEventListener('abort', abort);
      if (signal?.aborted === true) abort();
    });
  }
}

/** One tail reader. A page is read only when there is a credit for it, so slow readers cost no memory. */
class Tail implements TailStream {
  readonly #readers: Readers;
  readonly #limit: number;
  readonly #handlers: TailHandlers<LogPage>;
  readonly #onEnd: () => void;
  #offset: number;
  /** Where the tail began, until it has caught up for the first time. */
  #start: number | undefined;
  #credits = 0;
  #isFinished = false;
  #hasBegun = false;
  #state: 'idle' | 'reading' | 'closed' = 'idle';

  constructor(
    readers: Readers,
    { offset, limit }: TailRequest,
    handlers: TailHandlers<LogPage>,
    onEnd: () => void,
  ) {
    this.#readers = readers;
    this.#offset = offset;
    this.#start = offset;
    this.#limit = limit;
    this.#handlers = handlers;
    this.#onEnd = onEnd;
  }

  credit(pages: number): void {
    if (!Number.isSafeInteger(pages) || pages < 1 || this.#credits + pages > creditsMax) {
      this.end(
        new LogLogError(
          'INVALID_ARGUMENT',
          `a tail may have 1 to ${creditsMax} credits; it has ${this.#credits} and was given ${pages}`,
          { limit: creditsMax },
        ),
      );
      return;
    }
    this.#credits += pages;
    this.advance();
  }

  finish(): void {
    this.#isFinished = true;
    this.advance();
  }

  close(): void {
    this.end();
  }

  end(error?: LogLogError): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#leaveStart();
    this.#readers.positions.release(this);
    this.#onEnd();
    this.#handlers.onClose(error);
  }

  /**
   * Sends pages as long as there is more of the log and a credit. The first one is sent even if it is
   * empty: it tells the reader that the node is alive, and how far its log goes.
   */
  advance(): void {
    try {
      while (this.#state === 'idle' && this.#credits > 0) {
        const page = this.#nextPage();
        if (page instanceof Promise) {
          this.#state = 'reading';
          void this.#deliverLater(page);
        } else if (page.batches.length > 0 || !this.#hasBegun) {
          this.#deliver(page);
        } else {
          if (this.#isFinished) this.end();
          return;
        }
      }
    } catch (error) {
      this.end(asError(error));
    }
  }

  #nextPage(): LogPage | Promise<LogPage> {
    const read = () => this.#readers.page(this.#offset, this.#limit);
    const room = this.#readers.hasMore(this.#offset)
      ? this.#handlers.waitForCapacity?.()
      : undefined;
    return room === undefined ? read() : room.then(read);
  }

  async #deliverLater(page: Promise<LogPage>): Promise<void> {
    try {
      const read = await page;
      if (this.#state === 'closed') return;
      this.#state = 'idle';
      this.#deliver(read);
    } catch (error) {
      this.end(asError(error));
      return;
    }
    this.advance();
  }

  #deliver(page: LogPage): void {
    this.#credits -= 1;
    this.#hasBegun = true;
    this.#offset = page.next;
    if (page.next >= page.commitOffset) this.#leaveStart();
    this.#readers.positions.hold(this, this.#start ?? page.next);
    this.#handlers.onPage(page);
  }

  #leaveStart(): void {
    if (this.#start !== undefined) this.#readers.positions.linger(this.#start);
    this.#start = undefined;
  }
}

function readLimit(runningMax: number, resource: string): Semaphore {
  return new Semaphore(runningMax, diskReadsWaitingMax, () =>
    tooMany(`reads are waiting for ${resource}`, diskReadsWaitingMax),
  );
}

function tooMany(what: string, limit: number): LogLogError {
  return new LogLogError('RESOURCE_EXHAUSTED', `too many ${what} on this node`, { limit });
}

function asError(error: unknown): LogLogError {
  return error instanceof LogLogError
    ? error
    : new LogLogError('INTERNAL', `a read failed: ${String(error)}`, { cause: error });
}

function checkOffset(offset: number): void {
  if (!Number.isSafeInteger(offset) || offset < 0) {
    throw new LogLogError('OFFSET_INVALID', `offset must be a non-negative integer, got ${offset}`);
  }
}

function checkLimit(limit: number): void {
  if (!Number.isSafeInteger(limit) || limit < 0) {
    throw new LogLogError('LIMIT_INVALID', `limit must be a non-negative integer, got ${limit}`);
  }
}
