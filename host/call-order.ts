/**
 * Makes the calls of one process on one key, queue or stream take effect in the order in which they were made.
 *
 * Each call has a kind. Calls of one kind share a turn unless a conflicting call lies between them, and a turn starts when
 * the earlier turns that conflict with it have ended. Writes can share a turn only if the layer below keeps their order.
 */
import type { LogLogError } from '../proto/errors.js';
import { assert, withOutcome } from '../proto/errors.js';

/** It must be symmetric. The calls of a kind that conflicts with itself run one at a time. */
export type Conflicts<Kind> = (one: Kind, other: Kind) => boolean;

/** Returns the error if a call has used up its deadline. The calls behind it have waited as long, and fail with it. */
export type OutageIn = (error: unknown) => LogLogError | undefined;

/** blocked → started → ended. It ends when it has started and all of its calls have left. */
export class Turn<Kind = unknown, Shared = unknown> {
  readonly kind: Kind;
  /** State of the caller, for the calls of this turn. */
  shared: Shared | undefined;
  /** Set if an earlier turn has ended in an outage. */
  failure: LogLogError | undefined;
  readonly #onEnd: (turn: Turn<Kind, Shared>) => void;
  #calls = 0;
  /** The earlier turns that have yet to end. */
  #blockers = 0;
  #followers: Turn<Kind, Shared>[] | undefined;
  #waiting: (() => void)[] | undefined;
  #outage: LogLogError | undefined;

  constructor(kind: Kind, onEnd: (turn: Turn<Kind, Shared>) => void) {
    this.kind = kind;
    this.#onEnd = onEnd;
  }

  get hasStarted(): boolean {
    return this.#blockers === 0;
  }

  follow(earlier: Turn<Kind, Shared>): void {
    this.#blockers += 1;
    (earlier.#followers ??= []).push(this);
  }

  join(): this {
    this.#calls += 1;
    return this;
  }

  /** Callbacks run in the order in which they were added. */
  onStart(start: () => void): void {
    if (this.hasStarted) start();
    else (this.#waiting ??= []).push(start);
  }

  /** Runs one call that has joined, and leaves afterward. `call` must not throw synchronously. */
  run<Result>(call: () => Promise<Result>, outageIn: OutageIn): Promise<Result> {
    if (this.hasStarted) return this.track(call(), outageIn);
    const start = (): Promise<Result> =>
      this.failure === undefined ? call() : Promise.reject(this.failure);
    const result = new Promise<Result>((resolve) => this.onStart(() => resolve(start())));
    return this.track(result, (error) => this.failure ?? outageIn(error));
  }

  /** Leaves when the call has settled. For a call that waits for the start by other means. */
  track<Result>(call: Promise<Result>, outageIn: OutageIn): Promise<Result> {
    call.then(this.#leave, (error: unknown) => {
      this.#outage ??= outageIn(error);
      this.#leave();
    });
    return call;
  }

  readonly #leave = (): void => {
    assert(this.#calls > 0, 'a call leaves its turn once');
    this.#calls -= 1;
    // A loop, because turns whose calls were all refused can form a long chain.
    for (let due: Turn<Kind, Shared>[] = [this], turn; (turn = due.pop()) !== undefined;) {
      if (turn.#calls > 0 || !turn.hasStarted) continue;
      turn.#onEnd(turn);
      for (const follower of turn.#followers ?? [])
        if (follower.#unblock(turn.#outage)) due.push(follower);
    }
  };

  /** Returns whether the turn has started. */
  #unblock(outage: LogLogError | undefined): boolean {
    if (outage !== undefined) this.failure ??= withOutcome(outage, 'none');
    this.#blockers -= 1;
    if (this.#blockers > 0) return false;
    for (const start of this.#waiting?.splice(0) ?? []) start();
    return true;
  }
}

export class CallOrder<Kind, Shared = never> {
  readonly #conflicts: Conflicts<Kind>;
  /** By name, the latest turn of each kind, oldest first. An earlier turn of a kind ends before the latest starts. */
  readonly #turns = new Map<string, Turn<Kind, Shared>[]>();

  constructor(conflicts: Conflicts<Kind>) {
    this.#conflicts = conflicts;
  }

  get isIdle(): boolean {
    return this.#turns.size === 0;
  }

  /** Resolves when a call of this kind could start on every name with the prefix. */
  passAll(prefix: string, kind: Kind, outageIn: OutageIn): Promise<unknown> {
    const names = [...this.#turns.keys()].filter((name) => name.startsWith(prefix));
    const pass = async (): Promise<void> => undefined;
    return Promise.all(names.map((name) => this.join(name, kind).run(pass, outageIn)));
  }

  latest(name: string): Turn<Kind, Shared> | undefined {
    return this.#turns.get(name)?.at(-1);
  }

  /** The caller must pass its call to `run` or `track` of the result. */
  join(name: string, kind: Kind): Turn<Kind, Shared> {
    const earlier = this.#turns.get(name) ?? [];
    const last = earlier.findLast((each) => each.kind === kind || this.#conflicts(each.kind, kind));
    if (last?.kind === kind && last.failure === undefined && !this.#conflicts(kind, kind))
      return last.join();
    const turn = new Turn<Kind, Shared>(kind, (ended) => this.#forget(name, ended));
    for (const each of earlier) if (this.#conflicts(each.kind, kind)) turn.follow(each);
    this.#turns.set(name, [...earlier.filter((each) => each.kind !== kind), turn]);
    return turn.join();
  }

  #forget(name: string, ended: Turn<Kind, Shared>): void {
    const turns = this.#turns.get(name) ?? [];
    const index = turns.indexOf(ended);
    if (index < 0) return;
    if (turns.length === 1) this.#turns.delete(name);
    else turns.splice(index, 1);
  }
}
