/** An archive that is written directly in the documented format, without a cluster. */
import type { Batch, BatchKind } from '../../../proto/batch.js';
import { buildBatch, genesisChain } from '../../../proto/batch.js';
import { encodeEntries } from '../../../proto/entries.js';
import { ObjectNames } from '../../../server/archive/object-names.js';
import { ownProposal } from '../../../server/replica/proposal.js';
import { archiveBody } from '../../../server/log/archive-state.js';
import { encodeManifest } from '../../../server/log/backup-manifest.js';
import { encodeBase } from '../../../server/log/base.js';
import { LogState } from '../../../server/log/log-state.js';
import { encodeSegmentHeader, fitsSegment } from '../../../server/log/segment.js';
import { SegmentIndex } from '../../../server/log/segment-index.js';
import { trimBody } from '../../../server/log/trim.js';
import { MemoryObjectStore } from '../../../testing/memory-object-store.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const format = { clusterId: 'ab'.repeat(32), segmentBytesMax: 4096 };

export class BuiltArchive {
  readonly clock = new VirtualClock();
  readonly store = new MemoryObjectStore(this.clock, seededRandom(1));
  readonly names: ObjectNames;
  /** Batch n has the time 1000 (n + 1). */
  readonly batches: Batch[] = [];
  readonly #state = LogState.empty(genesisChain(format.clusterId));
  /** The state at the start of each segment. */
  readonly #starts = [this.#state.clone()];

  /** Segments 0 to 6, bases at segments 0, 2 and 4, and three tails. */
  static async create(lineage = 7): Promise<BuiltArchive> {
    const archive = new BuiltArchive(lineage);
    for (let count = 0; count < 24; count++) archive.append();
    for (const segment of [0, 2, 4]) await archive.#putBase(segment);
    return archive;
  }

  private constructor(lineage: number) {
    const { objects, url } = this.store;
    this.names = new ObjectNames({ ...format, lineage });
    objects.set(this.names.manifest, encodeManifest({ ...format, clusterName: 'orders' }));
    this.#add('archive', archiveBody({ url, lineage, start: 0, evict: null }));
  }

  get end(): number {
    return this.#state.endOffset;
  }

  get tails(): string[] {
    return [...this.store.objects.keys()].filter((name) => name.includes('/tail/')).sort();
  }

  offsetOf(segment: number): number {
    return this.#starts[segment]?.endOffset ?? NaN;
  }

  bytes(offset: number, end: number): Buffer {
    const parts = this.batches.flatMap(({ headerBytes, body }) => [headerBytes, body]);
    return Buffer.concat(parts).subarray(offset, end);
  }

  append(bytes = 1000): void {
    this.#add('data', encodeEntries([Buffer.alloc(bytes, this.batches.length)]));
  }

  async trim(segment: number): Promise<void> {
    const digest = await this.#putBase(segment);
    this.#add('trim', trimBody({ offset: this.offsetOf(segment), digest }));
  }

  putTail(offset: number, end: number): void {
    this.store.objects.set(this.names.tail(offset, end), this.bytes(offset, end));
  }

  async #putBase(segment: number): Promise<string> {
    const { offset, parts, digest } = await encodeBase(this.#starts[segment] as LogState);
    this.store.objects.set(this.names.base(offset), Buffer.concat(parts));
    return digest;
  }

  #add(kind: BatchKind, body: Buffer): void {
    const place = { offset: this.end, term: 1, timeMs: 1000 * (this.batches.length + 1) };
    const batch = buildBatch({ ...ownProposal(kind, body), ...place }, body, this.#state.endChain);
    const start = this.#starts.at(-1) as LogState;
    if (!fitsSegment(batch.header, start.endOffset, format.segmentBytesMax)) this.#seal(start);
    this.batches.push(batch);
    this.#state.apply(batch.header, body);
    this.putTail(place.offset, this.end);
  }

  #seal({ place: { offset, chain, term } }: LogState): void {
    const { objects } = this.store;
    const header = encodeSegmentHeader({ ...format, baseOffset: offset, chain, term });
    objects.set(this.names.index(offset), new SegmentIndex(offset).encode(this.end));
    objects.set(this.names.segment(offset), Buffer.concat([header, this.bytes(offset, this.end)]));
    for (const name of this.tails) objects.delete(name);
    this.#starts.push(this.#state.clone());
  }
}
