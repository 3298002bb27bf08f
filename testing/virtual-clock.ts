import type { Clock, Timer } from '../common/clock.js';

/** A virtual run longer than this has hung. */
const runMsMax = 10 * 60_000;

/**
 * After so many timers the event loop goes round: signals and rejections that nobody handles are
 * seen then.
 */
const timersPerRound = 32;

/** Time that passes only when nothing else is left to do. */
export class VirtualClock implements Clock {
  /** Told of every timer that runs, in order: two runs of a seed tell it the same. */
  onTimer: ((atMs: number, order: number) => void) | null = null;
  #nowMs = 0;
  #order = 0;
  #ran = 0;
  #held: Promise<unknown> | undefined;
  readonly #timers = new TimerHeap();

  /** How many timers have run. */
  get ran(): number {
    return this.#ran;
  }

  wallMs(): number {
    return 1_700_000_000_000 + Math.floor(this.#nowMs);
  }

  monotonicMs(): number {
    return this.#nowMs;
  }

  after(delayMs: number, run: () => void): Timer {
    const timer = new VirtualTimer(this.#nowMs + Math.max(0, delayMs), this.#order++, run);
    this.#timers.push(timer);
    return timer;
  }

  soon(run: () => void): void {
    this.after(0, run);
  }

  /** What the promise settles with; time passes until it does. */
  async run<T>(promise: Promise<T>): Promise<T> {
    let isSettled = false;
    const settled = promise.finally(() => {
      isSettled = true;
    });
    settled.catch(() => {});
    const endMs = this.#nowMs + runMsMax;
    await roundTurn();
    for (;;) {
      while (this.#held !== undefined) await this.#held;
      if (isSettled) return settled;
      if (!this.#step() || this.#nowMs > endMs) throw new Error(`hangs at ${this.#nowMs} ms`);
      await (this.#ran % timersPerRound === 0 ? roundTurn() : turn());
    }
  }

  /** Stops time until real I/O has completed; otherwise its duration would count as minutes. One at a time. */
  hold<T>(work: Promise<T>): Promise<T> {
    this.#held = Promise.allSettled([work]).then(() => (this.#held = undefined));
    return work;
  }

  /** Lets this much time pass. */
  async pass(durationMs: number): Promise<void> {
    await this.run(new Promise<void>((resolve) => this.after(durationMs, resolve)));
  }

  /** The same at once, for code that waits for no promise. */
  advance(durationMs: number): void {
    const endMs = this.#nowMs + durationMs;
    while (this.#step(endMs));
    this.#nowMs = endMs;
  }

  /** Runs the next timer, unless it is later than `untilMs`. */
  #step(untilMs = Infinity): boolean {
    const timer = this.#timers.pop(untilMs);
    if (timer === undefined) return false;
    this.#nowMs = timer.atMs;
    this.#ran += 1;
    this.onTimer?.(timer.atMs, timer.order);
    timer.run?.();
    return true;
  }
}

/**
 * Everything that promises can do without time passing. To be called by a promise job: Node runs
 * what waits for the next tick only when no job is left.
 */
function turn(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}

/** The same from wherever it is called, and slower: the event loop goes round. */
function roundTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

class VirtualTimer implements Timer {
  readonly atMs: number;
  readonly order: number;
  /** Null once cancelled. */
  run: (() => void) | null;

  constructor(atMs: number, order: number, run: () => void) {
    this.atMs = atMs;
    this.order = order;
    this.run = run;
  }

  /** Leaves the timer in the heap, to be dropped when its time comes. */
  cancel(): void {
    this.run = null;
  }

  isBefore(other: VirtualTimer): boolean {
    return this.atMs === other.atMs ? this.order < other.order : this.atMs < other.atMs;
  }
}

/**
 * Timers by time, and by the order in which they were set where the time is the same. A binary heap: the children of the timer at `i` are at `2 * i + 1` and `2 * i + 2`.
 */
class TimerHeap {
  readonly #timers: VirtualTimer[] = [];

  push(timer: VirtualTimer): void {
    const timers = this.#timers;
    let at = timers.length;
    while (at > 0) {
      const parentAt = (at - 1) >> 1;
      const parent = timers[parentAt];
      if (parent === undefined || !timer.isBefore(parent)) break;
      timers[at] = parent;
      at = parentAt;
    }
    timers[at] = timer;
  }

  /** The earliest that was not cancelled, unless it is later than `untilMs`. */
  pop(untilMs: number): VirtualTimer | undefined {
    while ((this.#timers[0]?.atMs ?? Infinity) <= untilMs) {
      const first = this.#shift();
      if (first === undefined || first.run !== null) return first;
    }
    return undefined;
  }

  #shift(): VirtualTimer | undefined {
    const first = this.#timers[0];
    const last = this.#timers.pop();
    if (last !== undefined && last !== first) this.#sink(last);
    return first;
  }

  /** Puts the timer where the first one was, and then below all that are earlier. */
  #sink(timer: VirtualTimer): void {
    const timers = this.#timers;
    let at = 0;
    for (;;) {
      const left = timers[2 * at + 1];
      const right = timers[2 * at + 2];
      const isRight = left !== undefined && right !== undefined && right.isBefore(left);
      const child = isRight ? right : left;
      if (child === undefined || timer.isBefore(child)) break;
      timers[at] = child;
      at = 2 * at + (isRight ? 2 : 1);
    }
    timers[at] = timer;
  }
}
