/**
 * The log as readers see it: the evicted part in the archive, followed by the part on this disk. Raft, repair
 * and the scrubber know only the local part.
 *
 * The archive is read at the URL that the log records, whatever this node is configured with.
 */
import { setMaxListeners } from 'node:events';
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { withKind } from '../../../common/logger.js';
import type { ChainPoint } from '../../../proto/chain-point.js';
import type { Chain } from '../../../proto/batch.js';
import { adjoins, batchEnd } from '../../../proto/batch.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { Buckets } from '../../archive/bucket.js';
import { downloadBase } from '../../archive/bucket.js';
import type { ColdCache } from '../../archive/cold-cache.js';
import { ColdReader } from '../../archive/cold-reader.js';
import type { RunSource } from '../../archive/verified-run.js';
import type { ArchiveState } from '../../log/archive-state.js';
import { decodeBase, encodeBase, readBase } from '../../log/base.js';
import { isLoss } from '../../log/corruption.js';
import type { LogPage } from '../../log/recent.js';
import { batchesOf } from '../../log/recent.js';
import { isTooLate } from '../../log/trim.js';
import { entriesEndOf } from '../../log/role.js';
import type { Store } from '../store.js';

/** Readers retry silently, so the node warns when reads of the archive have failed for this long. */
const outageWarningMs = 20_000;

export interface HistoryParts {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly buckets: Buckets;
  readonly coldCache: ColdCache;
  /** Whether anything other than the committed state indicates an archive. */
  readonly expectsArchive: () => boolean;
}

/** What the base at the start of the log says of the trimmed part; see `BasePiece`. */
interface TrimmedPart {
  readonly dataEnd: number;
  readonly dataPoint?: ChainPoint;
  readonly firstPoint?: ChainPoint;
}

export class History {
  /** Reads the whole log, for uploads and bases. */
  readonly source: RunSource;
  readonly #parts: HistoryParts;
  readonly #stopping = new AbortController();
  #cold: ColdReader | undefined;
  /** The last result of `trimmedPart`, unless it has failed. Concurrent callers share it. */
  #trimmed: { readonly offset: number; readonly part: Promise<TrimmedPart> } | undefined;
  /** Set from the first failed read of the archive until the next successful one. */
  #outage: { readonly sinceMs: number; hasWarned: boolean } | undefined;

