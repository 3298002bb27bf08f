/** What one client takes of a node at the moment, next to its limits. */
import type { Socket } from 'node:net';
import type { Clock } from '../../common/clock.js';
import { LogLogError } from '../../proto/errors.js';
import type { ClientLimits, ClientRules } from './client-rules.js';

/** What a client may take at once after a pause. */
const burstMs = 1000;

export interface Counters {
  connections: number;
  streams: number;
  /** The monotonic time until which the client has used up its rate of bytes. */
  bytesPaidMs: number;
  /** The monotonic time until which the client has used up its rate of appends. */
  appendsPaidMs: number;
}

/** Gives exclusive access to a client's counters, which other threads may share. `use` must not change them if it throws. */
export type WithCounters = <Result>(use: (counters: Counters) => Result) => Result;

function ownCounters(): WithCounters {
  const counters = { connections: 0, streams: 0, bytesPaidMs: -Infinity, appendsPaidMs: -Infinity };
  return (use) => use(counters);
}

export class ClientUsage {
  readonly #sockets = new Set<Socket>();
  readonly #clock: Clock;
  readonly #withCounters: WithCounters;

  constructor(clock: Clock, withCounters = ownCounters()) {
    this.#clock = clock;
    this.#withCounters = withCounters;
  }

  /** A call has come on this connection. Throws RESOURCE_EXHAUSTED if the client has too many others. */
  connect(socket: Socket, rules: ClientRules): void {
    // A closed socket would never be removed.
    if (this.#sockets.has(socket) || socket.destroyed) return;
    const release = this.#acquire('connections', rules);
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      release();
    });
  }

  /** Throws RESOURCE_EXHAUSTED if there are too many. Call the result when the stream has closed. */
  openStream(rules: ClientRules): () => void {
    return this.#acquire('streams', rules);
  }

  #acquire(what: 'connections' | 'streams', rules: ClientRules): () => void {
    this.#withCounters((counters) => {
      checkLimit(counters[what], what, rules);
      counters[what] += 1;
    });
    let isOpen = true;
    return () => {
      if (isOpen) this.#withCounters((counters) => (counters[what] -= 1));
      isOpen = false;
    };
  }

  transferred(bytes: number, { bytesPerSecond }: ClientLimits): void {
    if (bytesPerSecond !== undefined) this.#charge('bytesPaidMs', bytes / bytesPerSecond);
  }

  appended(bytes: number, limits: ClientLimits): void {
    this.transferred(bytes, limits);
    if (limits.appendsPerSecond !== undefined)
      this.#charge('appendsPaidMs', 1 / limits.appendsPerSecond);
  }

  #charge(rate: 'bytesPaidMs' | 'appendsPaidMs', seconds: number): void {
    const nowMs = this.#clock.monotonicMs();
    this.#withCounters(
      (counters) => (counters[rate] = Math.max(nowMs, counters[rate]) + 1000 * seconds),
    );
  }

  /** Throws RESOURCE_EXHAUSTED while the client is over a rate limit. */
  checkRate({ name }: ClientRules): void {
    const { waitMs } = this;
    if (waitMs === 0) return;
    const message = `client ${name} has exceeded its rate limit in the access file; retry in ${Math.ceil(waitMs)} ms`;
    throw new LogLogError('RESOURCE_EXHAUSTED', message);
  }

  /** Until the client may transfer more. */
  get waitMs(): number {
    const paidMs = this.#withCounters((each) => Math.max(each.bytesPaidMs, each.appendsPaidMs));
    return Math.max(0, paidMs - burstMs - this.#clock.monotonicMs());
  }
}

function checkLimit(
  count: number,
  what: 'connections' | 'streams',
  { name, limits }: ClientRules,
): void {
  const limit = limits[what] ?? Infinity;
  if (count < limit) return;
  const message = `client ${name} has ${count} ${what} open at this node, which is its limit; close some, or raise limits.${what} in the access file`;
  throw new LogLogError('RESOURCE_EXHAUSTED', message, { limit });
}
