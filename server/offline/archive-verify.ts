/** Downloads and checks every object that a restore or a reader can need. It writes nothing. */
import { LogLogError } from '../../proto/errors.js';
import type { BackupManifest } from '../log/backup-manifest.js';
import type { LogState } from '../log/log-state.js';
import { coverageOf, describeMissing, fullCoverage } from '../log/machine-coverage.js';
import type { Place } from '../log/scan.js';
import { decodeSegmentHeader, fileHeaderBytes, foreignness, misplacement } from '../log/segment.js';
import { SegmentIndex } from '../log/segment-index.js';
import type { ArchiveSource } from './archive-source.js';
import type { Download } from './archived-batches.js';
import { ArchiveGap, downloadAfter, downloadFrom } from './archived-batches.js';
import { findLineages } from './archived-lineages.js';
import type { ArchivedLog, OffsetRange, Piece } from './archived-log.js';
import { BadObject, missingReason } from './archived-log.js';
import type { Examined, OnProgress, Problem, VerifyReport } from './verify-directory.js';

/** One report for each restorable lineage, or for the one given. The cluster may be running. */
export async function verifyArchive(
  source: ArchiveSource,
  lineage?: number,
  onProgress?: OnProgress,
): Promise<VerifyReport[]> {
  return (await examineArchive(source, lineage, onProgress)).map(({ report }) => report);
}

/** As `verifyArchive`, with the catalogue of each lineage. */
export async function examineArchive(
  source: ArchiveSource,
  lineage?: number,
  onProgress: OnProgress = () => undefined,
): Promise<Examined[]> {
  const found = await findLineages(source, lineage);
  const logs = found.filter(({ hasManifest }) => hasManifest);
  const notes = found
    .filter(({ hasManifest }) => !hasManifest)
    .map(({ names }) => `lineage ${names.lineage} has no manifest and cannot be restored`);
  const totalBytes = logs.reduce(
    (sum, { end, pieces }) => sum + end - (pieces[0]?.offset ?? end),
    0,
  );
  let doneBytes = 0;
  const onBytes = (count: number): void =>
    onProgress(Math.min((doneBytes += count), totalBytes), totalBytes);
  const examined: Examined[] = [];
  for (const log of logs) {
    const verification = new ArchiveVerification(log, onBytes);
    const report = await verification.run(notes);
    const { state } = verification;
    examined.push({
      report,
      catalogue: state?.catalogue ?? [],
      state: report.ok ? state : undefined,
    });
  }
  return examined;
}

class ArchiveVerification {
  readonly #log: ArchivedLog;
  readonly #onBytes: (count: number) => void;
  readonly #counts = { segments: 0, bytes: 0, batches: 0, entries: 0 };
  /** The hash chain at the offset of each intact base. */
  readonly #baseChains = new Map<number, string>();
  readonly #notes: string[] = [];
  #problems: Problem[] = [];
  #manifest: BackupManifest | undefined;
  /** The newest base, advanced over the batches that follow it. It tells where the log begins. */
  #state: LogState | undefined;
  /** After the last intact batch. */
  #place: Place = { offset: 0, chain: '', term: 0, timeMs: 0 };

  constructor(log: ArchivedLog, onBytes: (count: number) => void) {
    this.#log = log;
    this.#onBytes = onBytes;
  }

  /** After `run`: the last one that could be read. */
  get state(): LogState | undefined {
    return this.#state;
  }

  async run(notes: readonly string[]): Promise<VerifyReport> {
    const log = this.#log;
    await log.refresh();
    const { bases, end } = log;
    const segments = log.pieces.filter(({ type }) => type === 'segment');
    const segmentsEnd = Math.max(segments.at(-1)?.end ?? 0, bases.at(-1) ?? 0);
    this.#manifest = await this.#attempt(0, log.manifest());
    const manifestProblems = this.#problems.splice(0);
    for (const offset of bases) await this.#checkBase(offset);
    for (const segment of segments) await this.#checkSegment(segment);
    await this.#checkTails(segmentsEnd, end);
    const firstOffset = this.#firstOffset(bases, end);
    // Trimmed objects are no longer needed, and the cluster may be deleting them.
    this.#problems = this.#problems.filter(({ offset }) => offset >= firstOffset);
    // The base of a recent trim may be newer than the listing.
    if (!bases.includes(firstOffset)) await this.#attempt(firstOffset, log.base(firstOffset));
    for (const gap of log.segmentGaps({ offset: firstOffset, end: segmentsEnd }))
      this.#reportGap(gap);
    if (end === 0) this.#report(log.names.prefix, 0, 'every segment and tail is missing');
    const state = this.#problems.length === 0 ? this.#state : undefined;
    const coverage = state === undefined ? fullCoverage : coverageOf(state, firstOffset);
    for (const reason of describeMissing(coverage))
      this.#report(log.names.prefix, firstOffset, reason);
    const problems = [...manifestProblems, ...this.#problems].sort((a, b) => a.offset - b.offset);
    const { offset: endOffset, chain, term: lastTerm, timeMs } = this.#place;
    return {
      ok: problems.length === 0,
      clusterId: log.names.clusterId,
      nodeId: null,
      clusterName: this.#manifest?.clusterName ?? null,
      lineage: log.names.lineage,
      ...this.#counts,
      endOffset,
      chain,
      lastTerm,
      committedOffset: endOffset,
      ...coverage,
      problems,
      notes: [
        ...notes,
        ...this.#notes,
        `the log begins at offset ${firstOffset}`,
        ...(timeMs > 0
          ? [`the last intact batch was written at ${new Date(timeMs).toISOString()}`]
          : []),
      ],
    };
  }

  #firstOffset(bases: readonly number[], end: number): number {
    const state = this.#state;
    if (state !== undefined && state.endOffset >= end && state.archive !== null)
      return state.firstOffset;
    return Math.max(state?.firstOffset ?? 0, bases[0] ?? this.#log.pieces[0]?.offset ?? 0);
  }

  async #checkBase(offset: number): Promise<void> {
    const base = await this.#attempt(offset, this.#log.base(offset));
    if (base === undefined) return;
    this.#state = base.state;
    this.#baseChains.set(offset, base.state.endChain);
  }

