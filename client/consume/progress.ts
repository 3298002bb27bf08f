/** How far the replicas of a consumer have got. It may be asked in any of them. */
import { deferred, sleep, untilAborted } from '../../common/call-scope.js';
import { asLogLogError } from '../../proto/errors.js';
import type { SavedPosition } from './checkpoints.js';
import type { Attempt, Place, Source, SourceEnd } from './source.js';
import type { Tenure } from './tenure.js';

/** The first polls follow each other closely, because a consumer is mostly one entry behind. */
const pollMs = { first: 1, growth: 1.5, max: 200 };

export class Progress<At extends Place> {
  readonly #source: Source<At, Attempt>;
  readonly #saved: SavedPosition<At> | undefined;
  readonly #tenure: () => Tenure<At> | undefined;
  /** The round that is running. It never rejects. */
  #round: Promise<void> | undefined;
  #roundsBegun = 0;
  /** The number of the last round that has succeeded. */
  #roundReached = 0;

  /** `tenure` returns that of this replica, while it is active. */
  constructor(
    source: Source<At, Attempt>,
    saved: SavedPosition<At> | undefined,
    tenure: () => Tenure<At> | undefined,
  ) {
    this.#source = source;
    this.#saved = saved;
    this.#tenure = tenure;
  }

  /**
   * Resolves when everything that was committed before the call is handled. Rejects if the consumer cannot get there.
   *
   * One caller at a time polls, so that waiting callers cannot exhaust the connections of the checkpoint's database. Its success
   * also ends the waits that began before its round. After its failure, another caller begins a round.
   */
  async untilCaughtUp(signal: AbortSignal): Promise<void> {
    for (const needed = this.#roundsBegun + 1; this.#roundReached < needed;) {
      if (this.#round === undefined) await this.#runRound(signal);
      else await untilAborted(this.#round, signal);
    }
  }

  async #runRound(signal: AbortSignal): Promise<void> {
    const [number, ended] = [(this.#roundsBegun += 1), deferred<void>()];
    this.#round = ended.promise;
    try {
      await untilAborted(this.#poll(signal), signal);
      this.#roundReached = number;
    } finally {
      this.#round = undefined;
      ended.resolve();
    }
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const target = await this.#source.end(signal);
    let last: Place | undefined;
    for (let delayMs = pollMs.first; ; delayMs = Math.min(pollMs.growth * delayMs, pollMs.max)) {
      const place = await this.#place(target, signal);
      // The same place can only reach the target through a deletion, or fail through a trim.
      const isNews = place !== last || delayMs === pollMs.max;
      if (isNews && (await this.#reaches(place, target, signal))) return;
      last = place;
      await sleep(this.#source.environment.clock, Math.ceil(delayMs), signal);
    }
  }

  /** Whether the position of the checkpoint, or else `offset`, is after the entries up to the target. */
  async hasReached(offset: At, target: SourceEnd<At>, signal: AbortSignal): Promise<boolean> {
    const place = this.#saved === undefined ? offset : await this.#place(target, signal);
    return this.#reaches(place, target, signal);
  }

  /** Undefined while it is unknown. The holder reports an outage of the database. */
  async #place({ lineage }: SourceEnd<At>, signal: AbortSignal): Promise<Place | undefined> {
    if (this.#saved !== undefined) return this.#saved.read(signal).catch(() => undefined);
    const tenure = this.#tenure();
    // An operator may have moved the cursor of a failing tenure, which learns that only at its next renewal.
    const isCurrent = tenure?.lineage === lineage && !tenure.isExpired && !tenure.failure;
    return isCurrent ? tenure.done : this.#source.readCursor(signal);
  }

  async #reaches(
    place: Place | undefined,
    { end }: SourceEnd<At>,
    signal: AbortSignal,
  ): Promise<boolean> {
    if (place === undefined) return false;
    const source = this.#source;
    try {
      const { offset } =
        this.#saved === undefined
          ? { offset: place as At }
          : await this.#saved.resolve(String(place), signal);
      return await source.hasReached(offset, end, signal);
    } catch (error) {
      throw source.explained(asLogLogError(error));
    }
  }
}
