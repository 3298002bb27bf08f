/**
 * Checks the data directory of a stopped node, or a backup: identity, term and vote, every segment,
 * every checksum, the hash chain from its beginning, and whether every state machine can be rebuilt. It writes nothing.
 */
import { join } from 'node:path';
import type { BatchHeader, Chain } from '../../proto/batch.js';
import { batchEnd, genesisChain } from '../../proto/batch.js';
import type { ErrorCode } from '../../proto/errors.js';
import { LogLogError } from '../../proto/errors.js';
import { loadManifest } from '../log/backup-manifest.js';
import { loadBase, pendingInstall } from '../log/base.js';
import { hasSegments } from '../log/log-directory.js';
import type { Coverage } from '../log/machine-coverage.js';
import {
  coverageOf,
  describeMissing,
  fullCoverage,
  isCatchingUp,
  nodeCoverageOf,
} from '../log/machine-coverage.js';
import { keepsPrevious, previousIn } from '../log/previous-log.js';
import { LogState } from '../log/log-state.js';
import type { Catalogue } from '../log/catalogue.js';
import { withRecords } from '../log/catalogue.js';
import { loadCheckpoint } from '../log/checkpoint.js';
import { durableEndName } from '../log/durable-end.js';
import type { Disk } from '../disk/disk.js';
import {
  endsAfterHeader,
  foreignness,
  misplacement,
  parseName,
  positionOf,
  Preallocation,
  segmentName,
  segmentsIn,
} from '../log/segment.js';
import { HardState } from '../identity/hard-state.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity } from '../identity/identity.js';
import type { Place, Scanned } from '../log/scan.js';
import { scanBatches } from '../log/scan.js';
import type { SegmentFormat, SegmentHeader } from '../log/segment.js';
import {
  listSegments,
  openWindow,
  readSegmentHeader,
  SegmentWindow,
} from '../log/segment-files.js';
import { isBlank, isTorn, isUnfinished } from '../log/corruption.js';
import type { Truncation } from '../log/truncation.js';
import { durableEndOf, lastSegmentOf, TruncationRecord } from '../log/truncation.js';
import { currentBackup } from './backup-replacement.js';

/** A segment with one of these is reported; any other error ends the verification. */
const problemCodes: ReadonlySet<ErrorCode> = new Set(['DATA_CORRUPT', 'FORMAT_UNKNOWN']);

export interface Problem {
  /** Relative to the data directory. */
  readonly file: string;
  /** In the log; 0 for a file that is not a segment. */
  readonly offset: number;
  readonly reason: string;
}

/** The result of `verifyDirectory`. Each state machine in `missingMachines` is also reported in `problems`. */
export interface VerifyReport extends Coverage {
  /** Whether `problems` is empty. */
  readonly ok: boolean;
  /** The cluster's ID. Null if the identity file cannot be read. */
  readonly clusterId: string | null;
  /** The node's ID. Null for a backup, and if the identity file cannot be read. */
  readonly nodeId: string | null;
  /** The cluster's name. Null if the identity file cannot be read. */
  readonly clusterName: string | null;
  /** The identity of the log's history, which a restore or recovery replaces. Null if it cannot be read. */
  readonly lineage: number | null;
  /** The number of segment files. */
  readonly segments: number;
  /** The total size of the intact batches. */
  readonly bytes: number;
  /** The number of intact batches. */
  readonly batches: number;
  /** The number of entries in the intact data batches. */
  readonly entries: number;
  /** The end of the last intact batch. */
  readonly endOffset: number;
  /** The value of the hash chain at `endOffset`; empty without an identity. */
  readonly chain: Chain;
  /** The term of the last intact batch; 0 if there is none. */
  readonly lastTerm: number;
  /** A lower bound for the commit offset, which the node saves only periodically. */
  readonly committedOffset: number;
  /** The damage that was found. */
  readonly problems: readonly Problem[];
  /** Conditions that the next start repairs automatically, and files that do not belong to the log. */
  readonly notes: readonly string[];
}

export interface Examined {
  readonly report: VerifyReport;
  /** May be outdated if the report has problems. */
  readonly catalogue: Catalogue;
  /** The state at the end of an intact log. */
  readonly state: LogState | undefined;
}

export type OnProgress = (doneBytes: number, totalBytes: number) => void;

/**
 * Calls `onProgress` with bytes of files after every segment. Throws DIRECTORY_IN_USE if a node runs
 * there, whose newest bytes may be half written; CANCELLED if the signal is aborted; and DiskError if
 * the disk cannot be read at all.
 */
