/** One call or stream between a client and a node: each direction keeps its order, as TCP does. */
import type { Clock } from '../common/clock.js';
import { LogLogError } from '../proto/errors.js';
import type { Bandwidth } from './bandwidth.js';
import { wireBytes } from './bandwidth.js';
import type { ProcessClock } from './process-clock.js';

/** The delay until the ends of a broken link are notified. Until then, messages are silently dropped. */
const noticeMs = 20;

/** How long a link stays open after it has lost a message. */
export const linkSilenceMsMax = 5000;

export type Direction = 'request' | 'reply';

export interface LinkEnds {
  readonly client: string;
  readonly address: string;
  readonly clientClock: ProcessClock;
  /** Shared by all links of a session. */
  readonly socket: { isForgotten: boolean };
  /** Bytes moved in either direction by all links of the session. */
  readonly transferred: { bytes: number };
}

/** What the network does to frames in flight. */
export interface LinkFaults {
  bandwidth(): Readonly<Record<Direction, Bandwidth>> | undefined;
  delayMs(): number;
  passes(direction: Direction): boolean;
}

export class ClientLink {
  readonly ends: LinkEnds;
  /** The clock of the server process, once the link has reached one. */
  serverClock: ProcessClock | null = null;
  /** Tells that process that the stream has ended. */
  onServerLost: () => void = () => undefined;
  readonly #clock: Clock;
  /** The set of all open links. */
  readonly #open: Set<ClientLink>;
  readonly #faults: LinkFaults;
  readonly #onBroken: (error: LogLogError) => void;
  readonly #lastMs = { request: 0, reply: 0 };
  readonly #isDeaf = { request: false, reply: false };
  #cancellations = 0;

  constructor(
    clock: Clock,
    ends: LinkEnds,
    open: Set<ClientLink>,
    faults: LinkFaults,
    /** Tells the client. */
    onBroken: (error: LogLogError) => void,
  ) {
    this.#clock = clock;
    this.ends = ends;
    this.#open = open;
    this.#faults = faults;
    this.#onBroken = onBroken;
    open.add(this);
  }

  /** `message` only determines the size. `onSent` is called when it no longer waits for bandwidth. */
  send(direction: Direction, arrive: () => void, message?: unknown, onSent?: () => void): void {
    const bytes = wireBytes(message);
    const bandwidth = this.#faults.bandwidth()?.[direction];
    const complete = (uncountedBytes: number): void => {
      this.#propagate(direction, arrive, uncountedBytes);
      const sender = direction === 'request' ? this.ends.clientClock : this.serverClock;
      if (onSent !== undefined) sender?.soon(onSent);
    };
    if (bandwidth === undefined) return complete(bytes);
    const cancellations = this.#cancellations;
    bandwidth.send(this, {
      bytes,
      isCancelled: () =>
        !this.#open.has(this) || (message !== undefined && cancellations < this.#cancellations),
      onProgress: (moved) => this.#propagate(direction, () => undefined, moved),
      onComplete: () => complete(0),
    });
  }

  /** Discards the messages that still wait for bandwidth, as the reset of an HTTP/2 stream does. */
  cancelTransfers(): void {
    this.#cancellations += 1;
  }

  #propagate(direction: Direction, arrive: () => void, bytes: number): void {
    const nowMs = this.#clock.monotonicMs();
    const arrivalMs = Math.max(this.#lastMs[direction], nowMs + this.#faults.delayMs());
    this.#lastMs[direction] = arrivalMs;
    this.#clock.after(arrivalMs - nowMs, () => {
      if (!this.#open.has(this) || this.ends.socket.isForgotten) return;
      if (this.#isDeaf[direction] || !this.#faults.passes(direction)) return this.#lose(direction);
      // A client sees an upload only while it is slow, through confirmations that a paused server does not send.
      const isSlow = this.#faults.bandwidth() !== undefined && this.serverClock !== null;
      const isConfirmed = direction === 'reply' || isSlow;
      this.deliver(direction, () => {
        if (isConfirmed) this.ends.transferred.bytes += bytes;
        arrive();
      });
    });
  }

  /** Delivers to the receiving process, which may be paused. */
  deliver(direction: Direction, arrive: () => void): void {
    const receiver = direction === 'request' ? this.serverClock : this.ends.clientClock;
    // No server has been reached yet, so no process clock applies.
    if (receiver === null) return arrive();
    const isTaken = receiver.deliver(() => {
      if (this.#open.has(this)) arrive();
    });
    if (!isTaken) this.#lose(direction);
  }

  /** Both ends are told, a little later. */
  break(): void {
    if (!this.#open.delete(this)) return;
    const { address, clientClock } = this.ends;
    const error = new LogLogError('UNAVAILABLE', `no way to ${address}`, { outcome: 'unknown' });
    this.#clock.after(noticeMs, () => {
      clientClock.deliver(() => this.#onBroken(error));
      this.serverClock?.deliver(this.onServerLost);
    });
  }

  end(): void {
    this.#open.delete(this);
  }

  /** Nothing that was sent after a lost message can arrive. */
  #lose(direction: Direction): void {
    if (this.#isDeaf[direction]) return;
    this.#isDeaf[direction] = true;
    this.#clock.after(linkSilenceMsMax, () => this.break());
  }
}
