/**
 * A leader's heartbeats queue behind its batches, and on a slow link one batch can take longer than an election timeout.
 * So while a message from a leader is arriving, the receiver repeats the leader's last heartbeat. The follower does not
 * campaign, and its replies keep the leader from stepping down.
 *
 * This is safe because Raft tolerates late and repeated messages, and round 0 confirms no read.
 */
import type { Clock } from '../../common/clock.js';
import type { PeerMessage } from './peer-messages.js';

const intervalMs = 50;

export class ImpliedHeartbeats {
  readonly #clock: Clock;
  readonly #pongsMax: number;
  #term = 0;
  #commitOffset = 0;
  /** Pongs since the peer's last message as a leader. They measure time at the sender, however long the queue is. */
  #pongs = Infinity;
  /** Whether the current chunk has completed a frame. */
  #hasFrame = false;
  /** When the current message began to arrive, or last implied a heartbeat. */
  #sinceMs: number | undefined;

  /** A peer that sends more than `pongsMax` pongs without a heartbeat no longer leads. */
  constructor(clock: Clock, pongsMax: number) {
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

  /** Called after the frames of each chunk from the socket. Returns a heartbeat if one is due. */
  afterChunk(): PeerMessage | undefined {
    if (this.#hasFrame || this.#pongs > this.#pongsMax) {
      this.#hasFrame = false;
      this.#sinceMs = undefined;
      return undefined;
    }
    const nowMs = this.#clock.monotonicMs();
    this.#sinceMs ??= nowMs;
    if (nowMs - this.#sinceMs < intervalMs) return undefined;
    this.#sinceMs = nowMs;
    return { type: 'heartbeat', term: this.#term, commitOffset: this.#commitOffset, round: 0 };
  }
}
