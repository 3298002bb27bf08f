/**
 * A leader's heartbeats queue behind its batches, and on a slow link one batch can take longer than an election timeout.
 * So while a message from a leader is arriving, the receiver repeats the leader's last heartbeat. The follower does not
 * campaign, and its replies keep the leader from stepping down. If only the leader's links are slow, leader-watch.ts replaces it.
 *
 * This is safe because Raft tolerates late and repeated messages, and round 0 confirms no read.
 */
import type { Clock, Timer } from '../../common/clock.js';
import type { PeerMessage } from './peer-messages.js';

const intervalMs = 50;

/**
 * After a lost packet, TCP delivers nothing until it has been sent again. A gap counts as progress for as long as the
 * message has already been arriving, up to this limit, so a failover on a fast link is not delayed.
 */
const gapMsMax = 3000;

export class ImpliedHeartbeats {
  readonly #clock: Clock;
  readonly #pongsMax: number;
  readonly #deliver: (heartbeat: PeerMessage) => void;
  #term = 0;
  #commitOffset = 0;
  /** Pongs since the peer's last message as a leader. They measure time at the sender, however long the queue is. */
  #pongs = Infinity;
  /** Whether the current chunk has completed a frame. */
  #hasFrame = false;
  /** When the current message began to arrive, and when it last advanced. */
  #arriving: { readonly sinceMs: number; lastMs: number } | undefined;
  #timer: Timer | undefined;

  /** A peer that sends more than `pongsMax` pongs without a heartbeat no longer leads. */
  constructor(clock: Clock, pongsMax: number, deliver: (heartbeat: PeerMessage) => void) {
    this.#deliver = deliver;
    this.#clock = clock;
    this.#pongsMax = pongsMax;
  }

  onMessage(message: PeerMessage): void {
    this.#hasFrame = true;
    if (message.type !== 'append' && message.type !== 'heartbeat') return;
    this.#term = message.term;
    this.#commitOffset = message.commitOffset;
    this.#pongs = 0;
  }

  onPing(): void {
    this.#hasFrame = true;
  }

  onPong(): void {
    this.#hasFrame = true;
    this.#pongs += 1;
  }

  /** Called after the frames of each chunk from the socket. */
  afterChunk(): void {
    if (this.#hasFrame || this.#pongs > this.#pongsMax) {
      this.#hasFrame = false;
      this.#arriving = undefined;
      return;
    }
    const nowMs = this.#clock.monotonicMs();
    this.#arriving ??= { sinceMs: nowMs, lastMs: nowMs };
    this.#arriving.lastMs = nowMs;
    if (this.#timer === undefined && nowMs - this.#arriving.sinceMs >= intervalMs) this.#beat();
  }

  close(): void {
    this.#timer?.cancel();
  }

  #beat(): void {
    this.#timer = undefined;
    if (this.#arriving === undefined) return;
    const { sinceMs, lastMs } = this.#arriving;
    if (this.#clock.monotonicMs() - lastMs > Math.min(lastMs - sinceMs, gapMsMax)) return;
    this.#timer = this.#clock.after(intervalMs, () => this.#beat());
    this.#deliver({
      type: 'heartbeat',
      term: this.#term,
      commitOffset: this.#commitOffset,
      round: 0,
    });
  }
}
