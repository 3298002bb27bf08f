/** What happens in a run, in order: to a file, and problems to the result. */
import type { WriteStream } from 'node:fs';
import { createWriteStream } from 'node:fs';
import type { ErrorCode, LogLogError } from '../../../index.js';

/** A broken run repeats itself; the first problems tell what there is to tell. */
const problemsMax = 50;

/** The codes of calls that a slow host can cause to fail. */
const timeoutCodes: ReadonlySet<ErrorCode> = new Set(['DEADLINE', 'UNAVAILABLE', 'NO_LEADER']);

export class Story {
  readonly problems: string[] = [];
  /** The problems that a slow host cannot explain. */
  readonly verdicts: string[] = [];
  /** Injected so far. */
  faults = 0;
  readonly #file: WriteStream;
  readonly #startedAt = performance.now();
  readonly #onProblem: (text: string) => void;

  constructor(path: string, onProblem: (text: string) => void) {
    this.#file = createWriteStream(path);
    this.#onProblem = onProblem;
  }

  get elapsedMs(): number {
    return performance.now() - this.#startedAt;
  }

  note(text: string): void {
    this.#file.write(`${new Date().toISOString()} ${text}\n`);
  }

  /** Something that must not happen. The result is not ok. */
  problem(text: string, lines: readonly string[] = []): void {
    const full = this.#record(text, lines);
    if (this.verdicts.length < problemsMax) this.verdicts.push(full);
  }

  /** A problem that a slow host can cause. The result is not ok either. */
  missedDeadline(text: string): void {
    this.#record(text, []);
  }

  failedCall(what: string, { code, message }: LogLogError): void {
    const text = `${what}: ${code} ${message}`;
    if (timeoutCodes.has(code)) this.missedDeadline(text);
    else this.problem(text);
  }

  #record(text: string, lines: readonly string[]): string {
    const at = (this.elapsedMs / 1000).toFixed(1);
    const full = [`at ${at} s: ${text}`, ...lines].join('\n  ');
    this.note(`PROBLEM ${full}`);
    if (this.problems.length >= problemsMax) return full;
    this.problems.push(full);
    this.#onProblem(full);
    return full;
  }

  async close(): Promise<void> {
    await new Promise<void>((resolve) => this.#file.end(resolve));
  }
}
