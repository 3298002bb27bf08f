/**
 * Makes the calls of a store take effect in the order in which they were made.
 *
 * `keys` keeps the order of its own calls on one key. But a call of a store may need several of them, such as a read and
 * then a write, and a later call would pass between the two. So each call takes a turn of host/call-order.ts. Consecutive
 * calls of one kind share a turn. They start together and in order, so they share a read and a commit.
 *
 * Only calls in progress take memory. A call must not await another call of this class, which could be waiting for it.
 */
import type { Turn } from '../../../host/call-order.js';
import { CallOrder } from '../../../host/call-order.js';
import type { LogLogError } from '../../../proto/errors.js';
import { outageIn } from '../../service/failures.js';

/** The calls that share a turn. */
interface Group {
  readonly kind: string;
  /** What the calls share, such as a read. */
  readonly state: object;
  /** The number of calls that have yet to start. */
  waiting: number;
}

/** All turns conflict. `together` decides which calls share one. */
type Order = CallOrder<'store', Group>;
type StoreTurn = Turn<'store', Group>;

/** Begins the name of each key in the order, so that none equals `wholeStore`. */
const keyMark = '/';
const wholeStore = '';

/** These calls reach `keys` as soon as they start, so they leave their turn at once. */
const singleKind = 'single';

/** By instance of `keys` and by prefix, because several stores of one process can use the same keys. */
const inProgress = new WeakMap<object, Map<string, Order>>();

export class StoreOrder {
  readonly #byPrefix: Map<string, Order>;
  readonly #prefix: string;

  constructor(keys: object, prefix: string) {
    this.#byPrefix = inProgress.get(keys) ?? new Map<string, Order>();
    inProgress.set(keys, this.#byPrefix);
    this.#prefix = prefix;
  }

  /** Whether a call on the name would start at once. */
  isIdle(name: string): boolean {
    const order = this.#byPrefix.get(this.#prefix);
    return (order?.latest(nameOf(name)) ?? order?.latest(wholeStore)) === undefined;
  }

  /** Runs a call that makes one call of `keys`, and makes it synchronously. */
  single<Result>(name: string, call: () => Promise<Result>): Promise<Result> {
    return this.isIdle(name) ? call() : this.together(name, singleKind, call);
  }

  /** Runs a call concurrently with its neighbors of the same kind. They must keep their order by means of `shared`. */
  async together<Shared, Result>(
    name: string,
    kind: string,
    call: (shared: Partial<Shared>) => Promise<Result>,
  ): Promise<Result> {
    let turn = this.#order.latest(nameOf(name));
    if (turn !== undefined && admits(turn, kind)) turn.calls += 1;
    else turn = this.#newTurn(nameOf(name));
    const group = (turn.shared ??= { kind, state: {}, waiting: 0 });
    // A call that joins just after the turn has started must not pass those that are about to resume.
    if (turn.blocked !== undefined || group.waiting > 0) {
      group.waiting += 1;
      await turn.blocked;
      group.waiting -= 1;
    }
    if (kind !== singleKind) return this.#run([turn], () => call(group.state));
    return (await this.#run([turn], async () => ({ result: call(group.state) }))).result;
  }

  /** Runs a call after the earlier calls on these names, and before the later ones. */
  async alone<Result>(names: readonly string[], call: () => Promise<Result>): Promise<Result> {
    const turns = [...new Set(names.map(nameOf))].map((name) => this.#newTurn(name));
    for (const { blocked } of turns) if (blocked !== undefined) await blocked;
    return this.#run(turns, call);
  }

  /** Runs a call after all earlier calls below the prefix, and before all later ones. */
  async whole<Result>(call: () => Promise<Result>): Promise<Result> {
    const order = this.#order;
    const earlier = order.isIdle ? undefined : order.passAll(keyMark, 'store');
    const turn = order.join(wholeStore, 'store');
    if (earlier === undefined) return this.#run([turn], call);
    await Promise.allSettled([earlier, turn.blocked]);
    return this.#run([turn], () => earlier.then(call));
  }

  get #order(): Order {
    const order: Order = this.#byPrefix.get(this.#prefix) ?? new CallOrder(() => true);
    this.#byPrefix.set(this.#prefix, order);
    return order;
  }

  #newTurn(name: string): StoreTurn {
    const order = this.#order;
    const [turn, whole] = [order.join(name, 'store'), order.latest(wholeStore)];
    if (whole !== undefined) turn.follow(whole);
    return turn;
  }

  /** Runs a call in turns that have started, and leaves them. */
  async #run<Result>(turns: readonly StoreTurn[], call: () => Promise<Result>): Promise<Result> {
    let outage: LogLogError | undefined;
    try {
      for (const { failure } of turns) if (failure !== undefined) throw failure;
      return await call();
    } catch (error) {
      outage = outageIn(error);
      throw error;
    } finally {
      for (const turn of turns) turn.leave(outage);
      if (this.#order.isIdle) this.#byPrefix.delete(this.#prefix);
    }
  }
}

/** A read that has already begun could miss a write that another process completed before this call. */
function admits({ shared, failure }: StoreTurn, kind: string): boolean {
  return shared?.kind === kind && failure === undefined && Object.keys(shared.state).length === 0;
}

/** An untyped key generator can return a number, which names the same key as its text. */
function nameOf(name: unknown): string {
  return keyMark + String(name);
}
