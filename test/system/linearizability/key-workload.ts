/** Application processes that make random calls on a few keys, and the record of those calls. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { OpenOptions } from '../../../index.js';
import { LogLogError } from '../../../index.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { sized } from '../../support/sizes.js';
import type { KeyCall } from './key-calls.js';
import { KeyProcess } from './key-process.js';
import { OperationRecorder } from './operation-recorder.js';

/** These are only read and incremented, so that no later write hides a lost or doubled increment. */
const counters = ['counter/1', 'counter/2'];
const keyNames = ['a', 'b', 'c', ...counters];

/** A kill leaves a call of each open, and each open write doubles the orders that the checker may have to try. */
const callersPerProcess = 4;
const pauseMsMax = 10;

/** Every process completes this many calls between two faults. */
const progressCalls = sized(30, 200);
const progressTimeoutMs = 60_000;

export class KeyWorkload {
  readonly recorder = new OperationRecorder();
  readonly problems: string[] = [];
  /** The share of calls that are reads in any case. */
  readShare = 0;
  readonly #started: KeyProcess[] = [];
  /** The completed calls of each process that has not been killed. */
  readonly #completed = new Map<KeyProcess, number>();
  readonly #callers: Promise<void>[] = [];
  readonly #dice: Dice;
  #lastError: unknown;
  #isOver = false;

  constructor(dice: Dice) {
    this.#dice = dice;
  }

  get processes(): KeyProcess[] {
    return [...this.#completed.keys()];
  }

  get cachedReads(): number {
    return this.#started.reduce((sum, each) => sum + each.cachedReads, 0);
  }

  async start(options: OpenOptions): Promise<void> {
    const process = new KeyProcess(options);
    this.#started.push(process);
    this.#completed.set(process, 0);
    await process.opened;
    for (let count = 0; count < callersPerProcess; count += 1)
      this.#callers.push(this.#keepCalling(process));
  }

  async kill(processes: readonly KeyProcess[]): Promise<void> {
    for (const process of processes) this.#completed.delete(process);
    await Promise.all(processes.map((process) => process.kill()));
  }

  /** Throws unless every process completes further calls. */
  async progress(): Promise<void> {
    const endMs = performance.now() + progressTimeoutMs;
    for (const [process, before] of new Map(this.#completed)) {
      while ((this.#completed.get(process) ?? 0) < before + progressCalls) {
        assert.ok(performance.now() < endMs, `calls do not complete: ${String(this.#lastError)}`);
        await sleep(10);
      }
    }
  }

  /** Lets the calls in progress finish. */
  async finish(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#callers);
  }

  async #keepCalling(process: KeyProcess): Promise<void> {
    const { recorder } = this;
    const versions = new Map<string, number>();
    let client = recorder.newClient();
    while (!this.#isOver && process.isRunning) {
      const call = this.#randomCall(versions);
      try {
        const { version = 0 } = await recorder.recordKey(client, call, () => process.call(call));
        versions.set(call.key, version);
        const completed = this.#completed.get(process);
        if (completed !== undefined) this.#completed.set(process, completed + 1);
      } catch (error) {
        const isExpected =
          error instanceof LogLogError && ['CLOSED', 'UNAVAILABLE'].includes(error.code);
        this.#lastError = error;
        if (!isExpected) this.problems.push(String(error));
        // The call may still take effect, and a client makes one call at a time.
        client = recorder.newClient();
      }
      await sleep(this.#dice.below(pauseMsMax));
    }
  }

  #randomCall(versions: Map<string, number>): KeyCall {
    const { below, pick } = this.#dice;
    // Staying on the last key makes a condition hold often enough.
    const key = (below(2) === 0 && [...versions.keys()].at(-1)) || pick(keyNames);
    if (below(100) < 100 * this.readShare) return { kind: 'get', key };
    const expectedVersion = versions.get(key) ?? 0;
    versions.delete(key);
    const value = this.recorder.newValue();
    const counting: KeyCall[] = [
      { kind: 'get', key },
      { kind: 'increment', key, value },
    ];
    if (counters.includes(key)) return pick(counting);
    return pick<KeyCall>([
      ...counting,
      { kind: 'get', key },
      { kind: 'set', key, value },
      { kind: 'set', key, value, expectedVersion },
      { kind: 'set', key, value, expectedVersion },
      { kind: 'delete', key, ...(below(2) === 0 && { expectedVersion }) },
    ]);
  }
}
