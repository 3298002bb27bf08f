/** What the receiver of a connection with limited bandwidth observes while messages are queued. */
import type { Clock } from '../common/clock.js';
import { ImpliedHeartbeats } from '../server/peers/implied-heartbeats.js';
import type { PeerMessage } from '../server/peers/peer-messages.js';

export class LinkBacklog {
  receivedBytes = 0;
  readonly #clock: Clock;
  readonly #heartbeats: ImpliedHeartbeats;
  /** When each message was sent that has not arrived, oldest first. */
  readonly #sentMs: number[] = [];

  constructor(clock: Clock, deliver: (heartbeat: PeerMessage) => void) {
    this.#clock = clock;
    // Pings are not simulated, so no pongs are counted.
    this.#heartbeats = new ImpliedHeartbeats(clock, 0, deliver);
  }

  /** How long the oldest message has been under way, and so how long a ping takes in this direction. */
  get delayMs(): number {
    const nowMs = this.#clock.monotonicMs();
    return nowMs - (this.#sentMs[0] ?? nowMs);
  }

  onSent(): void {
    this.#sentMs.push(this.#clock.monotonicMs());
  }

  onProgress(bytes: number): void {
    this.receivedBytes += bytes;
    this.#heartbeats.afterChunk();
  }

  onArrived(message: PeerMessage): void {
    this.#sentMs.shift();
    this.#heartbeats.onMessage(message);
    this.#heartbeats.afterChunk();
  }

  close(): void {
    this.#heartbeats.close();
  }
}
