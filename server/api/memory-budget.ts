/**
 * Memory for what clients send and what is sent to them, of each connection and of all together. Whoever
 * needs much of it takes a lease first, and waits for it in turn.
 *
 * A client that stands still keeps its leases. If others wait for memory then, the connection with the
 * oldest lease is closed once that is older than `leaseMsMax`: nobody can lock out the others.
 *
 * A client on a slow link also keeps its leases for long. While its connection advances, an expired lease moves to a
 * reserve of another `bytesMax`, where it delays no other client. The connection is closed only if the reserve is full.
 *
 * A small request that waits for the node, such as a read at the end of the log, is old without its client being
 * stuck. Its lease is parked, and expires only if no lease at all could be granted for `leaseMsMax`.
 */
import type { Clock, Timer } from '../../common/clock.js';

export interface MemoryLimits {
  /** The total for all connections. */
  readonly bytesMax: number;
  /** Room for the largest lease at least. */
  readonly connectionBytesMax: number;
  readonly leaseMsMax: number;
}

/**
 * Leases are granted up to the limits. What arrives without one is counted as well, and may exceed them
 * by this factor.
 */
const overdraftFactor = 2;

/** A closed connection gives back its memory within this time, and the next one stays open until then. */
const closeMsMax = 1000;

/** Leases move to the reserve one per timer, so this bounds the delay that many small ones can add. */
const slowLeasesMax = 1024;

const ignore = (): void => undefined;

export class MemoryBudget {
  readonly limits: MemoryLimits;
  readonly #clock: Clock;
  #usedBytes = 0;
  /** Oldest first. */
  readonly #leases = new Set<Lease>();
  readonly #parked = new Set<Lease>();
  /** Leases in the reserve. They do not count as used. */
  readonly #slow = new Set<Lease>();
  /** When the queue last advanced, or ceased to be empty. */
  #progressMs = 0;
  /** Connections with a lease that waits for nothing but room in all, longest waiting first. */
  readonly #queue = new Set<ConnectionMemory>();
  #isGranting = false;
  #timer: Timer | undefined;