  async #checkSegment(segment: Piece): Promise<void> {
    const log = this.#log;
    const { name, offset, end } = segment;
    this.#counts.segments += 1;
    const index = log.read(log.names.index(offset), undefined, (bytes) => {
      if (SegmentIndex.decode(bytes, offset, end) !== undefined) return;
      throw new LogLogError('DATA_CORRUPT', 'the index is corrupt, or its segment is truncated');
    });
    const noteIfMissing = (error: unknown): void => {
      if (!(error instanceof BadObject) || error.reason !== missingReason) throw error;
      this.#notes.push(`${error.object} is missing; readers rebuild it from the segment`);
    };
    await this.#attempt(offset, index.catch(noteIfMissing));
    const range = { position: 0, length: fileHeaderBytes };
    const start = await this.#attempt(
      offset,
      log.read(name, range, (bytes) => this.#startOf(segment, bytes)),
    );
    if (start !== undefined)
      await this.#scan(start, end, (place) => downloadFrom(log, segment, place));
  }

  /** The place that a segment's header describes. Throws DATA_CORRUPT. */
  #startOf({ name, offset }: Piece, bytes: Buffer): Place {
    const decoded = decodeSegmentHeader(bytes, name);
    if (!decoded.ok) throw new LogLogError('DATA_CORRUPT', decoded.reason);
    const { header } = decoded;
    const { chain, term } = header;
    const previous = offset > 0 && this.#place.offset === offset ? this.#place.chain : chain;
    const continues = chain === previous && chain === (this.#baseChains.get(offset) ?? chain);
    const reason =
      foreignness(header, this.#manifest ?? header) ??
      misplacement(header, offset) ??
      (continues ? undefined : 'the segment does not continue the hash chain');
    if (reason !== undefined) throw new LogLogError('DATA_CORRUPT', reason);
    return { offset, chain, term, timeMs: 0 };
  }

  /** Without a known place at `offset`, the last segment or base has already been reported. */
  async #checkTails(offset: number, end: number): Promise<void> {
    const start = [this.#state?.place, this.#place].find((place) => place?.offset === offset);
    if (start === undefined) return;
    this.#place = start;
    await this.#scan(start, end, (place) => downloadAfter(this.#log, place));
  }

  async #scan(
    start: Place,
    end: number,
    download: (place: Place) => Promise<Download>,
  ): Promise<void> {
    for (let place = start; place.offset < end;) {
      const next = await this.#attempt(place.offset, download(place));
      if (next === undefined) return;
      for (const { header, body } of next.batches) {
        if (header.offset === this.#state?.endOffset) this.#state.apply(header, body);
        if (header.kind === 'data') this.#counts.entries += header.entryCount;
      }
      this.#counts.batches += next.batches.length;
      this.#counts.bytes += next.bytes.length;
      this.#onBytes(next.bytes.length);
      this.#place = place = next.place;
    }
  }

  /** Records damage as a problem, and returns undefined for it. */
  async #attempt<T>(offset: number, result: Promise<T>): Promise<T | undefined> {
    try {
      return await result;
    } catch (error) {
      if (error instanceof BadObject) this.#report(error.object, offset, error.reason);
      else if (error instanceof ArchiveGap) this.#reportGap(error.range);
      else throw error;
      return undefined;
    }
  }

  #reportGap({ offset, end }: OffsetRange): void {
    this.#report(this.#log.names.prefix, offset, `the objects up to offset ${end} are missing`);
  }

  #report(file: string, offset: number, reason: string): void {
    this.#problems.push({ file, offset, reason });
  }
}
