/**
 * Makes the calls of a store take effect in the order in which they were made.
 *
 * `keys` keeps the order of its own calls on one key. But a call of a store may need several of them, such as a read and
 * then a write, and a later call would pass between the two. So the calls on one name run in rounds: a round starts when
 * the one before it has ended. Consecutive waiting calls of one kind form one round. They start in the same turn of the
 * event loop and in order, so they share a read and a commit, and a busy name needs no round trip per call.
 * Unlike a turn of host/call-order.ts, a round admits no call once its shared read has begun.
 *
 * Only calls in progress take memory. A call must not await another call of this class, which could be waiting for it.
 */
import type { LogLogError } from '../../../proto/errors.js';
import { withOutcome } from '../../../proto/errors.js';
import { outageIn } from '../../service/failures.js';

/** waiting → running → ended. */
interface Round {
  /** Undefined if its call runs alone. */
  readonly kind: string | undefined;
  /** What the calls of the round share, such as a read. */
  readonly shared: object;
  /** Each function starts one call, or fails it with the outage of an earlier round. Undefined once the round runs. */
  waiting: ((outage: Outage) => void)[] | undefined;
  /** The calls that have started, and that the round has yet to await. Each resolves with its outage, if any. */
  readonly running: Promise<Outage>[];
  /** Never rejects. */
  readonly ended: Promise<Outage>;
}

type Outage = LogLogError | undefined;

const everyName = Symbol.for('@loglog/loglog every name');

/** The last round of each name that has calls in progress. A name without an entry follows the round of `everyName`. */
type LastRounds = Map<string | typeof everyName, Round>;

/** These calls reach `keys` as soon as they start, so their round ends at once. */
const singleKind = 'single';

/** By instance of `keys` and by prefix, because several stores of one process can use the same keys. */
const inProgress = new WeakMap<object, Map<string, LastRounds>>();

export class Rounds {
  readonly #byPrefix: Map<string, LastRounds>;
  readonly #prefix: string;

  constructor(keys: object, prefix: string) {
    this.#byPrefix = inProgress.get(keys) ?? new Map<string, LastRounds>();
    inProgress.set(keys, this.#byPrefix);
    this.#prefix = prefix;
  }

  /** Whether a call on the name would start at once. */
  isIdle(name: string): boolean {
    return this.#lastOf(name) === undefined;
  }

  /** Runs a call that makes one call of `keys`, and makes it synchronously. */
  single<Result>(name: string, call: () => Promise<Result>): Promise<Result> {
    return this.isIdle(name) ? call() : this.together(name, singleKind, call);
  }

  /** Runs a call concurrently with its neighbors of the same kind. They must keep their order by means of `shared`. */
  together<Shared, Result>(
    name: string,
    kind: string,
    call: (shared: Partial<Shared>) => Promise<Result>,
  ): Promise<Result> {
    const last = this.#lastOf(name);
    if (last !== undefined && admits(last, kind)) return join(last, call);
    return this.#append([textOf(name)], last === undefined ? [] : [last], kind, call);
  }

  /** Runs a call after the earlier calls on these names, and before the later ones. */
  alone<Result>(names: readonly string[], call: () => Promise<Result>): Promise<Result> {
    const earlier = names.flatMap((name) => this.#lastOf(name) ?? []);
    return this.#append(names.map(textOf), earlier, undefined, call);
  }

  /** Runs a call after all earlier calls below the prefix, and before all later ones. */
  whole<Result>(call: () => Promise<Result>): Promise<Result> {
    const earlier = [...(this.#byPrefix.get(this.#prefix)?.values() ?? [])];
    this.#byPrefix.delete(this.#prefix);
    return this.#append([everyName], earlier, undefined, call);
  }

  #lastOf(name: string): Round | undefined {
    const rounds = this.#byPrefix.get(this.#prefix);
    return rounds?.get(textOf(name)) ?? rounds?.get(everyName);
  }

  #append<Shared, Result>(
    names: readonly (string | typeof everyName)[],
    earlier: readonly Round[],
    kind: string | undefined,
    call: (shared: Partial<Shared>) => Promise<Result>,
  ): Promise<Result> {
    let end: (outage: Outage) => void = () => {};
    const ended = new Promise<Outage>((resolve) => (end = resolve));
    const round: Round = { kind, shared: {}, waiting: [], running: [], ended };
    const rounds: LastRounds = this.#byPrefix.get(this.#prefix) ?? new Map();
    this.#byPrefix.set(this.#prefix, rounds);
    for (const name of names) rounds.set(name, round);

    const run = async (): Promise<void> => {
      let outage = earlier.length === 0 ? undefined : await outageOf(earlier);
      const { waiting = [], running } = round;
      round.waiting = undefined;
      for (const start of waiting) start(outage);
      if (kind !== singleKind)
        while (running.length > 0) outage = (await Promise.all(running.splice(0))).find(Boolean);
      this.#forget(names, round);
      end(outage);
    };
    const result = join(round, call);
    void run();
    return result;
  }

  #forget(names: readonly (string | typeof everyName)[], round: Round): void {
    const rounds = this.#byPrefix.get(this.#prefix);
    for (const name of names) if (rounds?.get(name) === round) rounds.delete(name);
    if (rounds?.size === 0) this.#byPrefix.delete(this.#prefix);
  }
}

/** A read that has already begun could miss a write that another process completed before this call. */
function admits(round: Round, kind: string): boolean {
  if (round.kind !== kind) return false;
  return round.waiting !== undefined || Object.keys(round.shared).length === 0;
}

function join<Shared, Result>(
  round: Round,
  call: (shared: Partial<Shared>) => Promise<Result>,
): Promise<Result> {
  const attempt = async (outage: Outage): Promise<Result> => {
    // The call has waited for the same outage. If each round tried again, the timeouts would add up.
    if (outage !== undefined) throw withOutcome(outage, 'none');
    return call(round.shared);
  };
  return new Promise((resolve) => {
    const start = (outage: Outage): void => {
      const result = attempt(outage);
      round.running.push(result.then(() => undefined, outageIn));
      resolve(result);
    };
    if (round.waiting === undefined) start(undefined);
    else round.waiting.push(start);
  });
}

async function outageOf(rounds: readonly Round[]): Promise<Outage> {
  return (await Promise.all([...new Set(rounds)].map(({ ended }) => ended))).find(Boolean);
}

/** An untyped key generator can return a number, which names the same key as its text. */
function textOf(name: unknown): string {
  return String(name);
}
