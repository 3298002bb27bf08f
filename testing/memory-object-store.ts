/** An object store in memory, with latency and faults that follow from a seed. */
import type { Clock, RandomSource } from '../common/clock.js';
import type {
  ByteRange,
  ObjectStore,
  StoredObject,
  StoreOperation,
} from '../server/archive/object-store.js';
import { byName, missingObject, storeFailure } from '../server/archive/object-store.js';
import { runStoreCall } from '../server/archive/store-call.js';
import type { Delay } from './delays.js';
import { uniform } from './delays.js';
import { below } from './seeded-random.js';

/** The probability of each fault per call. */
export interface StoreFaults {
  /** The call fails without effect. */
  readonly outage?: number;
  /** The call times out without effect. */
  readonly hang?: number;
  /** The call takes effect and then fails. */
  readonly lostReply?: number;
  /** One bit of a download is flipped; the object stays intact. */
  readonly corruptBody?: number;
}

export class MemoryObjectStore implements ObjectStore {
  readonly url: string;
  readonly objects = new Map<string, Buffer>();
  readonly calls: Record<StoreOperation, number> = { put: 0, get: 0, list: 0, copy: 0, delete: 0 };
  faults: StoreFaults = {};
  /** Applies to the request and again to the reply. An aborted request still arrives. */
  delay: Delay = uniform(1, 20);
  timeoutMs = 30_000;
  /** Called just before a request takes effect. `bytes` is the new content for a put or copy. */
  onRequest: ((operation: StoreOperation, name: string, bytes?: Buffer) => void) | undefined;
  readonly #clock: Clock;
  readonly #random: RandomSource;

  constructor(clock: Clock, random: RandomSource, url = 's3://simulated/archive') {
    this.#clock = clock;
    this.#random = random;
    this.url = url;
  }

  put(name: string, parts: readonly Buffer[], signal?: AbortSignal): Promise<void> {
    const bytes = Buffer.concat(parts);
    return this.#call('put', name, signal, () => {
      this.onRequest?.('put', name, bytes);
      this.objects.set(name, bytes);
    });
  }

  get(name: string, range?: ByteRange, signal?: AbortSignal): Promise<Buffer | undefined> {
    return this.#call('get', name, signal, () => {
      this.onRequest?.('get', name);
      const stored = this.objects.get(name);
      if (stored === undefined) return undefined;
      const { position, length } = range ?? { position: 0, length: stored.length };
      const part = stored.subarray(position, position + length);
      const bytes = range?.into?.subarray(0, part.copy(range.into)) ?? Buffer.from(part);
      if (bytes.length > 0 && this.#draws('corruptBody')) {
        const at = below(bytes.length, this.#random);
        bytes[at] = bytes.readUInt8(at) ^ (1 << below(8, this.#random));
      }
      return bytes;
    });
  }

  list(prefix: string, signal?: AbortSignal): Promise<StoredObject[]> {
    return this.#call('list', prefix, signal, () => {
      this.onRequest?.('list', prefix);
      return [...this.objects]
        .filter(([name]) => name.startsWith(prefix))
        .map(([name, { length }]) => ({ name, size: length }))
        .sort(byName);
    });
  }

  copy(from: string, to: string, signal?: AbortSignal): Promise<void> {
    return this.#call('copy', from, signal, () => {
      const bytes = this.objects.get(from);
      if (bytes === undefined) throw missingObject(this, from);
      this.onRequest?.('copy', to, bytes);
      this.objects.set(to, Buffer.from(bytes));
    });
  }

  delete(name: string, signal?: AbortSignal): Promise<void> {
    return this.#call('delete', name, signal, () => {
      this.onRequest?.('delete', name);
      this.objects.delete(name);
    });
  }

  close(): void {
    // All nodes of a simulation share this instance, and it outlives them.
  }

  #call<T>(
    operation: StoreOperation,
    name: string,
    signal: AbortSignal | undefined,
    execute: () => T,
  ): Promise<T> {
    const url = `${this.url}/${name}`;
    const { timeoutMs } = this;
    this.calls[operation] += 1;
    return runStoreCall(this.#clock, { operation, url, timeoutMs, signal }, async () => {
      await this.#travel();
      if (this.#draws('hang')) return new Promise<never>(() => undefined);
      if (this.#draws('outage')) throw storeFailure(operation, url, 'HTTP 503');
      const result = execute();
      await this.#travel();
      if (this.#draws('lostReply')) throw storeFailure(operation, url, 'ECONNRESET');
      return result;
    });
  }

  #travel(): Promise<void> {
    return new Promise((resolve) => this.#clock.after(this.delay(this.#random), resolve));
  }

  #draws(fault: keyof StoreFaults): boolean {
    const probability = this.faults[fault] ?? 0;
    return probability > 0 && this.#random.fraction() < probability;
  }
}
