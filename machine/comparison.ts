/**
 * Detects replicas that have diverged. One replica appends a `compare` entry. Every replica hashes its state as of
 * that offset in the background, and the initiator appends its `digest`. A replica that disagrees appends its own,
 * so that both sides report the mismatch.
 *
 * Either side may be wrong, so both cease to count as verified. A replica counts again when it agrees with a verified
 * initiator, which in practice is one that was rebuilt from the log.
 */
import type { Clock, RandomSource, Timer } from '../common/clock.js';
import type { Sent } from './command.js';
import type { Provenance } from './provenance.js';
import type { StateStore } from './store/state-store.js';

/** Two replicas had different states after the same commands. Either may be the wrong one. */
export interface Divergence {
  /** The offset of the log at which the states were compared. */
  readonly offset: number;
  /** The digest of this replica's state. */
  readonly digest: string;
  /** The digest that another replica reported. */
  readonly otherDigest: string;
}

/** Hashing takes at most a fifth of the event loop's time. */
const hashingMs = 2;
const pauseMs = 8;

/** The interval is at least this many times the duration of the last scan, which bounds the average cost. */
const intervalPerScanMin = 20;

/** A replica that has just opened may run different code, so it is compared soon. */
const firstDelayMsMax = 1000;

/** A large state waits a millisecond per so many bytes, because hashing it would slow the calls after a takeover. */
const firstDelayBytesPerMs = 4096;

/** Distinct digests that are remembered and reported per round. */
const digestsMax = 16;

/** The longest delay of a timer. */
const delayMsMax = 2 ** 31 - 1;

/** The payload of a `compare` entry whose initiator is not verified. Otherwise it is empty. */
const unverified = 'unverified';

interface Round {
  readonly offset: number;
  readonly scan: Generator<void, string>;
  readonly startMs: number;
  readonly isInitiator: boolean;
  readonly hasVerifiedInitiator: boolean;
  /** Digests that the log has for this round. */
  readonly published: Set<string>;
  /** Undefined until the scan is complete. */
  digest?: string;
}

export interface ComparisonParts {
  readonly store: StateStore<unknown>;
  readonly provenance: Provenance;
  readonly clock: Clock;
  readonly random: RandomSource;
  /** Infinity turns comparisons off for this replica. */
  readonly intervalMs: number;
  readonly append: (kind: 'compare' | 'digest', text: string) => Promise<void>;
  readonly onDiverged: (divergence: Divergence) => void;
  readonly onFailed: (error: unknown) => void;
}

export class Comparison {
  readonly #parts: ComparisonParts;
  #isRunning = false;
  #hasChanged = false;
  #round: Round | undefined;
  #lastScanMs = 0;
  #nextRound: Timer | undefined;
  #nextStep: Timer | undefined;

  constructor(parts: ComparisonParts) {
    this.#parts = parts;
  }

  /** Called when the replica has caught up. Earlier rounds may describe replicas that were repaired since. */
  start(): void {
    const { store, intervalMs } = this.#parts;
    if (this.#isRunning || store.digest === undefined || intervalMs === Infinity) return;
    this.#isRunning = true;
    // A machine that was never used leaves the log untouched.
    if (!this.#hasChanged && isEmpty(store.digest())) return;
    const delayMs = Math.max(firstDelayMsMax, (store.bytes ?? 0) / firstDelayBytesPerMs);
    this.#schedule(Math.min(intervalMs, delayMs));
  }

  /** Called before the state is replaced or closed. */
  stop(): void {
    this.#isRunning = false;
    this.#endRound();
  }

  /** A command was applied. An idle machine appends nothing. */
  changed(): void {
    this.#hasChanged = true;
    this.#schedule(Math.max(this.#parts.intervalMs, intervalPerScanMin * this.#lastScanMs));
  }

  /** A `compare` entry was reached. It supersedes the round before it. */
  begin(offset: number, { data }: Sent, isInitiator: boolean): void {
    const { store, clock } = this.#parts;
    if (!this.#isRunning || store.digest === undefined) return;
    this.#endRound();
    const startMs = clock.monotonicMs();
    this.#round = {
      offset,
      isInitiator,
      hasVerifiedInitiator: data.length === 0,
      startMs,
      scan: store.digest(),
      published: new Set(),
    };
    this.#step(this.#round);
  }

  /** A `digest` entry was reached. */
  received({ data }: Sent): void {
    const text = data.toString();
    const round = this.#round;
    if (round === undefined || !text.startsWith(`${round.offset} `)) return;
    const digest = text.slice(text.indexOf(' ') + 1);
    if (round.published.has(digest) || round.published.size >= digestsMax) return;
    round.published.add(digest);
    this.#compare(round, digest);
  }

  /** The jitter lets one replica go first; its round cancels the timers of the others. */
  #schedule(delayMs: number): void {
    if (!this.#isRunning || this.#nextRound !== undefined) return;
    const { clock, random, provenance, append, onFailed } = this.#parts;
    const jitteredMs = (Math.min(delayMs, delayMsMax) * (1 + random.fraction())) / 2;
    this.#nextRound = clock.after(jitteredMs, () => {
      this.#nextRound = undefined;
      const payload = provenance.isVerified ? '' : unverified;
      if (this.#nextStep === undefined) append('compare', payload).catch(onFailed);
      else this.changed();
    });
  }

  #step(round: Round): void {
    const { clock, onFailed } = this.#parts;
    const endMs = clock.monotonicMs() + hashingMs;
    this.#nextStep = undefined;
    try {
      do {
        const step = round.scan.next();
        if (step.done === true) return this.#finish(round, step.value);
      } while (clock.monotonicMs() < endMs);
      this.#nextStep = clock.after(pauseMs, () => this.#step(round));
    } catch (error) {
      onFailed(error);
    }
  }

  #finish(round: Round, digest: string): void {
    round.digest = digest;
    this.#lastScanMs = this.#parts.clock.monotonicMs() - round.startMs;
    if (round.isInitiator) this.#publish(round, digest);
    for (const other of round.published) this.#compare(round, other);
  }

  #compare(round: Round, otherDigest: string): void {
    const { provenance, onDiverged } = this.#parts;
    const { offset, digest, published, hasVerifiedInitiator } = round;
    if (digest === undefined) return;
    if (digest !== otherDigest) {
      this.#publish(round, digest);
      provenance.doubt = 'diverged';
      onDiverged({ offset, digest, otherDigest });
    } else if (!round.isInitiator && published.size === 1) {
      if (hasVerifiedInitiator) provenance.doubt = undefined;
      // A round of this replica confirms the initiator.
      else if (provenance.isVerified) this.#schedule(firstDelayMsMax);
    }
  }

  #publish({ offset, published }: Round, digest: string): void {
    if (published.has(digest)) return;
    published.add(digest);
    this.#parts.append('digest', `${offset} ${digest}`).catch(this.#parts.onFailed);
  }

  #endRound(): void {
    this.#nextRound?.cancel();
    this.#nextStep?.cancel();
    this.#round?.scan.return('');
    this.#nextRound = undefined;
    this.#nextStep = undefined;
    this.#round = undefined;
  }
}

function isEmpty(scan: Generator<void, string>): boolean {
  try {
    return scan.next().done === true;
  } catch {
    return false; // the round reports the failure
  } finally {
    scan.return('');
  }
}
