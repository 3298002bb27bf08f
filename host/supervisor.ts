/** Keeps one replica of a built-in machine open: it opens the replica again after that has failed to open, or has stopped. */
import { deferred, Scope, sleep } from '../common/call-scope.js';
import type { Deferred } from '../common/call-scope.js';
import type { Clock } from '../common/clock.js';
import { isDiskFull } from '../machine/failures.js';
import { asLogLogError, assert, LogLogError } from '../proto/errors.js';

/** The shortest time between two attempts. */
const reopenMs = 1000;

/** The interval of attempts after a failure that only an operator can end, and of `isNeeded` while that is false. */
const recheckMs = 60_000;

export interface Replica {
  readonly machine: { once(event: 'stopped', listener: (reason: LogLogError) => void): unknown };
  close(): Promise<void>;
}

export interface ReplicaSource<Of extends Replica> {
  /** Resolves when the replica has caught up. It must leave nothing open if it fails. */
  open(signal: AbortSignal): Promise<Of>;
  /** Reports a failure to open, unless the previous attempt had the same error code. */
  onFailure(error: LogLogError): void;
  /** If this is false, only a call of `Supervisor.open` opens the replica. */
  isNeeded?(signal: AbortSignal): Promise<boolean>;
  /** Whether a failure before the first success ends the supervision, and rejects `started`. */
  isFatal?(error: LogLogError): boolean;
}

type State<Of> =
  | { readonly name: 'closed' }
  | { readonly name: 'opening'; readonly replica: Promise<Of> }
  | { readonly name: 'open'; readonly replica: Of; readonly stopped: Deferred<void> }
  | { readonly name: 'retiring'; readonly closed: Promise<void> };

/** At most one replica has the store open, because every way back to `opening` leads through `retiring`. */
const successors: Readonly<Record<State<unknown>['name'], readonly string[]>> = {
  closed: ['opening'],
  opening: ['open', 'retiring'],
  open: ['retiring'],
  retiring: ['closed'],
};

export class Supervisor<Of extends Replica> {
  /** Why no replica is open. Undefined while one is, and until the first attempt has ended. */
  failure: LogLogError | undefined;
  readonly #clock: Clock;
  readonly #source: ReplicaSource<Of>;
  readonly #scope: Scope;
  readonly #started = deferred<Of>();
  #state: State<Of> = { name: 'closed' };
  #hasStarted = false;

  constructor(clock: Clock, source: ReplicaSource<Of>) {
    this.#clock = clock;
    this.#source = source;
    this.#scope = new Scope(clock, 'the replica', {});
    void this.#keepOpen();
  }

  /** Resolves with the first replica. */
  get started(): Promise<Of> {
    return this.#started.promise;
  }

  /** Whether a replica has ever been open. */
  get hasStarted(): boolean {
    return this.#hasStarted;
  }

  get replica(): Of | undefined {
    return this.#state.name === 'open' ? this.#state.replica : undefined;
  }

  /** Resolves with the open replica, or makes one attempt to open it. Concurrent calls share the attempt. */
  async open(): Promise<Of> {
    while (this.#state.name === 'retiring') await this.#state.closed;
    if (this.#scope.reason !== undefined) throw this.#scope.reason;
    if (this.#state.name !== 'closed') return this.#state.replica;
    const replica = this.#attempt();
    this.#enter({ name: 'opening', replica });
    return replica;
  }

  /** Rejects if the store of an open replica cannot be saved. */
  async close(): Promise<void> {
    const reason = new LogLogError('SHUTTING_DOWN', 'the replica on this node is closed');
    this.#scope.abort(reason);
    this.#started.reject(reason);
    if (this.#state.name === 'opening') await this.#state.replica.catch(() => undefined);
    if (this.#state.name === 'retiring') await this.#state.closed;
    else if (this.#state.name === 'open') await this.#retire(reason);
  }

  async #keepOpen(): Promise<void> {
    while (this.#scope.reason === undefined) {
      let pauseMs = recheckMs;
      try {
        if (await (this.#source.isNeeded?.(this.#scope.signal) ?? true)) {
          await this.open();
          if (this.#state.name === 'open') await this.#state.stopped.promise;
          continue;
        }
      } catch (error) {
        if (asLogLogError(error).retry !== 'no' || isDiskFull(error)) pauseMs = reopenMs;
      }
      await sleep(this.#clock, pauseMs, this.#scope.signal).catch(() => undefined);
    }
  }

  async #attempt(): Promise<Of> {
    try {
      const replica = await this.#source.open(this.#scope.signal);
      this.#enter({ name: 'open', replica, stopped: deferred() });
      [this.failure, this.#hasStarted] = [undefined, true];
      this.#started.resolve(replica);
      // The machine has logged the reason, which closing it may report again.
      replica.machine.once('stopped', (reason) => {
        if (this.replica === replica) this.#retire(reason).catch(() => undefined);
      });
      return replica;
    } catch (error) {
      const failure = this.#scope.reason ?? asLogLogError(error);
      if (!this.#hasStarted && this.#source.isFatal?.(failure) === true) {
        this.#started.reject(failure);
        this.#scope.abort(failure);
      }
      if (this.#scope.reason === undefined && failure.code !== this.failure?.code)
        this.#source.onFailure(failure);
      void this.#retire(failure);
      throw failure;
    }
  }

  /** Settles like the closing of the open replica, if there is one. */
  #retire(failure: LogLogError): Promise<void> {
    const state = this.#state;
    const closing = state.name === 'open' ? state.replica.close() : Promise.resolve();
    const pause = sleep(this.#clock, reopenMs, this.#scope.signal);
    const closed = Promise.allSettled([closing, pause]).then(() => this.#enter({ name: 'closed' }));
    this.failure = failure;
    this.#enter({ name: 'retiring', closed });
    if (state.name === 'open') state.stopped.resolve();
    return closing;
  }

  #enter(state: State<Of>): void {
    const { name } = this.#state;
    assert(
      successors[name].includes(state.name),
      `a replica that is ${name} becomes ${state.name}`,
    );
    this.#state = state;
  }
}