  constructor(limits: MemoryLimits, clock: Clock) {
    this.limits = limits;
    this.#clock = clock;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** A connection is waiting for memory that others hold. */
  get isContended(): boolean {
    return this.#queue.size > 0;
  }

  get isOverdrawn(): boolean {
    return this.#usedBytes > overdraftFactor * this.limits.bytesMax;
  }

  /** `close` closes the connection, and its calls release their leases then. */
  connection(close: () => void, isAdvancing: () => boolean = () => false): ConnectionMemory {
    return new ConnectionMemory(this, close, isAdvancing);
  }

  /** For leases. */
  resized(lease: Lease, byBytes: number): void {
    // A lease leaves the reserve when it changes, so the reserve cannot grow beyond its limit.
    this.#usedBytes += this.#slow.size > 0 && this.#slow.delete(lease) ? lease.bytes : byBytes;
    if (lease.bytes === 0) {
      this.#leases.delete(lease);
      this.#parked.delete(lease);
    } else if (!this.#leases.has(lease) && !this.#parked.has(lease)) {
      lease.sinceMs = this.#clock.monotonicMs();
      this.#leases.add(lease);
    }
  }

  /** For leases. */
  park(lease: Lease): void {
    if (this.#leases.delete(lease)) this.#parked.add(lease);
  }

  /** For leases: one waits on this connection, or there is more room. */
  grant(connection: ConnectionMemory): void {
    if (connection.firstWaiting !== undefined) {
      if (this.#queue.size === 0) this.#progressMs = this.#clock.monotonicMs();
      this.#queue.add(connection);
    }
    if (this.#isGranting) return; // called by whoever was granted a lease below
    this.#isGranting = true;
    while (this.#grantNext());
    this.#isGranting = false;
    this.#watch();
  }

  /** One lease for each connection in turn, so that many calls on one of them delay the others little. */
  #grantNext(): boolean {
    const [connection] = this.#queue;
    if (connection === undefined) return false;
    const lease = connection.firstWaiting;
    if (lease !== undefined && this.#usedBytes + lease.wantedBytes > this.limits.bytesMax) {
      return false;
    }
    this.#queue.delete(connection);
    if (lease === undefined) return true;
    this.#progressMs = this.#clock.monotonicMs();
    lease.grant();
    if (connection.firstWaiting !== undefined) this.#queue.add(connection);
    return true;
  }

  #watch(delayMsMin = 0): void {
    if (this.#timer !== undefined) return;
    const due = this.#nextToExpire();
    if (due === undefined) return;
    const delayMs = due.atMs - this.#clock.monotonicMs();
    this.#timer = this.#clock.after(Math.max(delayMs, delayMsMin), () => {
      this.#timer = undefined;
      const stillDue = this.#nextToExpire();
      const isStuck = stillDue?.lease === due.lease && stillDue.atMs === due.atMs;
      if (isStuck) this.#expire(due.lease);
      else this.#watch();
    });
  }

  #expire(lease: Lease): void {
    const slow = [...this.#slow];
    const isSlow = this.#leases.has(lease) && lease.connection.isAdvancing();
    if (
      isSlow &&
      slow.reduce((sum, { bytes }) => sum + bytes, lease.bytes) <= this.limits.bytesMax &&
      slow.length < slowLeasesMax
    ) {
      this.#leases.delete(lease);
      this.#slow.add(lease);
      this.#usedBytes -= lease.bytes;
      return this.grant(lease.connection);
    }
    const stalled = isSlow ? slow.find(({ connection }) => !connection.isAdvancing()) : undefined;
    (stalled ?? lease).connection.close();
    this.#watch(closeMsMax);
  }

  /** Undefined unless memory is contended. */
  #nextToExpire(): { readonly lease: Lease; readonly atMs: number } | undefined {
    if (this.#queue.size === 0) return undefined;
    const { leaseMsMax } = this.limits;
    const [oldest] = this.#leases;
    const [parked] = this.#parked;
    const oldestMs = oldest?.sinceMs ?? Infinity;
    const parkedMs = Math.max(parked?.sinceMs ?? Infinity, this.#progressMs);
    const lease = oldestMs <= parkedMs ? oldest : parked;
    return lease && { lease, atMs: Math.min(oldestMs, parkedMs) + leaseMsMax };
  }
}

export class ConnectionMemory {
  readonly budget: MemoryBudget;
  readonly close: () => void;
  /** Whether the client has recently sent or received a substantial amount of data. */
  readonly isAdvancing: () => boolean;
  /** In order. */
  readonly waiting = new Set<Lease>();
  usedBytes = 0;

  constructor(budget: MemoryBudget, close: () => void, isAdvancing: () => boolean) {
    this.budget = budget;
    this.close = close;
    this.isAdvancing = isAdvancing;
  }

  /** More has arrived than there is room for. */
  get isOverdrawn(): boolean {
    const { limits, isOverdrawn } = this.budget;
    return isOverdrawn || this.usedBytes > overdraftFactor * limits.connectionBytesMax;
  }

  /** The lease that is next, if there is room for it on this connection. */
  get firstWaiting(): Lease | undefined {
    const [first] = this.waiting;
    if (first === undefined) return undefined;
    const { connectionBytesMax } = this.budget.limits;
    return this.usedBytes + first.wantedBytes <= connectionBytesMax ? first : undefined;
  }

  /** An empty lease. */
  lease(): Lease {
    return new Lease(this);
  }
}

export class Lease {
  readonly connection: ConnectionMemory;
  bytes = 0;
  /** Since when it has not been empty. */
  sinceMs = 0;
  wantedBytes = 0;
  #onGranted = ignore;

  constructor(connection: ConnectionMemory) {
    this.connection = connection;
  }

  /** True if there is room now. Otherwise waits for it, and calls back then. */
  request(bytes: number, onGranted: () => void): boolean {
    const { waiting, budget } = this.connection;
    this.wantedBytes = bytes;
    waiting.add(this);
    budget.grant(this.connection);
    if (!waiting.has(this)) return true;
    this.#onGranted = onGranted;
    return false;
  }

  /** For the budget. */
  grant(): void {
    this.connection.waiting.delete(this);
    this.resize(this.wantedBytes);
    const onGranted = this.#onGranted;
    this.#onGranted = ignore;
    onGranted();
  }

  /** At once, whatever else is in use. */
  resize(bytes: number): void {
    const byBytes = bytes - this.bytes;
    this.bytes = bytes;
    this.connection.usedBytes += byBytes;
    this.connection.budget.resized(this, byBytes);
    if (byBytes < 0) this.connection.budget.grant(this.connection);
  }

  /** Until it is released, the lease waits for the node and not for the client. */
  park(): void {
    this.connection.budget.park(this);
  }

  /** Gives back the memory, or waits for it no longer. */
  release(): void {
    const wasWaiting = this.connection.waiting.delete(this);
    if (wasWaiting) this.connection.budget.grant(this.connection);
    this.resize(0);
  }
}
