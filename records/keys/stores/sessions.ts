/** Stores the sessions of express-session, each until its cookie expires. */
import type { Clock } from '../../../common/clock.js';
import type { KeySpace } from './key-space.js';
import { clampTtlMs } from './key-space.js';

export interface SessionData {
  readonly cookie?: {
    readonly expires?: Date | string | boolean | null | undefined;
    readonly originalMaxAge?: number | boolean | null | undefined;
  };
}

/** A touch that gains less than this, and less than 1% of the lifetime, is skipped. A cookie's expiry has whole seconds. */
const skippedGainMsMax = 1000;

/** express-session copies an `expires` that is not a date, such as `false` for a browser session, to `originalMaxAge`. */
function maxAgeMsOf({ cookie }: SessionData): number {
  return typeof cookie?.originalMaxAge === 'number' ? cookie.originalMaxAge : Infinity;
}

export class Sessions {
  readonly #space: KeySpace;
  readonly #clock: Clock;
  /** The lifetime of a session whose cookie has no expiry. */
  readonly #defaultTtlMs: number;

  constructor(space: KeySpace, clock: Clock, defaultTtlMs: number) {
    this.#space = space;
    this.#clock = clock;
    this.#defaultTtlMs = defaultTtlMs;
  }

  async get(id: string): Promise<SessionData | null> {
    return (await this.#space.get<SessionData>(id))?.value ?? null;
  }

  async set(id: string, data: SessionData): Promise<void> {
    const ttlMs = this.#remainingMs(data);
    if (ttlMs <= 0) await this.destroy(id);
    else await this.#space.set(id, data, { ttlMs: clampTtlMs(ttlMs) });
  }

  /** `data` may be older than the stored session, so it can only extend that, and by no more than the stored `maxAge`. */
  async touch(id: string, data: SessionData): Promise<void> {
    const remainingMs = this.#remainingMs(data);
    if (maxAgeMsOf(data) <= 0) return this.destroy(id);
    // A response that outlasts the cookie, such as an event stream, must not end a session that other requests have renewed.
    if (remainingMs <= 0) return;
    const found = await this.#space.get<SessionData>(id);
    if (found === undefined) return;
    const { cookie } = found.value;
    const ttlMs = clampTtlMs(Math.min(remainingMs, maxAgeMsOf(found.value)));
    if (ttlMs - (found.ttlMs ?? 0) < Math.min(skippedGainMsMax, ttlMs / 100)) return;
    // A handler that calls `save` passes the stored expiry back. If that were in the past, the save would end the session.
    const expires = cookie?.expires && new Date(this.#clock.wallMs() + ttlMs);
    const renewed = expires ? { ...found.value, cookie: { ...cookie, expires } } : found.value;
    // After a conflict, the session has been destroyed or has a new expiry, so there is nothing to retry.
    await this.#space.set(id, renewed, { ttlMs, expect: found.version });
  }

  async destroy(id: string): Promise<void> {
    await this.#space.delete(id);
  }

  async all(): Promise<(SessionData & { readonly id: string })[]> {
    const sessions = [];
    for await (const [id, data] of this.#space.entries<SessionData>())
      sessions.push({ ...data, id });
    return sessions;
  }

  async length(): Promise<number> {
    let count = 0;
    for await (const _entry of this.#space.entries()) count += 1;
    return count;
  }

  clear(): Promise<void> {
    return this.#space.clear();
  }

  #remainingMs({ cookie }: SessionData): number {
    const { expires } = cookie ?? {};
    const endMs = expires && expires !== true ? new Date(expires).getTime() : NaN;
    return Number.isNaN(endMs) ? this.#defaultTtlMs : endMs - this.#clock.wallMs();
  }
}
