/**
 * Makes calls on expiring keys and checks their results against each other. No key is deleted, so one that is absent has
 * expired. Every write has the same time to live, so a later version of a key never ends before an earlier one.
 */
import assert from 'node:assert/strict';
import type { Keys } from '../../index.js';
import { LogLogError } from '../../index.js';

export const ttlMs = 1500;

/** The remaining life of this key tells the time of the log. */
const clockKey = 'clock';
const clockTtlMs = 365 * 86_400_000;

interface Written {
  readonly version: number;
  readonly untilMs: number;
}

/** What the completed calls have shown about a key. */
interface KeyFacts {
  readonly latest?: Written;
  /** This version and all earlier ones have expired. */
  readonly expiredVersion: number;
}

export class ExpiryChecker {
  readonly counts = { writes: 0, hits: 0, expiries: 0, conflicts: 0, windows: 0 };
  readonly #facts = new Map<string, KeyFacts>();
  /** The end of each acknowledged version. */
  readonly #ends = new Map<number, number>();
  /** By counter and end, the values that its increments have returned. */
  readonly #windows = new Map<string, Set<number>>();
  /** Increments that have been sent, and not acknowledged. */
  #openIncrements = 0;
  /** The latest time of the log that a completed call has shown. */
  #logMs = 0;

  async get(keys: Keys, key: string): Promise<void> {
    const [before, logMs] = [this.#factsOf(key), this.#logMs];
    const entry = await keys.get(key);
    if (entry === undefined) return this.#sawAbsent(key, before, () => this.#logTime(keys));
    this.counts.hits += 1;
    assert.ok(entry.version > before.expiredVersion, `${key} returns after a call saw it expired`);
    assert.ok(entry.version >= (before.latest?.version ?? 0), `${key} is stale`);
    assert.ok((this.#ends.get(entry.version) ?? Infinity) > logMs, `${key} outlives its end`);
  }

  /** With `isConditional`, it expects the last acknowledged version, unless that is known to have expired. */
  async set(keys: Keys, key: string, isConditional: boolean): Promise<void> {
    const { latest, expiredVersion } = this.#factsOf(key);
    const expect = latest !== undefined && latest.version > expiredVersion ? latest : undefined;
    const options = { ttlMs, ...(isConditional && { expect: expect?.version ?? null }) };
    try {
      const [{ version }, logMs] = await Promise.all([
        keys.set(key, 'value', options),
        this.#logTime(keys),
      ]);
      if (isConditional && expect !== undefined)
        assert.ok(logMs < expect.untilMs, `${key} satisfies a condition after its end`);
      this.#wrote(key, { version, untilMs: logMs + ttlMs });
    } catch (error) {
      if (!(error instanceof LogLogError && error.code === 'CONDITION_FAILED')) throw error;
      this.counts.conflicts += 1;
    }
  }

  async increment(keys: Keys, key: string): Promise<void> {
    const before = this.#factsOf(key);
    this.#openIncrements += 1;
    const [entry, logMs] = await Promise.all([keys.increment(key, { ttlMs }), this.#logTime(keys)]);
    this.#openIncrements -= 1;
    const untilMs = logMs + (entry.ttlMs ?? Infinity);
    assert.ok(untilMs > logMs && untilMs <= logMs + ttlMs, `${key} has ${entry.ttlMs} ms left`);
    const values = this.#windows.get(`${key} ${untilMs}`) ?? new Set();
    assert.ok(!values.has(entry.value), `${key} has counted to ${entry.value} twice`);
    this.#windows.set(`${key} ${untilMs}`, values.add(entry.value));
    this.counts.windows = this.#windows.size;
    this.#wrote(key, { version: entry.version, untilMs });
    if (entry.value === 1) await this.#sawAbsent(key, before, async () => logMs);
  }

  /** A counter keeps its end and counts from 1, so each value that no caller has received needs an open increment. */
  checkCounters(): void {
    let missing = 0;
    for (const values of this.#windows.values()) missing += Math.max(...values) - values.size;
    assert.ok(
      missing <= this.#openIncrements,
      `counters skip ${missing} values, but only ${this.#openIncrements} increments are open`,
    );
  }

  /**
   * It shares the command of a write that is made right before it, and so tells the time of that write. In the other order, it
   * could be sent while that write still waits for a read of its key.
   */
  async #logTime(keys: Keys): Promise<number> {
    const clock = await keys.increment(clockKey, { ttlMs: clockTtlMs });
    const logMs = clockTtlMs - (clock.ttlMs ?? 0);
    this.#logMs = Math.max(this.#logMs, logMs);
    return logMs;
  }

  #factsOf(key: string): KeyFacts {
    return this.#facts.get(key) ?? { expiredVersion: 0 };
  }

  #wrote(key: string, written: Written): void {
    assert.ok(!this.#ends.has(written.version), `version ${written.version} is reused`);
    this.#ends.set(written.version, written.untilMs);
    this.counts.writes += 1;
    const facts = this.#factsOf(key);
    if (written.version > (facts.latest?.version ?? 0))
      this.#facts.set(key, { ...facts, latest: written });
  }

  /** `before` is what was known when the call began. `logTime` is not earlier than the call's own time. */
  async #sawAbsent(
    key: string,
    { latest }: KeyFacts,
    logTime: () => Promise<number>,
  ): Promise<void> {
    const facts = this.#factsOf(key);
    if (latest === undefined || latest.version <= facts.expiredVersion) return;
    this.#facts.set(key, { ...facts, expiredVersion: latest.version });
    this.counts.expiries += 1;
    const earlyMs = latest.untilMs - (await logTime());
    assert.ok(earlyMs <= 0, `${key} has expired ${earlyMs} ms early`);
  }
}
