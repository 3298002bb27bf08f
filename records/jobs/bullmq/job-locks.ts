/**
 * Renews the locks of a worker's jobs. BullMQ stops renewing a lock when the job's handler returns. The result may then
 * wait for disk space, and the job would be run again if its lock expired, so this class renews it meanwhile.
 */
import type { Timer } from '../../../common/clock.js';
import { flowJobsMax } from '../../core/limits.js';
import type { Connection } from './connection.js';

/** BullMQ leaves at least half of a lock's duration. */
const renewalsPerLock = 4;

interface JobLock {
  readonly id: string;
  readonly token: string;
}

export class JobLocks {
  readonly #connection: Connection;
  readonly #queue: string;
  readonly #lockMs: number;
  /** The jobs whose end is being written. */
  readonly #ending = new Set<JobLock>();
  /** For each renewal in flight, the jobs that have begun to end since it was sent. */
  readonly #endedSince = new Set<Set<string>>();
  #timer: Timer | undefined;

  constructor(connection: Connection, queue: string, lockMs: number) {
    this.#connection = connection;
    this.#queue = queue;
    this.#lockMs = lockMs;
  }

  get endingCount(): number {
    return this.#ending.size;
  }

  /**
   * Returns the IDs whose lock is lost. BullMQ times its next renewal from the reply. In a busy process, a reply through
   * gRPC takes more turns of the event loop than one from Redis, so a late one is followed by another renewal at once.
   */
  async extend(locks: readonly JobLock[], lockMs: number): Promise<string[]> {
    const { clock } = this.#connection.client.caller;
    const lateMs = clock.monotonicMs() + lockMs / renewalsPerLock;
    const lost = await this.#send(locks, lockMs);
    if (clock.monotonicMs() >= lateMs) this.#send(locks, lockMs).catch(() => undefined);
    return lost;
  }

  /** Renewals have their own session, so the end of a job may overtake one. */
  async #send(locks: readonly JobLock[], lockMs: number): Promise<string[]> {
    const parts: Promise<string[]>[] = [];
    for (let at = 0; at < locks.length; at += flowJobsMax) {
      const request = { queue: this.#queue, locks: locks.slice(at, at + flowJobsMax), lockMs };
      parts.push(this.#connection.extendLocks(request));
    }
    const ended = new Set<string>();
    this.#endedSince.add(ended);
    try {
      return (await Promise.all(parts)).flat().filter((id) => !ended.has(id));
    } finally {
      this.#endedSince.delete(ended);
    }
  }

  /** Keeps the lock until the write that ends the job's attempt has settled. */
  async keepDuring<Value>(lock: JobLock, written: Promise<Value>): Promise<Value> {
    for (const ended of this.#endedSince) ended.add(lock.id);
    this.#ending.add(lock);
    this.#renewLater();
    try {
      return await written;
    } finally {
      this.#ending.delete(lock);
      if (this.#ending.size === 0) this.#cancelRenewal();
    }
  }

  #renewLater(): void {
    if (this.#ending.size === 0) return;
    const delayMs = Math.ceil(this.#lockMs / renewalsPerLock);
    this.#timer ??= this.#connection.client.caller.clock.after(delayMs, () => void this.#renew());
  }

  #cancelRenewal(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  /** A lost lock needs no report here: the write that ends the attempt fails. */
  async #renew(): Promise<void> {
    await this.#send([...this.#ending], this.#lockMs).catch(() => undefined);
    this.#cancelRenewal();
    this.#renewLater();
  }
}
