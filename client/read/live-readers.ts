/** The application's live readers of logs and machines. A shutdown ends them, because each may be feeding a response. */
import { Scope } from '../../common/call-scope.js';
import { sharedAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import type { Environment } from '../cluster/cluster-view.js';

export class LiveReaders {
  /** Set by `end`. From then on, a loop of long polls no longer keeps the process alive. */
  hasEnded = false;
  readonly #clock: Environment['clock'];
  #scope: Scope | undefined;

  constructor(clock: Environment['clock']) {
    this.#clock = clock;
  }

  /** The signal of a scope, for a reader that starts now. */
  get signal(): AbortSignal {
    return (this.#scope ??= new Scope(this.#clock, 'the live readers', {})).signal;
  }

  /** Later readers are not affected, so a loop that restarts its reader does not spin. */
  end(): void {
    const scope = this.#scope;
    [this.#scope, this.hasEnded] = [undefined, true];
    scope?.abort(new LogLogError('CLOSED', 'the process is shutting down'));
  }
}

const byInstance = sharedAcrossCopies('live readers', () => new WeakMap<object, LiveReaders>());

/** All clients of one instance of `open` share the result, including those of named logs and of `node.client()`. */
export function liveReadersOf({ localRelay, transport, clock }: Environment): LiveReaders {
  const instance = localRelay ?? transport;
  const readers = byInstance.get(instance) ?? new LiveReaders(clock);
  byInstance.set(instance, readers);
  return readers;
}
