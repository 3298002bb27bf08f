/** The objects that a leader knows to exist: one listing, and its own writes since. */
import { fileHeaderBytes, offsetAt } from '../log/segment.js';
import type { Bucket } from './bucket.js';
import type { ArchiveObject } from './object-names.js';
import type { StoredObject } from './object-store.js';

type ObjectType = ArchiveObject['type'];

export type KnownObject<Type extends ObjectType> = StoredObject &
  ArchiveObject & { readonly type: Type };

export class Inventory {
  readonly bucket: Bucket;
  readonly #objects = new Map<string, StoredObject & ArchiveObject>();

  static async list(bucket: Bucket): Promise<Inventory> {
    const inventory = new Inventory(bucket);
    const { store, names, signal } = bucket;
    for (const { name, size } of await store.list(names.prefix, signal)) inventory.#add(name, size);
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
  }

  async delete(name: string): Promise<void> {
    await this.bucket.store.delete(name, this.bucket.signal);
    this.#objects.delete(name);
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
