/**
 * The memory budget that request bodies and responses share. Bytes count while they are in memory, so a client cannot
 * reserve any by announcing a body.
 *
 * - An upload pauses while the budget is exceeded. One upload at a time may still continue, because the budget could
 *   otherwise fill with incomplete bodies.
 * - A response never waits. If its data does not fit, it is read from the store piece by piece.
 * - While an upload is paused or the budget is far exceeded, clients that stall lose their transfers.
 *
 * The HTTP threads of a node share the budget, and take turns at the upload that may exceed it. They cannot wake each
 * other, so a thread polls while it has a paused upload.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { ThreadLimits } from '../service/thread-limits.js';
import { Total } from '../service/thread-limits.js';
import { Rejected } from '../state/rejected.js';
import { TicketLock } from './ticket-lock.js';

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

const pollMs = 5;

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
  readonly #isShared: boolean;
  /** Oldest first. */
  readonly #transfers = new Set<Transfer>();
  /** Paused uploads, with the functions that resume them. */
  readonly #small = new Map<Transfer, () => void>();
  readonly #large = new Map<Transfer, () => void>();
  /** The upload that may exceed the budget, until it is closed. */
  #exempt: Transfer | undefined;
  /** Held while `#exempt` is set. */
  readonly #exemption: TicketLock;
  readonly #usedBytes: Total;
  readonly #uploadedBytes: Total;
  readonly #paused: Total;
  #poll: Timer | undefined;
  #stallCheck: Timer | undefined;

  constructor(clock: Clock, shared?: ThreadLimits) {
    this.#clock = clock;
    this.#isShared = shared !== undefined;
    this.#exemption = new TicketLock(shared?.exemption);
    this.#usedBytes = new Total(shared?.usedBytes, shared?.thread);
    this.#uploadedBytes = new Total(shared?.uploadedBytes, shared?.thread);
    this.#paused = new Total(shared?.pausedUploads, shared?.thread);
  }

  get usedBytes(): number {
    return this.#usedBytes.all;
  }

  fits(bytes: number): boolean {
    return this.#usedBytes.all + bytes <= httpBytesMax;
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
    this.#usedBytes.own += bytes;
    this.#checkStallsLater();
    return transfer;
  }

  /** Counts bytes that have arrived. They are already in memory, so it never fails. */
  grow(upload: Transfer, bytes: number): void {
    upload.bytes += bytes;
    upload.uploadedBytes += bytes;
    this.#usedBytes.own += bytes;
    this.#uploadedBytes.own += bytes;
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
    if (isSmall ? this.#uploadedBytes.all <= overdrawnBytes : this.fits(0)) return true;
    if (this.#exempt === undefined && this.#paused.own === 0) this.#tryExempting(upload);
    if (this.#exempt === upload) return true;
    if (this.#paused.all >= waitingMax)
      throw new Rejected('UNAVAILABLE', `${waitingMax} requests are already queued; retry later`);
    (isSmall ? this.#small : this.#large).set(upload, resume);
    this.#paused.own = this.#small.size + this.#large.size;
    this.#pollLater();
    return false;
  }

  /** The upload is complete. Its bytes count until it is closed. */
  received(upload: Transfer): void {
    upload.abort = undefined;
    this.#unpause(upload);
  }

  /** Idempotent. */
  close(transfer: Transfer): void {
    if (!this.#transfers.delete(transfer)) return;
    this.received(transfer);
    this.#usedBytes.own -= transfer.bytes;
    this.#uploadedBytes.own -= transfer.uploadedBytes;
    if (this.#exempt === transfer) {
      this.#exempt = undefined;
      this.#exemption.release();
    }
    if (this.#paused.own > 0) this.#resumeUploads();
  }

  #unpause(upload: Transfer): void {
    this.#small.delete(upload);
    this.#large.delete(upload);
    this.#paused.own = this.#small.size + this.#large.size;
  }

  #resumeUploads(): void {
    if (this.#exempt === undefined) {
      for (const transfer of this.#transfers) {
        if (!this.#isPaused(transfer)) continue;
        if (this.#tryExempting(transfer)) this.#resume(transfer);
        break;
      }
    }
    if (this.#uploadedBytes.all <= overdrawnBytes)
      for (const upload of [...this.#small.keys()]) this.#resume(upload);
    if (this.fits(0)) for (const upload of [...this.#large.keys()]) this.#resume(upload);
  }

  #tryExempting(upload: Transfer): boolean {
    if (this.#exemption.tryAcquire()) this.#exempt = upload;
    else this.#pollLater();
    return this.#exempt === upload;
  }

  #pollLater(): void {
    if (!this.#isShared || this.#poll !== undefined) return;
    this.#poll = this.#clock.after(pollMs, () => {
      this.#poll = undefined;
      this.#resumeUploads();
      const isQueued = (): boolean => this.#exempt === undefined && this.#exemption.hasTicket;
      // The next thread waits for this turn to pass, even if no upload needs it any more.
      if (isQueued() && this.#paused.own === 0 && this.#exemption.tryAcquire())
        this.#exemption.release();
      if (isQueued() || this.#paused.own > 0) this.#pollLater();
    });
  }

  #resume(upload: Transfer): void {
    const resume = this.#small.get(upload) ?? this.#large.get(upload);
    this.#unpause(upload);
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
    // Another thread may exhaust the budget at any time.
    const isDue = this.#isShared ? this.#transfers.size > 0 : !this.fits(0);
    if (!isDue || this.#stallCheck !== undefined) return;
    this.#stallCheck = this.#clock.after(stallCheckMs, () => {
      this.#stallCheck = undefined;
      this.#abortStalled();
      this.#checkStallsLater();
    });
  }

  #abortStalled(): void {
    const limitMs = this.#clock.monotonicMs() - stallMsMax;
    for (const transfer of this.#transfers) {
      if (this.#paused.all === 0 && this.#usedBytes.all <= overdrawnBytes) return;
      const { abort, sinceMs } = transfer;
      if (abort === undefined || sinceMs > limitMs || this.#isPaused(transfer)) continue;
      abort();
      this.close(transfer);
    }
  }
}