export async function verifyDirectory(
  disk: Disk,
  directory: string,
  onProgress?: OnProgress,
  signal?: AbortSignal,
): Promise<VerifyReport> {
  return (await examineDirectory(disk, directory, onProgress, signal)).report;
}

/** As `verifyDirectory`, with the catalogue. */
export async function examineDirectory(
  disk: Disk,
  directory: string,
  onProgress: OnProgress = () => {},
  signal?: AbortSignal,
): Promise<Examined> {
  const lock = await disk.lock(directory);
  try {
    const current = await currentBackup(disk, directory);
    const examine = async (log: string): Promise<Examined & { readonly isCatchingUp: boolean }> => {
      const verification = new Verification(disk, current, log, onProgress, signal);
      const report = await verification.run();
      const { catalogue, state } = verification;
      return { report, catalogue, state, isCatchingUp: verification.isCatchingUp };
    };
    if (!(await hasSegments(disk, previousIn(current)))) return await examine(current);
    const newer = (await hasSegments(disk, current)) ? await examine(current) : undefined;
    if (newer?.isCatchingUp === false) return newer;
    const { report, catalogue, state } = await examine(previousIn(current));
    return { report: { ...report, notes: [previousNote, ...report.notes] }, catalogue, state };
  } finally {
    await lock.release();
  }
}

const previousNote =
  'the node was copying the log from a peer, and does not have every state machine yet; this report describes its ' +
  "earlier log in previous/, which 'loglog recover' uses";

interface CheckedLog {
  readonly start: number;
  readonly segments: number;
  readonly committedOffset: number;
}

class Verification {
  catalogue: Catalogue = [];
  /** Set by `run` if the log is intact. */
  state: LogState | undefined;
  /** Whether the log is intact, but lacks snapshots that the node had yet to copy. */
  isCatchingUp = false;
  readonly #disk: Disk;
  readonly #nodeDirectory: string;
  /** The directory of the log: that of the node, or of its previous log. */
  readonly #directory: string;
  readonly #segmentDirectory: string;
  readonly #onProgress: OnProgress;
  readonly #signal: AbortSignal | undefined;
  readonly #problems: Problem[] = [];
  readonly #notes: string[] = [];
  /** The base, advanced over the batches that follow it without a gap. */
  #state: LogState | undefined;
  #bytes = 0;
  #batches = 0;
  #entries = 0;
  #endOffset = 0;
  #chain = '';
  #lastTerm = 0;
  #doneBytes = 0;
  #totalBytes = 0;
  /** Set if the log was left in appending mode. */
  #durableEnd: number | undefined;

  constructor(
    disk: Disk,
    nodeDirectory: string,
    directory: string,
    onProgress: OnProgress,
    signal: AbortSignal | undefined,
  ) {
    this.#disk = disk;
    this.#nodeDirectory = nodeDirectory;
    this.#directory = directory;
    this.#segmentDirectory = segmentsIn(directory);
    this.#onProgress = onProgress;
    this.#signal = signal;
  }

  async run(): Promise<VerifyReport> {
    const backup = await this.#checked('backup', loadManifest(this.#disk, this.#nodeDirectory));
    const identity = backup === undefined ? await this.#checkedNode() : undefined;
    const cluster = backup ?? identity;
    const { start, segments, committedOffset } = await this.#checkLog(cluster);
    if (backup !== undefined && this.#endOffset === 0 && this.#problems.length === 0)
      this.#addProblem('log', 0, 'the backup is empty; back up the log again');
    const coverage = this.#checkMachines(start, backup !== undefined);
    return {
      ok: this.#problems.length === 0,
      clusterId: cluster?.clusterId ?? null,
      nodeId: identity?.nodeId ?? null,
      clusterName: cluster?.clusterName ?? null,
      lineage: identity?.lineage ?? null,
      segments,
      bytes: this.#bytes,
      batches: this.#batches,
      entries: this.#entries,
      endOffset: this.#endOffset,
      chain: this.#chain,
      lastTerm: this.#lastTerm,
      committedOffset,
      ...coverage,
      problems: this.#problems,
      notes: this.#notes,
    };
  }

  async #checkLog(cluster: SegmentFormat | undefined): Promise<CheckedLog> {
    const disk = this.#disk;
    const directory = this.#directory;
    const incoming = await this.#checked('base-install', pendingInstall(disk, directory));
    const isReplaced =
      incoming !== undefined &&
      (!(await keepsPrevious(disk, directory)) || (await hasSegments(disk, previousIn(directory))));
    if (isReplaced) {
      this.#notes.push("the next start replaces the log with a peer's base");
      this.#beginAt(incoming);
      return { start: incoming.endOffset, segments: 0, committedOffset: incoming.endOffset };
    }
    const truncation = await this.#checked('truncation', TruncationRecord.peek(disk, directory));
    const base = await this.#checked('base', loadBase(disk, directory));
    const start = base?.endOffset ?? 0;
    this.catalogue = base?.catalogue ?? [];
    const bases = await this.#bases(truncation ?? null, start);
    const committedOffset = Math.max((await loadCheckpoint(disk, directory))?.offset ?? 0, start);
    if (cluster !== undefined) {
      if (truncation === null) {
        const reading = durableEndOf(disk, directory, cluster.clusterId);
        this.#durableEnd = await this.#checked(durableEndName, reading);
      }
      const origin = base ?? LogState.empty(genesisChain(cluster.clusterId));
      this.#beginAt(origin);
      await this.#segments(cluster, origin.place, bases, truncation ?? null);
      const lastSegment =
        truncation === undefined ? undefined : await lastSegmentOf(disk, directory);
      this.#checkEnd(committedOffset, lastSegment);
    }
    return { start, segments: bases.length, committedOffset };
  }

