/**
 * How many followers a client uploads a large body to. Uploading to all of them spares the leader's link,
 * but sends every byte over the client's link once per node. The leader forwards the body to the others.
 *
 * A slow link at the client and slow links at all nodes look alike from here, so the client runs trials: it
 * measures its throughput at a neighboring level, and moves there or returns. Only speed depends on the
 * result, because every batch tells the leader which nodes were sent its body.
 */
import type { Clock } from '../../common/clock.js';

/**
 * `all`: every follower. `shared`: so many that the client and the leader send the same number of copies,
 * which is best on equal links. `leader`: no follower, which is best on a much slower link.
 */
export const levels = ['all', 'shared', 'leader'] as const;
export type Level = (typeof levels)[number];

const neighbors: Record<Level, readonly Level[]> = {
  all: ['shared'],
  shared: ['all', 'leader'],
  leader: ['shared'],
};

/** The throughput ratio that wins a trial. The leader's link serves every client, so ties favor more uploads. */
const gainMinAlone = { fewer: 1.25, more: 0.9 } as const;

/**
 * Where the nodes' links are the bottleneck, a client can gain a little at the expense of other writers, and
 * lower the total. Relieving the client's own link doubles its throughput, so only a gain near that counts.
 */
const gainMinAmongOthers = { fewer: 1.75, more: 0.65 } as const;

/** A client is alone if its bodies make up this share of the log's growth. */
const aloneShareMin = 0.75;

/**
 * A sample covers at least this much time with a body in flight, and this many batches. It also covers the
 * backlog, because one commit can acknowledge most of that at once.
 */
const sampleMsMin = 250;
const sampleBatchesMin = 2;

/**
 * If a client's first measured batch takes this long, a descent level by level would take most of a short transfer.
 * That batch then counts as a sample, and the first trial skips `shared`.
 */
const slowBatchMs = 1000;

/** `shared` halves the client's copies, so it cannot beat a level that has gained more than this over `all`. */
const sharedGainMax = 2;

/** Commits do not wait for the slowest follower, so uploads left over from `all` slow a trial's first sample. */
const samplesAfterAll = 2;

/** A client that has a body in flight for less of the time is not limited by its link. */
const busyShareMin = 0.75;

/** A level that loses a trial is not tried for this multiple of its duration, which doubles with each loss. */
const pauseTimes = { first: 2, max: 64 } as const;

/** The pause is longer if trying that level would otherwise cost more than this share of the throughput. */
const trialCostMax = 0.02;
export const pauseMsMax = 120_000;

/**
 * The backlog is split into batches, so that the links stay busy while one is synced and acknowledged. It takes more of
 * them if the leader forwards, which it does only with complete bodies.
 */
const pipelines = {
  direct: { batches: 4, batchBytesMin: 128 * 1024 },
  forwarded: { batches: 8, batchBytesMin: 32 * 1024 },
} as const;

/** What `acknowledged` needs to know of a batch. */
export interface Upload {
  readonly phase: number;
  readonly sentMs: number;
  readonly bytes: number;
}

interface Sample {
  readonly beginMs: number;
  readonly beginOffset: number;
  busyMs: number;
  bytes: number;
  batches: number;
}

interface Measured {
  /** Bytes per millisecond with a body in flight. */
  readonly rate: number;
  readonly isBusy: boolean;
  readonly isAlone: boolean;
}

interface Trial {
  /** The level to return to, and what was measured there. */
  readonly from: Level;
  readonly rate: number;
  readonly isAlone: boolean;
  readonly beginMs: number;
  samplesLeft: number;
}

interface Pause {
  untilMs: number;
  /** For the next pause. */
  times: number;
}

