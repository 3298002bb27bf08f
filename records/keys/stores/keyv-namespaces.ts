/**
 * Tracks the namespaces of the Keyv instances that share a store. Each instance assigns its namespace to the store, and no
 * call says which instance has made it. Keyv 5 begins each key with its namespace, so only `clear`, the iterator and keys
 * without that prefix are ambiguous. Keyv 6 passes bare keys, so it cannot share a store between namespaces.
 *
 * A new instance differs from an assignment to `keyv.namespace` by the steps that it takes without yielding:
 *
 * - Keyv 5 subscribes to errors, assigns its namespace, and reads `iterator`.
 * - Keyv 6 reads `capabilities`, and assigns its namespace if it has one.
 */
import { LogLogError } from '../../../proto/errors.js';

/** An instance, and its namespace as far as the store knows. The empty string stands for none. */
export interface KeyvInstance {
  namespace: string;
}

export class KeyvNamespaces {
  /** The last assignment. */
  current: string | undefined;
  isKeyv6 = false;
  readonly #onRefusal: (reason: string) => void;
  #latest: KeyvInstance | undefined;
  /** The namespaces of the instances before the latest. */
  readonly #earlier = new Set<string>();
  /** Every namespace that `#earlier` has had. */
  readonly #known = new Set<string>();
  /** The namespace from before the last subscription to errors, until the next microtask. */
  #beforeSubscription: string | undefined;
  #isKeyv6Joining = false;

  constructor(onRefusal: (reason: string) => void) {
    this.#onRefusal = onRefusal;
  }

  onSubscription(): void {
    this.#beforeSubscription = this.current ?? '';
    queueMicrotask(() => (this.#beforeSubscription = undefined));
  }

  onCapabilitiesRead(): void {
    this.#isKeyv6Joining = this.isKeyv6 || this.#latest !== undefined;
    this.isKeyv6 = true;
    queueMicrotask(() => (this.#isKeyv6Joining = false));
  }

  /** Returns the instance if the reader is a new one of Keyv 5. */
  onIteratorRead(): KeyvInstance | undefined {
    const before = this.#beforeSubscription;
    this.#beforeSubscription = undefined;
    if (before === undefined || this.isKeyv6) return undefined;
    if (this.#latest !== undefined) {
      this.#latest.namespace = before;
      this.#earlier.add(before);
      this.#known.add(before);
    }
    return (this.#latest = { namespace: this.current ?? '' });
  }

  assign(namespace: string | undefined): void {
    const [from, to] = [this.current ?? '', namespace ?? ''];
    const isJoining = this.#isKeyv6Joining;
    this.#isKeyv6Joining = false;
    if (isJoining && from !== to) {
      const message = `this store belongs to a Keyv instance with ${describe(from)}, so it cannot serve one with ${describe(to)}; ${remedy}`;
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    // Instances with one namespace are assumed to change it together, until a key shows otherwise.
    if (from !== to) this.#earlier.delete(from);
    if (this.#latest !== undefined) this.#latest.namespace = to;
    this.current = namespace;
  }

  /** The namespace of the instance that has passed the key. */
  ofKey(key: string): string {
    const current = this.current ?? '';
    if (this.#known.size === 0) return current;
    // A namespace may contain colons, so the longest one that matches applies.
    for (let end = key.lastIndexOf(':'); end > 0; end = key.lastIndexOf(':', end - 1)) {
      const prefix = key.slice(0, end);
      if (prefix === current) return current;
      if (!this.#known.has(prefix)) continue;
      this.#earlier.add(prefix);
      return prefix;
    }
    return current === '' || this.#earlier.has('') ? '' : this.ofAll('a key without a prefix');
  }

  /** Keyv 5 drops the entries that lack the store's current namespace, so no other one can be iterated. */
  ofIterator(instance: KeyvInstance | undefined): string {
    const current = this.current ?? '';
    return (instance?.namespace ?? current) === current ? current : this.ofAll('this iterator');
  }

  /** Returns the namespace of all instances. Throws if they have several. */
  ofAll(what: string): string {
    const current = this.current ?? '';
    for (const other of this.#earlier) {
      if (other === current) continue;
      const message = `${what} is ambiguous, because this store serves Keyv instances with ${describe(other)} and with ${describe(current)}; ${remedy}`;
      this.#onRefusal(message);
      throw new LogLogError('INVALID_ARGUMENT', message);
    }
    return current;
  }
}

const remedy = 'call createKeyvStore once for each instance';

function describe(namespace: string): string {
  return namespace === '' ? 'no namespace' : `the namespace '${namespace}'`;
}
