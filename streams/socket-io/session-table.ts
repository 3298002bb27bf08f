/** The latest record of every session in the cluster, as read from the stream. */
import type { Clock } from '../../common/clock.js';
import { decodeFrame } from './encoding.js';
import type { Envelope, SessionRecord } from './messages.js';

/** Beyond these, the oldest sessions are forgotten, and connected ones last. */
const sessionsMax = 100_000;
const bytesMax = 64 * 2 ** 20;

interface Entry extends Pick<SessionRecord, 'generation' | 'keepMs'> {
  readonly instance: string;
  /** In Latin-1, as in the history. */
  readonly frame: string;
  readonly expiresMs: number;
}

export class SessionTable {
  readonly #clock: Clock;
  /** Both by private session ID, oldest first. A session expires once its client or its instance is gone. */
  readonly #connected = new Map<string, Entry>();
  readonly #expiring = new Map<string, Entry>();
  #bytes = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** A new copy, which the application may change. */
  get(pid: string): (SessionRecord & Envelope) | undefined {
    const entry = this.#entryOf(pid);
    if (entry === undefined || entry.expiresMs < this.#clock.wallMs()) return undefined;
    return decodeFrame(Buffer.from(entry.frame, 'latin1')) as SessionRecord & Envelope;
  }

  put(record: SessionRecord & Envelope, frame: Buffer): void {
    const { pid, from: instance, generation, state, timeMs, keepMs } = record;
    if (generation < (this.#entryOf(pid)?.generation ?? 0)) return;
    this.#delete(pid);
    const expiresMs = state === 'connected' ? Infinity : timeMs + keepMs;
    const entry = { instance, generation, keepMs, expiresMs, frame: frame.toString('latin1') };
    (state === 'connected' ? this.#connected : this.#expiring).set(pid, entry);
    this.#bytes += frame.length;
    this.#prune();
  }

  onGone(instance: string): void {
    const nowMs = this.#clock.wallMs();
    for (const [pid, entry] of this.#connected) {
      if (entry.instance !== instance) continue;
      this.#connected.delete(pid);
      this.#expiring.set(pid, { ...entry, expiresMs: nowMs + entry.keepMs });
    }
  }

  clear(): void {
    this.#connected.clear();
    this.#expiring.clear();
    this.#bytes = 0;
  }

  #entryOf(pid: string): Entry | undefined {
    return this.#connected.get(pid) ?? this.#expiring.get(pid);
  }

  #delete(pid: string): void {
    this.#bytes -= this.#entryOf(pid)?.frame.length ?? 0;
    this.#connected.delete(pid);
    this.#expiring.delete(pid);
  }

  #prune(): void {
    const nowMs = this.#clock.wallMs();
    for (const entries of [this.#expiring, this.#connected]) {
      for (const [pid, { expiresMs }] of entries) {
        const count = this.#connected.size + this.#expiring.size;
        if (count <= sessionsMax && this.#bytes <= bytesMax && expiresMs >= nowMs) break;
        this.#delete(pid);
      }
    }
  }
}
