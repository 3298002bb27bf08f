/** The objects that a leader knows to exist: one listing, and its own writes since. */
import { fileHeaderBytes, offsetAt } from '../log/segment.js';
import type { Bucket } from './bucket.js';
import type { ArchiveObject, Extent, SegmentLink } from './object-names.js';
import type { StoredObject } from './object-store.js';

type ObjectType = ArchiveObject['type'];

export type KnownObject<Type extends ObjectType> = StoredObject &
  ArchiveObject & { readonly type: Type };

export class Inventory {
  readonly bucket: Bucket;
  readonly #objects = new Map<string, StoredObject & ArchiveObject>();
  /** Objects that were written here or compared with the log, and those that failed a comparison. */
  readonly #trust = new Map<string, 'proven' | 'suspect'>();

  /** What an earlier listing of this bucket established about an object still holds, unless its size has changed. */
  static async list(bucket: Bucket, previous?: Inventory): Promise<Inventory> {
    const inventory = new Inventory(bucket);
    const { store, names, signal } = bucket;
    for (const { name, size } of await store.list(names.prefix, signal)) inventory.#add(name, size);
    if (previous === undefined) return inventory;
    for (const [name, trust] of previous.#trust) {
      const size = inventory.sizeOf(name);
      if (size !== undefined && size === previous.sizeOf(name)) inventory.#trust.set(name, trust);
    }
    return inventory;
  }

  private constructor(bucket: Bucket) {
    this.bucket = bucket;
  }

  sizeOf(name: string): number | undefined {
    return this.#objects.get(name)?.size;
  }

  has(name: string): boolean {
    return this.#objects.has(name);
  }

  trustIn(name: string): 'proven' | 'suspect' | undefined {
    return this.#trust.get(name);
  }

  mark(name: string, trust: 'proven' | 'suspect'): void {
    this.#trust.set(name, trust);
  }

  /** Whether the store has exactly the known objects under `prefix`. If not, another writer has been there. */
  async isCurrent(prefix: string): Promise<boolean> {
    const { store, names, signal } = this.bucket;
    const listed = (await store.list(prefix, signal)).filter(({ name }) => names.parse(name));
    const known = [...this.#objects.keys()].filter((name) => name.startsWith(prefix));
    return (
      listed.length === known.length && listed.every(({ name, size }) => this.sizeOf(name) === size)
    );
  }

  /** Ascending. */
  segments(): Extent[] {
    return this.all('segment').map(({ offset, size }) => extentOf(offset, size));
  }

  /** Sorted by offset. */
  all<Type extends ObjectType>(type: Type): KnownObject<Type>[] {
    return [...this.#objects.values()]
      .filter((object): object is KnownObject<Type> => object.type === type)
      .sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  /** Undefined if no segment starts at `offset`. */
  segmentEnd(offset: number): number | undefined {
    const size = this.sizeOf(this.bucket.names.segment(offset)) ?? 0;
    return size > fileHeaderBytes ? offsetAt(offset, size) : undefined;
  }

  /** The name of the first object that a log from `from` to `to` lacks, if any. */
  firstMissing(from: number, to: number): string | undefined {
    const { names } = this.bucket;
    if (from > 0 && from < to && !this.has(names.base(from))) return names.base(from);
    for (let offset = from; offset < to;) {
      const end = this.segmentEnd(offset);
      if (end === undefined) return names.segment(offset);
      offset = end;
    }
    return undefined;
  }

  async put(name: string, parts: readonly Buffer[]): Promise<void> {
    await this.bucket.store.put(name, parts, this.bucket.signal);
    this.#add(
      name,
      parts.reduce((sum, { length }) => sum + length, 0),
    );
    this.mark(name, 'proven');
  }

  /** Adds a link without content, unless it exists. Call it only when the store holds that segment. */
  async putLink(link: SegmentLink): Promise<void> {
    const name = this.bucket.names.link(link);
    if (!this.has(name)) await this.put(name, []);
  }

  async delete(name: string): Promise<void> {
    await this.bucket.store.delete(name, this.bucket.signal);
    this.#objects.delete(name);
    this.#trust.delete(name);
  }

  /** `from` is an object of another lineage in the same store. */
  async copy(from: StoredObject, to: string): Promise<void> {
    await this.bucket.store.copy(from.name, to, this.bucket.signal);
    this.#add(to, from.size);
  }

  #add(name: string, size: number): void {
    const object = this.bucket.names.parse(name);
    if (object !== undefined) this.#objects.set(name, { name, size, ...object });
  }
}

/** No segment is empty, so one that was truncated to nothing still has to be read and fail. */
export function extentOf(offset: number, size: number): Extent {
  return { offset, end: Math.max(offset + 1, offsetAt(offset, size)) };
}
