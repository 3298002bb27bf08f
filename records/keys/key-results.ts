/** Turns the outcomes of operations into what `keys` returns, and reports a machine whose version lacks them. */
import type { Value } from '../../machine/store/store-values.js';
import { LogLogError } from '../../proto/errors.js';
import type { Outcome } from '../core/refusal.js';
import type { OperationName, ResultOf } from '../operations.js';
import { isUnknown } from '../service/protocol.js';
import type { RecordClient } from '../service/record-client.js';
import { callOf, resultOf } from '../service/record-client.js';
import { decodeValue } from './key-arguments.js';
import type { FoundKey } from './operations.js';

/** A key with its value, version and expiry. */
export interface KeyEntry<Kind = Value> {
  /** The full name of the key, including its prefix. */
  readonly key: string;
  /** The stored value. Binary data is returned as a Buffer. */
  readonly value: Kind;
  /** The version to pass as `expect`. Every write assigns a version that is greater than all earlier ones, of any key. */
  readonly version: number;
  /** The remaining time to live in milliseconds; undefined if the key never expires. */
  readonly ttlMs: number | undefined;
}

const finalizeAdvice =
  "when every process runs this release, run 'loglog upgrade', or call client.changeMembers({ type: 'finalize' })";

export class KeyResults {
  /** Whether the machine is known to have keys. */
  isEnabled = false;
  readonly #client: RecordClient;
  #checking: Promise<void> | undefined;

  constructor(client: RecordClient) {
    this.#client = client;
  }

  /** Waits for the store to load, and writes nothing if it lacks keys. Every caller awaits the result directly, to keep its place. */
  enable(): Promise<void> {
    if (this.#checking !== undefined) return this.#checking;
    const checking = this.#client
      .ready(callOf('getKey', { key: '' }))
      .then((outcome) => void this.#known(outcome));
    // These run right before the callers continue, so no later call overtakes those that have waited.
    const settle = (isEnabled: boolean) => (): void => {
      [this.isEnabled, this.#checking] = [isEnabled, undefined];
    };
    checking.then(settle(true), settle(false));
    return (this.#checking = checking);
  }

  of<Name extends OperationName>(outcome: Outcome): ResultOf<Name> {
    return resultOf<Name>(this.#known(outcome));
  }

  /** For the outcome of `setKeyValue`. `what` begins the message. */
  checkKeepsTtl(outcome: Outcome, what: string): void {
    if (!isUnknown(outcome)) return;
    const message = `${what} requires a finalized upgrade to LogLog 0.10.0; ${finalizeAdvice}`;
    throw new LogLogError('PROTOCOL_VERSION', message);
  }

  #known(outcome: Outcome): Outcome {
    if (!isUnknown(outcome)) return outcome;
    // A restore can take the store back to an earlier version.
    this.isEnabled = false;
    throw new LogLogError(
      'PROTOCOL_VERSION',
      `keys require a finalized upgrade to LogLog 0.9.0; ${finalizeAdvice}`,
    );
  }
}

export function entryOf<Kind>(key: string, found: FoundKey): KeyEntry<Kind> {
  return { key, value: decodeValue(found) as Kind, version: found.version, ttlMs: found.ttlMs };
}
