/** The invariants of the archive, checked at each request to the store and each status of a node. */
import type { NodeStatus } from '../../../proto/node-status.js';
import type { ArchiveObject } from '../../../server/archive/object-names.js';
import { ObjectNames } from '../../../server/archive/object-names.js';
import { fileHeaderBytes } from '../../../server/log/segment.js';
import { trimIn } from '../../../server/log/trim.js';
import type { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import type { BucketSnapshot } from './bucket-restore.js';
import { checkRestore } from './bucket-restore.js';
import { batchesIn } from './workload/made-entries.js';
import type { World } from './world.js';

/** The batches of a segment or tail. */
interface Uploaded {
  readonly name: string;
  readonly offset: number;
  readonly end: number;
  readonly bytes: Buffer;
}

export class BucketMonitor {
  readonly #world: World;
  readonly #store: MemoryObjectStore;
  /** Everything that was ever uploaded. */
  readonly #contents = new Map<string, Buffer>();
  readonly #uploads: Uploaded[] = [];
  readonly #bases = new Set([0]);
  #segmentsEnd = 0;
  #archivedTrim = 0;
  /** The highest that any node has reported. */
  #commitOffset = 0;
  #archivedOffset = 0;
  /** The store before a randomly chosen write. */
  #sample: BucketSnapshot | undefined;

  constructor(world: World, store: MemoryObjectStore) {
    this.#world = world;
    this.#store = store;
    const dice = world.dice.stream('bucket sample');
    let writes = 0;
    world.monitor.onStatus = (status) => this.#checkStatus(status);
    store.onRequest = (operation, name, bytes) => {
      if (operation === 'get' || operation === 'list') return;
      if (this.#archivedOffset > 0 && dice.below((writes += 1)) === 0)
        this.#sample = this.#snapshot();
      const object = objectOf(name);
      if (bytes === undefined) this.#checkDelete(name, object);
      else this.#checkPut(name, object, bytes);
    };
  }

  get isDrained(): boolean {
    return this.#archivedOffset >= this.#commitOffset;
  }

  /** Compares the uploads, and restores from the store alone, with the final log. */
  async checkAgainst(log: Buffer): Promise<void> {
    for (const { name, offset, end, bytes } of this.#uploads) {
      if (!log.subarray(offset, end).equals(bytes)) this.#report(`${name} differs from the log`);
    }
    for (const snapshot of [this.#sample, this.#snapshot()]) {
      const problem = snapshot && (await checkRestore(snapshot, log));
      if (problem !== undefined) this.#report(problem);
    }
  }

  #snapshot(): BucketSnapshot {
    const { url, objects } = this.#store;
    return {
      url,
      objects: new Map(objects),
      trimOffset: this.#archivedTrim,
      archivedOffset: this.#archivedOffset,
    };
  }

  #checkStatus({ nodeId, firstOffset, commitOffset, archive }: NodeStatus): void {
    const { localOffset = 0, archivedOffset = 0 } = archive ?? {};
    this.#commitOffset = Math.max(this.#commitOffset, commitOffset);
    this.#archivedOffset = Math.max(this.#archivedOffset, archivedOffset);
    if (localOffset > this.#segmentsEnd || !this.#bases.has(localOffset)) {
      this.#report(`${nodeId} has removed the log before ${localOffset}, which is not archived`);
    }
    if (firstOffset > this.#world.archive.end) {
      this.#report(`${nodeId} starts at ${firstOffset}, but no client has trimmed that far`);
    }
  }

  #checkPut(name: string, object: ArchiveObject, content: Buffer): void {
    const previous = this.#contents.get(name);
    if (previous?.equals(content) === false) this.#report(`${name} is replaced with other bytes`);
    if (previous !== undefined) return;
    this.#contents.set(name, content);
    if (object.type === 'base') this.#bases.add(object.offset);
    if (object.type !== 'segment' && object.type !== 'tail') return;
    const { type, offset } = object;
    const bytes = content.subarray(type === 'segment' ? fileHeaderBytes : 0);
    const end = offset + bytes.length;
    this.#uploads.push({ name, offset, end, bytes });
    // Where a segment ends depends on the batch after it.
    const neededOffset = type === 'segment' ? end + 1 : end;
    if (neededOffset > this.#commitOffset) this.#report(`${name} is uploaded before its commit`);
    if (type === 'segment' && offset === this.#segmentsEnd) this.#segmentsEnd = end;
    for (const { header, body } of batchesIn(bytes)) {
      if (header.kind !== 'trim') continue;
      this.#archivedTrim = Math.max(this.#archivedTrim, trimIn(body).offset);
    }
  }

  #checkDelete(name: string, object: ArchiveObject): void {
    if (object.type === 'trim' || ('offset' in object && object.offset < this.#archivedTrim))
      return;
    const others = this.#uploads.filter(
      (other) => other.name !== name && this.#store.objects.has(other.name),
    );
    const isContained =
      object.type === 'tail' &&
      others.some(({ offset, end }) => offset <= object.offset && end >= object.end);
    if (!isContained) this.#report(`${name} is deleted while a restore needs it`);
  }

  #report(problem: string): void {
    this.#world.monitor.report(`archive: ${problem}`);
  }
}

function objectOf(name: string): ArchiveObject {
  const object = ObjectNames.of(name)?.parse(name);
  if (object === undefined) throw new Error(`unknown object name ${name}`);
  return object;
}
