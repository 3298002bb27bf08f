/**
 * Makes the calls of one process on one key, queue or stream take effect in the order in which they were made.
 *
 * Each call has a kind. Calls of one kind share a turn unless a conflicting call lies between them, and a turn starts when
 * the earlier turns that conflict with it have ended. Writes can share a turn only if the layer below keeps their order.
 *
 * Most calls are alone on their name. Their turn is one object, and costs no promise or closure.
 */
import type { Deferred } from '../common/call-scope.js';
import { deferred } from '../common/call-scope.js';
import type { LogLogError } from '../proto/errors.js';
import { assert, withOutcome } from '../proto/errors.js';

/** It must be symmetric. The calls of a kind that conflicts with itself run one at a time. */
export type Conflicts<Kind> = (one: Kind, other: Kind) => boolean;

/** What a call needs of its turn. */
export interface CallTurn {
  readonly name: string;
  /** Undefined once the turn has started. Never rejects. */
  readonly blocked: Promise<void> | undefined;
  /** Set if an earlier turn has ended in an outage. The call has waited as long, and should fail with it. */
  readonly failure: LogLogError | undefined;
  /** Must be called once. `outage` is the error of a call that has used up its deadline. */
  leave(outage?: LogLogError): void;
}

/** blocked → started → ended. It ends when it has started and all of its calls have left. */
export class Turn<Kind, Shared> implements CallTurn {
  readonly name: string;
  readonly kind: Kind;
  /** State of the caller, for the calls of this turn. */
  shared: Shared | undefined;
  failure: LogLogError | undefined;
  /** Links the latest turn of each kind on one name, newest first. An earlier turn of a kind ends before the latest starts. */
  older: Turn<Kind, Shared> | undefined;
  calls = 1;
  readonly #order: CallOrder<Kind, Shared>;
  /** Set while earlier turns have yet to end. */
  #start: { blockers: number; readonly started: Deferred<void> } | undefined;
  #followers: Turn<Kind, Shared>[] | undefined;
  #outage: LogLogError | undefined;

  constructor(order: CallOrder<Kind, Shared>, name: string, kind: Kind) {
    this.#order = order;
    this.name = name;
    this.kind = kind;
  }

  get blocked(): Promise<void> | undefined {
    return this.#start?.started.promise;
  }

  follow(earlier: Turn<Kind, Shared>): void {
    (this.#start ??= { blockers: 0, started: deferred() }).blockers += 1;
    (earlier.#followers ??= []).push(this);
  }

  /** Resolves when the turn has started, or rejects with its `failure`. */
  async wait(): Promise<void> {
    await this.blocked;
    if (this.failure !== undefined) throw this.failure;
  }

  leave(outage?: LogLogError): void {
    assert(this.calls > 0, 'a call leaves its turn once');
    this.#outage ??= outage;
    this.calls -= 1;
    if (this.calls > 0 || this.#start !== undefined) return;
    if (this.#followers === undefined) return this.#order.forget(this);
    // A loop, because turns whose calls were all refused can form a long chain.
    for (let ended: Turn<Kind, Shared>[] = [this], turn; (turn = ended.pop()) !== undefined;) {
      this.#order.forget(turn);
      for (const follower of turn.#followers ?? [])
        if (follower.#unblock(turn.#outage) && follower.calls === 0) ended.push(follower);
    }
  }

  /** Returns whether the turn has started. */
  #unblock(outage: LogLogError | undefined): boolean {
    if (outage !== undefined) this.failure ??= withOutcome(outage, 'none');
    if (this.#start === undefined || (this.#start.blockers -= 1) > 0) return false;
    this.#start.started.resolve();
    this.#start = undefined;
    return true;
  }
}

export class CallOrder<Kind, Shared> {
  readonly #conflicts: Conflicts<Kind>;
  /** By name. */
  #latest = new Map<string, Turn<Kind, Shared>>();

  constructor(conflicts: Conflicts<Kind>) {
    this.#conflicts = conflicts;
  }

  get isIdle(): boolean {
    return this.#latest.size === 0;
  }

  latest(name: string): Turn<Kind, Shared> | undefined {
    return this.#latest.get(name);
  }

  join(name: string, kind: Kind): Turn<Kind, Shared> {
    const latest = this.#latest.get(name);
    for (let each = latest; each && !this.#conflicts(each.kind, kind); each = each.older) {
      if (each.kind !== kind || each.failure !== undefined) continue;
      each.calls += 1;
      return each;
    }
    const turn = new Turn(this, name, kind);
    let newer = turn;
    for (let each = latest; each !== undefined; each = each.older) {
      if (this.#conflicts(each.kind, kind)) turn.follow(each);
      if (each.kind !== kind) newer = newer.older = each;
    }
    newer.older = undefined;
    this.#latest.set(name, turn);
    return turn;
  }

  /** Resolves when a call of this kind could start on every name with the prefix. */
  passAll(prefix: string, kind: Kind): Promise<unknown> {
    const names = [...this.#latest.keys()].filter((name) => name.startsWith(prefix));
    const turns = names.map((name) => this.join(name, kind));
    return Promise.all(turns.map((turn) => turn.wait().finally(() => turn.leave(turn.failure))));
  }

  /** For a turn that has ended. */
  forget(ended: Turn<Kind, Shared>): void {
    let each = this.#latest.get(ended.name);
    if (each !== ended) {
      while (each !== undefined && each.older !== ended) each = each.older;
      if (each !== undefined) each.older = ended.older;
    } else if (ended.older !== undefined) this.#latest.set(ended.name, ended.older);
    else if (this.#latest.size > 1) this.#latest.delete(ended.name);
    // The discarded tables of a long-lived Map keep their entries alive until the next full garbage collection.
    else this.#latest = new Map();
  }
}