  constructor(parts: HistoryParts) {
    const { clock, store } = parts;
    this.#parts = parts;
    this.source = { clock, format: store.files.format, read: (...range) => this.read(...range) };
    // Each request in flight adds a listener.
    setMaxListeners(0, this.#stopping.signal);
  }

  /**
   * Everything before this offset is trimmed. A node that has just restarted or installed a base may not have
   * reached the `archive` batch yet. It must not report evicted entries as trimmed: readers would skip them.
   */
  get firstOffset(): number {
    const { log, committed } = this.#parts.store;
    if (committed.firstOffset >= log.firstOffset) return log.firstOffset;
    const mayBeEvicted = committed.archive !== null || this.#parts.expectsArchive();
    return mayBeEvicted ? committed.firstOffset : log.firstOffset;
  }

  /** Throws OFFSET_TRIMMED. */
  checkRetained(offset: number): void {
    const { firstOffset } = this;
    if (offset >= firstOffset) return;
    const reason = `offset ${offset} has been trimmed; the log begins at ${firstOffset}`;
    throw new LogLogError('OFFSET_TRIMMED', reason, { firstOffset });
  }

  /** Like `Log.read`. A failure of the archive is UNAVAILABLE or DATA_CORRUPT. */
  async read(offset: number, limit: number, below: number): Promise<LogPage> {
    const { log } = this.#parts.store;
    if (offset >= log.firstOffset) {
      try {
        return await log.read(offset, limit, below);
      } catch (error) {
        if (!isTooLate(error)) throw error;
      }
    }
    const end = Math.min(below, log.firstOffset);
    return this.#fromArchive(offset, (cold) => cold.read(offset, limit, end));
  }

  /** The timestamp of the committed batch that holds `offset`; Infinity at the end of the log. */
  async timeAt(offset: number): Promise<number> {
    const [batch] = batchesOf(await this.read(offset, 1, this.#parts.store.readableOffset));
    return batch?.header.timeMs ?? Infinity;
  }

  /** Whether the readable log has another history at the point, or ends before it. False if that part is trimmed. */
  async contradicts(point: ChainPoint): Promise<boolean> {
    const { readableOffset } = this.#parts.store;
    if (point.end > readableOffset) return true;
    if (point.end <= this.firstOffset) return false;
    try {
      const [batch] = batchesOf(await this.read(point.end - 1, 1, readableOffset));
      return batch === undefined || !adjoins(batch, point);
    } catch (error) {
      if (isTooLate(error)) return false;
      throw error;
    }
  }

  /** The base file at `firstOffset` or at the start of the local part. */
  async base(offset: number): Promise<Buffer> {
    const { files, genesis } = this.#parts.store;
    if (offset === 0) return Buffer.concat((await encodeBase(genesis)).parts);
    const local = await readBase(files.disk, files.directory, offset);
    if (local !== undefined) return local;
    const { bytes } = await this.#fromArchive(offset, ({ bucket }) => downloadBase(bucket, offset));
    return bytes;
  }

  /** The end of the last entry before `offset`, which is `firstOffset`; 0 if there was none. */
  async dataEndAt(offset: number): Promise<number> {
    return (await this.trimmedPart(offset)).dataEnd;
  }

  /** `offset` is `firstOffset`. */
  async trimmedPart(offset: number): Promise<TrimmedPart> {
    const part = await this.#partInBase(offset);
    // A base from before the machines have left the log counts their records as entries.
    return { ...part, dataEnd: entriesEndOf(this.#parts.store.committed.role, part.dataEnd) };
  }

  async #partInBase(offset: number): Promise<TrimmedPart> {
    if (offset === 0) return { dataEnd: 0 };
    if (this.#trimmed?.offset === offset) return this.#trimmed.part;
    const part = this.base(offset).then((bytes) => {
      const { dataEnd, dataPoint, endChain } = decodeBase(bytes, `the base at offset ${offset}`);
      return { dataEnd, dataPoint, firstPoint: { end: offset, chain: endChain } };
    });
    part.catch(() => (this.#trimmed = undefined));
    this.#trimmed = { offset, part };
    return part;
  }

  /**
   * The chain value of the batch that ends at `end`, if this node has it. An append waits for the result, so the archive is
   * never read.
   */
  async chainAt(end: number): Promise<Chain | undefined> {
    const { log, committed } = this.#parts.store;
    if (committed.dataPoint.end === end) return committed.dataPoint.chain;
    try {
      if (end > log.firstOffset) {
        const [batch] = batchesOf(await log.read(end - 1, 1, end));
        return batch && batchEnd(batch.header) === end ? batch.header.chain : undefined;
      }
    } catch (error) {
      if (!isTooLate(error)) throw error;
    }
    if (this.firstOffset < log.firstOffset) return undefined;
    const { dataPoint, firstPoint } = await this.trimmedPart(this.firstOffset);
    return [dataPoint, firstPoint].find((point) => point?.end === end)?.chain;
  }

  expire(): void {
    this.#parts.coldCache.expire();
  }

  stop(): void {
    this.#stopping.abort();
  }

  async #fromArchive<T>(offset: number, read: (cold: ColdReader) => Promise<T>): Promise<T> {
    this.checkRetained(offset);
    const { store } = this.#parts;
    const { archive } = store.committed;
    try {
      const result = await unlessUnmounted(await this.#coldReader(), read);
      this.#outage = undefined;
      return result;
    } catch (error) {
      this.checkRetained(offset);
      // After a restore, the record that says where the objects are is the last batch to be committed.
      const isConclusive = isLoss(error) && hasSameObjects(archive, store.tip.archive);
      const reason = `cannot read offset ${offset} from the archive: ${asLogLogError(error).message}`;
      const failure = isConclusive
        ? error
        : new LogLogError('UNAVAILABLE', reason, { cause: error });
      if (failure.code === 'UNAVAILABLE') this.#noteFailure(reason);
      throw failure;
    }
  }

  #noteFailure(reason: string): void {
    const { clock, logger } = this.#parts;
    const nowMs = clock.monotonicMs();
    const outage = (this.#outage ??= { sinceMs: nowMs, hasWarned: false });
    if (outage.hasWarned || nowMs - outage.sinceMs < outageWarningMs) return;
    outage.hasWarned = true;
    logger.warn(
      withKind('unreadableArchive', { reason }),
      'cannot read the archive; readers of evicted entries are waiting',
    );
  }

  async #coldReader(): Promise<ColdReader> {
    const { store, coldCache, buckets } = this.#parts;
    const { archive } = store.committed;
    if (archive === null) {
      const reason = 'this node has not yet learned whether older entries are archived or trimmed';
      throw new LogLogError('UNAVAILABLE', `${reason}; retry, or use another node`);
    }
    const bucket = await buckets.open(archive, this.#stopping.signal);
    if (
      this.#cold?.bucket.store !== bucket.store ||
      this.#cold.bucket.names.lineage !== archive.lineage
    ) {
      const { segmentBytesMax } = store.files.format;
      this.#cold = new ColdReader(bucket, coldCache, segmentBytesMax, () => store.log.origin);
    }
    return this.#cold;
  }
}

function hasSameObjects(one: ArchiveState | null, other: ArchiveState | null): boolean {
  return one?.url === other?.url && one?.lineage === other?.lineage && one?.start === other?.start;
}

/** Objects that are missing together with their directory are an outage, not a loss. */
async function unlessUnmounted<T>(
  cold: ColdReader,
  read: (cold: ColdReader) => Promise<T>,
): Promise<T> {
  try {
    return await read(cold);
  } catch (error) {
    const { store, names, signal } = cold.bucket;
    if (isLoss(error)) await store.directories?.check(names.prefix, signal);
    throw error;
  }
}
