/** Records the failures and the longest pause of each caller and feature. */
import assert from 'node:assert/strict';
import { LogLogError } from '../../../proto/errors.js';
import type { Caller, Deployment } from './deployment.js';

const printedPauseMsMin = 1000;

export interface Report {
  readonly table: string;
  /** Empty if the run has passed. */
  readonly violations: readonly string[];
}

export class Recorder {
  /** Set once the workloads must begin no further calls. */
  isOver = false;
  readonly #deployment: Deployment;
  /** By feature and caller. */
  readonly #pausesMs = new Map<string, Map<string, number>>();
  readonly #waits = new Set<{ caller: Caller; feature: string; startMs: number }>();
  readonly #failures: string[] = [];

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  get isWaiting(): boolean {
    return this.#waits.size > 0;
  }

  /** Begins a pause, and returns the function that ends it. */
  begin(caller: Caller, feature: string): () => void {
    const wait = { caller, feature, startMs: this.#deployment.nowMs };
    this.#waits.add(wait);
    return () => {
      if (this.#waits.delete(wait)) this.#note(caller, feature, wait.startMs);
    };
  }

  time<Result>(caller: Caller, feature: string, call: Promise<Result>): Promise<Result> {
    return call.finally(this.begin(caller, feature));
  }

  /** Runs a task in the background, and records its failure. */
  spawn(caller: Caller, feature: string, task: () => Promise<unknown>): void {
    task().catch((error: unknown) => this.fail(caller, feature, error));
  }

  /** Runs `step` with 1, 2, 3 and so on, until it fails or the run is over. `periodMs` returns the mean time between steps. */
  repeat(
    caller: Caller,
    feature: string,
    periodMs: () => number,
    step: (count: number) => Promise<unknown>,
  ): void {
    this.spawn(caller, feature, async () => {
      for (let count = 1; !this.isOver; count += 1) {
        await step(count);
        await caller.sleep(periodMs() * (0.5 + this.#deployment.cluster.random.fraction()));
      }
    });
  }

  fail({ name }: Caller, feature: string, error: unknown): void {
    const reason = error instanceof LogLogError ? `${error.code}: ${error.message}` : String(error);
    const failure = `${name}, ${feature}: ${reason.replaceAll(/\s+/g, ' ')}`;
    this.#failures.push(failure);
    this.#deployment.print(failure);
  }

  /** The longest pause among the callers. */
  pauseMs(feature: string): number {
    return Math.max(0, ...(this.#pausesMs.get(feature)?.values() ?? []));
  }

  /** The table is in seconds, and marks the pauses that exceed their limits. */
  report(limitMsOf: (feature: string) => number): Report {
    const violations = new Set(this.#failures);
    for (const { caller, feature, startMs } of this.#waits) {
      this.#note(caller, feature, startMs);
      violations.add(`${caller.name}, ${feature}: still waiting at the end of the run`);
    }
    const features = [...this.#pausesMs].sort(([a], [b]) => a.localeCompare(b));
    const callers = [...new Set(features.flatMap(([, pauses]) => [...pauses.keys()]))].sort();
    const row = (title: string, cells: string[]) =>
      title.padEnd(16) + cells.map((cell) => cell.padStart(9)).join('');
    const lines = [row('', ['limit', ...callers])];
    for (const [feature, pauses] of features) {
      const limitMs = limitMsOf(feature);
      const cells = callers.map((caller) => {
        const pauseMs = pauses.get(caller);
        if (pauseMs === undefined) return '';
        if (pauseMs <= limitMs) return seconds(pauseMs);
        violations.add(
          `${caller}, ${feature}: paused for ${seconds(pauseMs)} s, limit ${seconds(limitMs)} s`,
        );
        return `*${seconds(pauseMs)}`;
      });
      lines.push(row(feature, [seconds(limitMs), ...cells]));
    }
    return { table: lines.join('\n'), violations: [...violations] };
  }

  #note({ name }: Caller, feature: string, startMs: number): void {
    const pauseMs = this.#deployment.nowMs - startMs;
    const pauses = this.#pausesMs.get(feature) ?? new Map<string, number>();
    this.#pausesMs.set(feature, pauses.set(name, Math.max(pauseMs, pauses.get(name) ?? 0)));
    if (pauseMs >= printedPauseMsMin)
      this.#deployment.print(`${name}, ${feature}: waited ${seconds(pauseMs)} s`);
  }
}

/** The numbers 1, 2, 3 and so on of one writer. A reader's pause lasts from the acknowledgement until the delivery. */
export class Feed {
  readonly name: string;
  readonly #recorder: Recorder;
  readonly #readers: ((count: number) => void)[] = [];

  constructor(recorder: Recorder, name: string) {
    this.#recorder = recorder;
    this.name = name;
  }

  acknowledge(count: number): void {
    for (const reader of this.#readers) reader(count);
  }

  /** Returns the function that checks each delivery. Only a watch may skip values. */
  subscribe(caller: Caller, feature: string, { maySkip = false } = {}): (count: number) => void {
    const pauses = new Map<number, () => void>();
    let received = 0;
    this.#readers.push((count) => {
      const end = this.#recorder.begin(caller, feature);
      if (count <= received) end();
      else pauses.set(count, end);
    });
    return (count) => {
      assert.ok(
        maySkip ? count > received : count === received + 1,
        `received ${count} after ${received}`,
      );
      while (received < count) pauses.get((received += 1))?.();
    };
  }
}

function seconds(durationMs: number): string {
  return (durationMs / 1000).toFixed(2);
}
