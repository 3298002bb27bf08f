/**
 * The memory budget that request bodies and responses share. Bytes count while they are in memory, so a client cannot
 * reserve any by announcing a body.
 *
 * - An upload pauses while the budget is exceeded. One upload at a time may still continue, because the budget could
 *   otherwise fill with incomplete bodies.
 * - A response never waits. If its data does not fit, it is read from the store piece by piece.
 * - While an upload is paused or the budget is far exceeded, clients that stall lose their transfers.
 */
import type { Clock, Timer } from '../../common/clock.js';
import { Rejected } from '../state/rejected.js';

/** A body is copied several times on its way to the log and the store, so the process needs a multiple of this. */
export const httpBytesMax = 32 * 2 ** 20;

/** Above this, stalled transfers are ended even if no upload is paused. */
const overdrawnBytes = 3 * httpBytesMax;

/** An upload of up to this size pauses only if uploads alone reach `overdrawnBytes`, so readers never delay it. */
const smallBytesMax = 64 * 2 ** 10;

const waitingMax = 10_000;

/** A transfer has stalled if it has neither ended nor advanced by `progressBytesMin` for this long. */
export const stallMsMax = 10_000;
const progressBytesMin = 256 * 2 ** 10;
const stallCheckMs = 1000;

export interface Transfer {
  bytes: number;
  /** The part of `bytes` that was received from the client. */
  uploadedBytes: number;
  /** When it last made progress. */
  sinceMs: number;
  /** Transferred since then. */
  advancedBytes: number;
  /** Ends a transfer that has stalled. Undefined once it no longer depends on the client. */
  abort: (() => void) | undefined;
}

export class HttpMemory {
  readonly #clock: Clock;
  /** Oldest first. */
  readonly #transfers = new Set<Transfer>();
  /** Paused uploads, with the functions that resume them. */
  readonly #small = new Map<Transfer, () => void>();
  readonly #large = new Map<Transfer, () => void>();
  /** The upload that may exceed the budget, until it is closed. */
  #exempt: Transfer | undefined;
  #usedBytes = 0;
  #uploadedBytes = 0;
  #stallCheck: Timer | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  fits(bytes: number): boolean {
    return this.#usedBytes + bytes <= httpBytesMax;
  }

  /** The transfer must be closed. */
  open(bytes: number, abort?: () => void): Transfer {
    const transfer = {
      bytes,
      uploadedBytes: 0,
      sinceMs: this.#clock.monotonicMs(),
      advancedBytes: 0,
      abort,
    };
    this.#transfers.add(transfer);
    this.#usedBytes += bytes;
    this.#checkStallsLater();
    return transfer;
  }

  /** Counts bytes that have arrived. They are already in memory, so it never fails. */
  grow(upload: Transfer, bytes: number): void {
    upload.bytes += bytes;
    upload.uploadedBytes += bytes;
    this.#usedBytes += bytes;
    this.#uploadedBytes += bytes;
    this.advance(upload, bytes);
    this.#checkStallsLater();
  }

  /** The client has sent or received these bytes. */
  advance(transfer: Transfer, bytes: number): void {
    transfer.advancedBytes += bytes;
    if (transfer.advancedBytes >= progressBytesMin) this.#renew(transfer);
  }

  /** Whether an upload may read more. If not, `resume` is called when it may. Throws if too many are paused. */
  mayRead(upload: Transfer, resume: () => void): boolean {
    const isSmall = upload.bytes <= smallBytesMax;
    if (isSmall ? this.#uploadedBytes <= overdrawnBytes : this.fits(0)) return true;
    this.#exempt ??= upload;
    if (this.#exempt === upload) return true;
    if (this.#pausedCount >= waitingMax)
      throw new Rejected('UNAVAILABLE', `${waitingMax} requests are already queued; retry later`);
    (isSmall ? this.#small : this.#large).set(upload, resume);
    return false;
  }

  /** The upload is complete. Its bytes count until it is closed. */
  received(upload: Transfer): void {
    upload.abort = undefined;
    this.#small.delete(upload);
    this.#large.delete(upload);
  }

  /** Idempotent. */
  close(transfer: Transfer): void {
    if (!this.#transfers.delete(transfer)) return;
    this.received(transfer);
    this.#usedBytes -= transfer.bytes;
    this.#uploadedBytes -= transfer.uploadedBytes;
    if (this.#exempt === transfer) this.#exempt = undefined;
    if (this.#pausedCount > 0) this.#resumeUploads();
  }

  get #pausedCount(): number {
    return this.#small.size + this.#large.size;
  }

  #resumeUploads(): void {
    if (this.#exempt === undefined) {
      for (const transfer of this.#transfers) {
        if (!this.#isPaused(transfer)) continue;
        this.#exempt = transfer;
        this.#resume(transfer);
        break;
      }
    }
    if (this.#uploadedBytes <= overdrawnBytes)
      for (const upload of [...this.#small.keys()]) this.#resume(upload);
    if (this.fits(0)) for (const upload of [...this.#large.keys()]) this.#resume(upload);
  }

  #resume(upload: Transfer): void {
    const resume = this.#small.get(upload) ?? this.#large.get(upload);
    this.#small.delete(upload);
    this.#large.delete(upload);
    this.#renew(upload);
    resume?.();
  }

  #isPaused(transfer: Transfer): boolean {
    return this.#small.has(transfer) || this.#large.has(transfer);
  }

  #renew(transfer: Transfer): void {
    transfer.sinceMs = this.#clock.monotonicMs();
    transfer.advancedBytes = 0;
  }

  #checkStallsLater(): void {
    if (this.fits(0) || this.#stallCheck !== undefined) return;
    this.#stallCheck = this.#clock.after(stallCheckMs, () => {
      this.#stallCheck = undefined;
      this.#abortStalled();
      this.#checkStallsLater();
    });
  }

  #abortStalled(): void {
    const limitMs = this.#clock.monotonicMs() - stallMsMax;
    for (const transfer of this.#transfers) {
      if (this.#pausedCount === 0 && this.#usedBytes <= overdrawnBytes) return;
      const { abort, sinceMs } = transfer;
      if (abort === undefined || sinceMs > limitMs || this.#isPaused(transfer)) continue;
      abort();
      this.close(transfer);
    }
  }
}