/** One per log and client, because its producers share the link. */
export class FanOut {
  readonly #clock: Clock;
  #level: Level = 'all';
  /** Counts changes of level and interruptions. Batches of an earlier phase are not measured. */
  #phase = 0;
  #sample: Sample | undefined;
  #acknowledgedMs = 0;
  #trial: Trial | undefined;
  /** The rate of the previous sample in this phase. */
  #rateBefore = 0;
  readonly #pauses = { all: noPause(), shared: noPause(), leader: noPause() };
  /** The fraction of a copy that earlier batches have left over. */
  #copiesDue = 0;
  #rotation = 0;
  /** The largest backlog of a producer in this sample, and in the previous one. */
  #backlogBytes = 0;
  #backlogBytesBefore = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get level(): Level {
    return this.#level;
  }

  /** Entries are packed into batches of at most this size. */
  get batchBytesMax(): number {
    // Without a sample, no body may have crossed a link.
    if (this.level === 'all' && this.#backlogBytesBefore === 0) return Infinity;
    const { batches, batchBytesMin } = pipelines[this.level === 'all' ? 'direct' : 'forwarded'];
    const backlogBytes = Math.max(this.#backlogBytes, this.#backlogBytesBefore);
    return Math.max(batchBytesMin, Math.ceil(backlogBytes / batches));
  }

  /** The followers that get the next body. They take turns, so that none falls behind the others. */
  choose<T>(followers: readonly T[]): readonly T[] {
    const { level } = this;
    if (level === 'all') return followers;
    if (level === 'leader' || followers.length === 0) return [];
    // The client sends 1 + k copies and the leader n - k.
    this.#copiesDue += (followers.length - 1) / 2;
    const count = Math.floor(this.#copiesDue);
    this.#copiesDue -= count;
    const first = this.#rotation % followers.length;
    this.#rotation = first + count;
    return [...followers, ...followers].slice(first, first + count);
  }

  /** `backlogBytes`: everything that the producer has accepted and that is not yet durable. */
  sent(bytes: number, backlogBytes: number): Upload {
    this.#backlogBytes = Math.max(this.#backlogBytes, backlogBytes);
    return { phase: this.#phase, sentMs: this.#clock.monotonicMs(), bytes };
  }

  /** `end`: where the batch ends in the log. */
  acknowledged({ phase, sentMs, bytes }: Upload, end: number): void {
    if (phase !== this.#phase) return;
    const nowMs = this.#clock.monotonicMs();
    const busyMs = nowMs - Math.max(sentMs, this.#acknowledgedMs);
    this.#acknowledgedMs = nowMs;
    const sample = this.#sample;
    if (sample === undefined) {
      // The first batch of a phase has queued behind those of the previous one.
      this.#sample = { beginMs: nowMs, beginOffset: end, busyMs: 0, bytes: 0, batches: 0 };
      return;
    }
    sample.busyMs += busyMs;
    sample.bytes += bytes;
    sample.batches += 1;
    const startsSlowly =
      phase === 0 && this.#rateBefore === 0 && sample.batches === 1 && busyMs >= slowBatchMs;
    if (!startsSlowly && (sample.busyMs < sampleMsMin || sample.batches < sampleBatchesMin)) return;
    if (sample.bytes < this.#backlogBytes) return;
    this.#sample = { beginMs: nowMs, beginOffset: end, busyMs: 0, bytes: 0, batches: 0 };
    this.#backlogBytesBefore = this.#backlogBytes;
    this.#backlogBytes = 0;
    const rate = sample.bytes / sample.busyMs;
    const isBusy = sample.busyMs >= busyShareMin * (nowMs - sample.beginMs);
    const isAlone = sample.bytes >= aloneShareMin * (end - sample.beginOffset);
    const candidates: readonly Level[] = startsSlowly ? ['leader'] : neighbors[this.#level];
    if (this.#trial === undefined) this.#beginTrial(candidates, { rate, isBusy, isAlone }, nowMs);
    else this.#judgeTrial(this.#trial, { rate, isBusy, isAlone }, nowMs);
    this.#rateBefore = phase === this.#phase ? rate : 0;
  }

  /** A stream to the leader has begun anew. The wait for it says nothing about the links. */
  interrupted(): void {
    this.#enter(this.#level);
  }

  #beginTrial(
    candidates: readonly Level[],
    { rate, isBusy, isAlone }: Measured,
    nowMs: number,
  ): void {
    const from = this.#level;
    const to = candidates.find(
      (level) => nowMs >= this.#pauses[level].untilMs && (isBusy || !isFewer(level, from)),
    );
    if (to === undefined) return;
    // One slow sample, as during a garbage collection, must not move work to the leader.
    const rateToBeat = isFewer(to, from) ? Math.max(rate, this.#rateBefore) : rate;
    const samplesLeft = from === 'all' ? samplesAfterAll : 1;
    this.#trial = { from, rate: rateToBeat, isAlone, beginMs: nowMs, samplesLeft };
    this.#enter(to);
  }

  #judgeTrial(trial: Trial, { rate, isAlone }: Measured, nowMs: number): void {
    const { from } = trial;
    const gain = rate / trial.rate;
    const gainMin = isAlone && trial.isAlone ? gainMinAlone : gainMinAmongOthers;
    const hasWon = gain >= (isFewer(this.#level, from) ? gainMin.fewer : gainMin.more);
    trial.samplesLeft -= 1;
    if (!hasWon && trial.samplesLeft > 0) return;
    this.#trial = undefined;
    const loser = this.#pauses[hasWon ? from : this.#level];
    const loss = 1 - (hasWon ? 1 / gain : gain);
    const times = Math.max(loser.times, loss / trialCostMax);
    loser.untilMs = nowMs + Math.min(times * (nowMs - trial.beginMs), pauseMsMax);
    loser.times = Math.min(2 * loser.times, pauseTimes.max);
    if (from === 'all' && this.#level === 'leader' && gain > sharedGainMax)
      this.#pauses.shared = { ...loser };
    if (hasWon) this.#pauses[this.#level] = noPause();
    else this.#enter(from);
  }

  #enter(level: Level): void {
    this.#level = level;
    this.#phase += 1;
    this.#sample = undefined;
  }
}

function isFewer(level: Level, other: Level): boolean {
  return levels.indexOf(level) > levels.indexOf(other);
}

function noPause(): Pause {
  return { untilMs: -Infinity, times: pauseTimes.first };
}