  #beginAt(base: LogState): void {
    this.#state = base;
    this.catalogue = base.catalogue;
    this.#chain = base.endChain;
    this.#endOffset = base.endOffset;
    this.#lastTerm = base.lastTerm;
  }

  /** What a node has and a backup has not. */
  async #checkedNode(): Promise<Identity | undefined> {
    await this.#checked('hard-state', HardState.peek(this.#disk, this.#nodeDirectory));
    return this.#checked('identity', this.#identity());
  }

  /** The value, or undefined and a problem. */
  async #checked<T>(file: string, value: Promise<T>): Promise<T | undefined> {
    try {
      return await value;
    } catch (error) {
      this.#addProblem(file, 0, error instanceof Error ? error.message : String(error));
      return undefined;
    }
  }

  async #identity(): Promise<Identity> {
    const identity = await loadIdentity(this.#disk, this.#nodeDirectory);
    if (identity !== undefined) return identity;
    throw new LogLogError(
      'DATA_CORRUPT',
      'missing; check that this is the data directory of a node',
    );
  }

  /** The base offsets of the segments that the next start keeps. */
  async #bases(truncation: Truncation | null, firstOffset: number): Promise<number[]> {
    for (const name of await this.#disk.list(this.#segmentDirectory)) {
      if (parseName(name) === undefined) this.#notes.push(`log/${name} does not belong to the log`);
    }
    const all = await listSegments(this.#disk, this.#segmentDirectory);
    const bases = all.filter((baseOffset) => baseOffset >= firstOffset);
    if (bases.length < all.length) {
      this.#notes.push(
        `the log starts at offset ${firstOffset}; the next start removes earlier segments`,
      );
    }
    if (truncation === null) return bases;
    const { offset } = truncation;
    this.#notes.push(`a truncation to offset ${offset} is pending; the next start completes it`);
    return bases.filter((baseOffset) => baseOffset < offset);
  }

  async #segments(
    format: SegmentFormat,
    origin: Place,
    bases: readonly number[],
    truncation: Truncation | null,
  ): Promise<void> {
    for (const baseOffset of bases) {
      const path = join(this.#segmentDirectory, segmentName(baseOffset));
      this.#totalBytes += (await this.#disk.lengthOf(path)) ?? 0;
    }
    let place: Place | undefined = origin;
    for (const [i, baseOffset] of bases.entries()) {
      const nextBase = bases[i + 1];
      const { file, window } = await openWindow(this.#disk, this.#segmentDirectory, baseOffset);
      const cut = positionOf(baseOffset, truncation?.offset ?? Infinity);
      const visible = new SegmentWindow(file, baseOffset, Math.min(window.length, cut));
      const name = `log/${segmentName(baseOffset)}`;
      try {
        const from: Place | undefined = place;
        place = await this.#checkedSegment(name, visible, () =>
          this.#segment(name, visible, format, from, nextBase),
        );
      } finally {
        await file.close();
      }
      this.#doneBytes += window.length;
      this.#onProgress(this.#doneBytes, this.#totalBytes);
    }
  }

  /** If segments are missing at the end, the chain is intact; only the files beside them can tell. */
  #checkEnd(committedOffset: number, lastSegment = -1): void {
    const end = this.#endOffset;
    const durableEnd = this.#durableEnd ?? 0;
    if (committedOffset > end) {
      const reason = `the log ends at ${end}, but is committed up to ${committedOffset}`;
      this.#addProblem('log', end, reason);
    } else if (durableEnd > end && this.#problems.length === 0) {
      this.#addProblem('log', end, `the log ends at ${end}, but was durable up to ${durableEnd}`);
    } else if (lastSegment >= end && this.#problems.length === 0) {
      const reason = `the log ends at ${end}, but had batches in log/${segmentName(lastSegment)}`;
      this.#addProblem('log', end, reason);
    }
  }

  /** A damaged log says nothing reliable about its cursors. */
  #checkMachines(start: number, isBackup: boolean): Coverage {
    const state = this.#state;
    if (state === undefined || this.#problems.length > 0) return fullCoverage;
    this.state = state;
    this.isCatchingUp = isCatchingUp(state, start);
    const coverage = isBackup ? coverageOf(state, start) : nodeCoverageOf(state, start);
    for (const reason of describeMissing(coverage)) this.#addProblem('log', start, reason);
    return coverage;
  }

  /** Where the next segment must continue; undefined after a problem. */
  async #checkedSegment(
    name: string,
    window: SegmentWindow,
    check: () => Promise<Place | undefined>,
  ): Promise<Place | undefined> {
    try {
      return await check();
    } catch (error) {
      const isProblem = error instanceof LogLogError && problemCodes.has(error.code);
      if (!isProblem) throw error;
      this.#addProblem(name, window.baseOffset, error.message);
      return undefined;
    }
  }

  async #segment(
    name: string,
    window: SegmentWindow,
    format: SegmentFormat,
    from: Place | undefined,
    nextBase: number | undefined,
  ): Promise<Place | undefined> {
    const { baseOffset } = window;
    const preallocation = new Preallocation(format.clusterId, baseOffset);
    const decoded = await readSegmentHeader(window);
    if (!decoded.ok) {
      const unfinished = nextBase === undefined && (await isUnfinished(window, preallocation));
      if (unfinished) this.#notes.push(`${name} is unfinished; the next start removes it`);
      else this.#addProblem(name, baseOffset, decoded.reason);
      return undefined;
    }
    const { header } = decoded;
    const wrong =
      foreignness(header, format) ??
      misplacement(header, baseOffset) ??
      (from && gapBefore(header, from));
    if (wrong !== undefined) this.#addProblem(name, baseOffset, wrong);
    const { chain, term } = header;
    const start =
      wrong === undefined && from ? from : { offset: baseOffset, chain, term, timeMs: 0 };
    const scanned = await scanBatches(window, format.segmentBytesMax, start, (batch) =>
      this.#count(batch.header(), batch.body()),
    );
    return this.#endOfSegment(name, window, preallocation, scanned, nextBase);
  }

  async #endOfSegment(
    name: string,
    window: SegmentWindow,
    preallocation: Preallocation,
    { place, damage }: Scanned,
    nextBase: number | undefined,
  ): Promise<Place | undefined> {
    const { offset } = place;
    if (damage === undefined) {
      if (offset === window.baseOffset) this.#addProblem(name, offset, endsAfterHeader);
      if (nextBase === undefined || nextBase === offset) return place;
      this.#addProblem(name, offset, `the next segment begins at offset ${nextBase}`);
      return undefined;
    }
    if (
      nextBase !== undefined ||
      !(await isTorn(window, preallocation, offset, damage, this.#durableEnd))
    ) {
      this.#addProblem(name, offset, damage.reason);
      return undefined;
    }
    if (!(await isBlank(window, preallocation, positionOf(window.baseOffset, offset)))) {
      this.#notes.push(
        `${name}: the write at offset ${offset} is incomplete (the node lost power, or was ` +
          'copied while it was running); the next start truncates it',
      );
    }
    return place;
  }

  #count(header: BatchHeader, body: Buffer): void {
    if (this.#signal?.aborted) {
      throw new LogLogError('CANCELLED', 'the verification was cancelled', {
        cause: this.#signal.reason,
      });
    }
    this.#bytes += batchEnd(header) - header.offset;
    this.#batches += 1;
    if (header.kind === 'data') this.#entries += header.entryCount;
    if (header.offset === this.#state?.endOffset && this.#problems.length === 0)
      this.#state.apply(header, body);
    if (header.kind === 'logs') this.catalogue = withRecords(this.catalogue, body);
    this.#endOffset = batchEnd(header);
    this.#chain = header.chain;
    this.#lastTerm = header.term;
  }

  #addProblem(file: string, offset: number, reason: string): void {
    this.#problems.push({ file, offset, reason });
  }
}

/** Why the segment does not continue the hash chain of the previous segment, if so. */
function gapBefore(header: SegmentHeader, from: Place): string | undefined {
  if (header.baseOffset !== from.offset)
    return `the batches after offset ${from.offset} are missing`;
  if (header.chain !== from.chain || header.term !== from.term) {
    return 'the segment does not continue the hash chain of the previous segment';
  }
  return undefined;
}
