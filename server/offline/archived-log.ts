/** One lineage in an archive, as restore and verify see it. Its cluster may still be writing to it. */
import { genesisChain } from '../../proto/batch.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { LogLogError } from '../../proto/errors.js';
import { ObjectNames } from '../archive/object-names.js';
import type { ByteRange, ObjectStore, StoredObject } from '../archive/object-store.js';
import type { BackupManifest } from '../log/backup-manifest.js';
import { decodeManifest } from '../log/backup-manifest.js';
import { decodeBase } from '../log/base.js';
import { LogState } from '../log/log-state.js';
import { offsetAt } from '../log/segment.js';
import type { ArchiveSource } from './archive-source.js';
import { getObject, listObjects } from './archive-source.js';

/** Bytes can be corrupted in transit, so an object counts as corrupt only after this many downloads. */
const downloadsMax = 3;

export interface OffsetRange {
  readonly offset: number;
  readonly end: number;
}

/** An object that holds batches. */
export interface Piece extends OffsetRange {
  readonly type: 'segment' | 'tail';
  readonly name: string;
}

export interface ArchivedBase {
  readonly bytes: Buffer;
  readonly state: LogState;
}

/** An object that is missing or corrupt. */
export class BadObject extends LogLogError {
  static {
    identifyAcrossCopies(this, 'BadObject');
  }

  readonly object: string;
  readonly reason: string;

  constructor({ url }: ObjectStore, object: string, reason: string) {
    super('DATA_CORRUPT', `${url}/${object}: ${reason}`);
    this.object = object;
    this.reason = reason;
  }
}

export const missingReason = 'the object is missing';

export class ArchivedLog {
  readonly names: ObjectNames;
  readonly url: string;
  /** Ascending by offset. */
  pieces: readonly Piece[] = [];
  /** The offsets at which a restored log can begin, ascending. */
  bases: readonly number[] = [];
  /** The greatest offset in any listing so far. */
  end = 0;
  /** The manifest is uploaded when the lineage becomes restorable. */
  hasManifest = false;
  readonly #source: ArchiveSource;

  /** All lineages in the store, also those without a manifest. */
  static async list(source: ArchiveSource): Promise<ArchivedLog[]> {
    const objects = await listObjects(source, '');
    const logs = new Map<string, ArchivedLog>();
    for (const { name } of objects) {
      const names = ObjectNames.of(name);
      if (names === undefined || logs.has(names.prefix)) continue;
      logs.set(names.prefix, new ArchivedLog(source, names, objects));
    }
    return [...logs.values()];
  }

  constructor(source: ArchiveSource, names: ObjectNames, objects: readonly StoredObject[]) {
    this.#source = source;
    this.names = names;
    this.url = source.store.url;
    this.#adopt(objects);
  }

  /** A single listing can miss both a new segment and the tails that it replaces. */
  async refresh(): Promise<void> {
    this.#adopt(await listObjects(this.#source, this.names.prefix));
  }

  /** The parts of the range that no segment holds. */
  segmentGaps({ offset, end }: OffsetRange): OffsetRange[] {
    const segments = this.pieces.filter((piece) => piece.type === 'segment' && piece.offset < end);
    const gaps: OffsetRange[] = [];
    let covered = offset;
    for (const segment of [...segments, { offset: end, end }]) {
      if (segment.offset > covered) gaps.push({ offset: covered, end: segment.offset });
      covered = Math.max(covered, segment.end);
    }
    return gaps;
  }

  manifest(): Promise<BackupManifest> {
    return this.read(this.names.manifest, undefined, (bytes) => {
      const manifest = decodeManifest(bytes, 'invalid content');
      if (manifest.clusterId === this.names.clusterId) return manifest;
      throw new LogLogError('DATA_CORRUPT', `it belongs to cluster ${manifest.clusterId}`);
    });
  }

  async base(offset: number): Promise<ArchivedBase> {
    if (offset === 0) {
      return { bytes: Buffer.alloc(0), state: LogState.empty(genesisChain(this.names.clusterId)) };
    }
    return this.read(this.names.base(offset), undefined, (bytes) => {
      const state = decodeBase(bytes, 'invalid content');
      if (state.endOffset === offset) return { bytes, state };
      throw new LogLogError('DATA_CORRUPT', `it is the base of offset ${state.endOffset}`);
    });
  }

  /** Throws BadObject if the object is missing, or if `decode` keeps throwing DATA_CORRUPT. */
  async read<T>(
    name: string,
    range: ByteRange | undefined,
    decode: (bytes: Buffer) => T,
  ): Promise<T> {
    const { store } = this.#source;
    for (let download = 1; ; download++) {
      const bytes = await getObject(this.#source, name, range);
      if (bytes === undefined) throw new BadObject(store, name, missingReason);
      try {
        return decode(bytes);
      } catch (error) {
        if (!(error instanceof LogLogError) || error.code !== 'DATA_CORRUPT') throw error;
        if (download === downloadsMax) throw new BadObject(store, name, error.message);
      }
    }
  }

  #adopt(objects: readonly StoredObject[]): void {
    const pieces: Piece[] = [];
    const bases = new Set<number>();
    for (const { name, size } of objects) {
      const object = this.names.parse(name);
      if (object?.type === 'manifest') this.hasManifest = true;
      else if (object?.type === 'base') bases.add(object.offset);
      else if (object?.type === 'tail') pieces.push({ ...object, name });
      else if (object?.type === 'segment') {
        const { offset } = object;
        // No segment is empty, so one that was truncated to nothing still has to be read and fail.
        pieces.push({
          type: 'segment',
          name,
          offset,
          end: Math.max(offset + 1, offsetAt(offset, size)),
        });
      }
    }
    this.pieces = pieces.sort((left, right) => left.offset - right.offset);
    // The state at offset 0 follows from the cluster id.
    if (pieces[0]?.offset === 0) bases.add(0);
    this.bases = [...bases].sort((left, right) => left - right);
    this.end = pieces.reduce(
      (max, { end }) => Math.max(max, end),
      Math.max(this.end, this.bases.at(-1) ?? 0),
    );
  }
}
