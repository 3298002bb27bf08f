/**
 * A replica's log, and the state derived from it at two offsets: the end (`tip`) and the commit offset
 * (`committed`). A leader decides by the tip: a retry may come while its original is still in flight. But a
 * later leader may truncate what is not committed. Then the tip is rebuilt, from the committed state and the
 * batches that are left.
 */
import type { Batch, BatchHeader } from '../../proto/batch.js';
import { batchEnd, genesisChain, nextChain } from '../../proto/batch.js';
import type { Clock } from '../../common/clock.js';
import { asLogLogError, assert, LogLogError } from '../../proto/errors.js';
import { ownedCopy } from '../../proto/owned-bytes.js';
import type { BaseFile } from '../log/base.js';
import { beginInstall, finishInstall, loadBase } from '../log/base.js';
import { dropCheckpointsAfter, loadCheckpoint, saveCheckpoint } from '../log/checkpoint.js';
import { preallocateBytes } from '../disk/reserved-space.js';
import type { Disk } from '../disk/disk.js';
import { DiskError } from '../disk/disk.js';
import { createReserve, releaseReserve } from '../disk/reserve-file.js';
import { withoutWaiting } from '../disk/waiting-disk.js';
import type { LogHandlers } from '../log/log-options.js';
import { Log } from '../log/log.js';
import type { RepairReport } from '../repair/log-repair.js';
import { LogRepair } from '../repair/log-repair.js';
import type { Donor } from '../repair/proof.js';
import type { Place } from '../log/scan.js';
import type { SegmentFormat } from '../log/segment.js';
import { segmentsIn } from '../log/segment.js';
import { LogState, needsBody } from '../log/log-state.js';
import { machineCursors } from '../log/cursors.js';
import { isCatchingUp } from '../log/machine-coverage.js';
import { preparePrevious, removePrevious, settlePrevious } from '../log/previous-log.js';
import { membershipIn } from '../log/membership-body.js';
import type { Membership } from '../raft/types.js';

/** A checkpoint is written after this many batches, even if `checkpointBytesMax` has not been reached. */
const checkpointBatchesMax = 50_000;

/** Sealed segments whose index is kept in memory. */
export const indexCacheMax = 64;

/** While a base is installed, the disk holds it three times, and two copies each of the old base and its checkpoints. */
const installCopies = 7;
const installOverheadBytes = 64 * 2 ** 10;

const nothing = Buffer.alloc(0);

export interface StoreParts {
  readonly disk: Disk;
  readonly clock: Clock;
  /** Other nodes' copies of the log, for what this disk loses. */
  readonly donor: Donor;
  /** A read or a scrub found corruption. */
  readonly onRepaired: (report: RepairReport) => void;
  /** Called with each membership that is read, also if the log turns out to be corrupt further on. */
  readonly onMembership?: (membership: Membership) => void;
}

export interface StoreOptions {
  readonly clusterId: string;
  readonly segmentBytesMax: number;
  readonly recentBytesMax: number;
  /** Log after the newest checkpoint, which a restart reads again. */
  readonly checkpointBytesMax: number;
}

/** A verified base from another node. */
export interface FetchedBase extends BaseFile {
  readonly state: LogState;
}

interface Uncommitted {
  readonly header: BatchHeader;
  /** Kept only for batches whose content the state depends on. */
  readonly body: Buffer;
}

/** What other components need to read or write the files of a log directly. */
export interface LogFiles {
  readonly disk: Disk;
  /** The node's data directory. */
  readonly directory: string;
  readonly format: SegmentFormat;
}

export class Store {
  readonly log: Log;
  readonly files: LogFiles;
  readonly repair: LogRepair;
  readonly #clock: Clock;
  readonly #checkpointBytesMax: number;
  #committed: LogState;
  /** The batches after `committed`, in order. */
  #uncommitted: Uncommitted[];
  #tip: LogState;
  #checkpoint: { offset: number; batches: number; saving: Promise<void> | null };
  #onFailed: (error: LogLogError) => void = () => undefined;
  /** Settles when the reserve file has been written; null while there is none. */
  #reserving: Promise<void> | null = null;
  /** Settles when the write that uses the reserve has ended; null if there is none. */
  #reclaiming: Promise<void> | null = null;
  /** The committed state before the latest `roll` batch. */
  #rolled: LogState | undefined;
  #isInstalling = false;
  #hasPrevious = false;
  /** Settles when the previous log has been removed. */
  #removing: Promise<void> | undefined;
  /** Since the node was started. */
  committedBatches = 0;

  /** Reads the log from the newest checkpoint on. Throws as `Log.open`. */
  static async open(parts: StoreParts, directory: string, options: StoreOptions): Promise<Store> {
    const { base, committed } = await statesIn(parts.disk, directory, options);
    const hasPrevious = await settlePrevious(parts.disk, directory);
    const { onMembership = () => undefined } = parts;
    committed.memberships.forEach(onMembership);
    const uncommitted: Uncommitted[] = [];
    const log = await Log.open(
      parts.disk,
      parts.clock,
      directory,
      { ...options, origin: base.place, preallocateBytes, indexCacheMax },
      committed.place,
      (header, body) => {
        if (header.kind === 'membership') onMembership(membershipIn(body));
        uncommitted.push(meaningOf(header, body));
      },
    );
    try {
      const store = new Store(parts, directory, options, log, committed, uncommitted);
      store.#hasPrevious = hasPrevious;
      return store;
    } catch (error) {
      // The log requires a newer release.
      await log.close();
      throw error;
    }
  }

  /** Where the log begins, and from where it is read when it is opened: before that it is committed. */
  static async places(
    disk: Disk,
    directory: string,
    options: StoreOptions,
  ): Promise<{ readonly origin: Place; readonly known: Place }> {
    const { base, committed } = await statesIn(disk, directory, options);
    return { origin: base.place, known: committed.place };
  }

  private constructor(
    { disk, clock, donor, onRepaired }: StoreParts,
    directory: string,
    { clusterId, segmentBytesMax, checkpointBytesMax }: StoreOptions,
    log: Log,
    committed: LogState,
    uncommitted: Uncommitted[],
  ) {
    this.#clock = clock;
    this.files = { disk, directory, format: { clusterId, segmentBytesMax } };
    this.#checkpointBytesMax = checkpointBytesMax;
    this.log = log;
    this.#committed = committed;
    this.#uncommitted = uncommitted;
    this.#tip = this.#replay();
    assert(this.#tip.endOffset === log.endOffset, 'the state ends where the log does');
    this.#checkpoint = { offset: committed.endOffset, batches: 0, saving: null };
    const committedEnd = () => this.#committed.place;
    this.repair = new LogRepair({
      disk,
      directory: segmentsIn(directory),
      clusterId,
      segmentBytesMax,
      log,
      source: { donor, committedEnd, onRepaired },
    });
    log.repairWith(this.repair);
  }

  /** Begins to write and to report. Throws as `Log.start`. */
  async start(handlers: LogHandlers): Promise<void> {
    this.#onFailed = (error) => handlers.onFailed(error);
    await this.log.start(handlers);
  }

  /** The state before the first batch of the cluster. */
  get genesis(): LogState {
    return LogState.empty(genesisChain(this.files.format.clusterId));
  }

  /** The state at the end of the log. */
  get tip(): LogState {
    return this.#tip;
  }

  /** The state at the commit offset. */
  get committed(): LogState {
    return this.#committed;
  }

  /** Where the next batch begins. What a leader has ordered counts before it is written. */
  get endOffset(): number {
    return this.#tip.endOffset;
  }

  /** Everything before this is on this node's disk. */
  get durableOffset(): number {
    return this.log.durableOffset;
  }

  /** Everything before this is committed, and known to be so on this node. */
  get commitOffset(): number {
    return this.#committed.endOffset;
  }

  /**
   * Readers get everything before this. What is not committed may still be truncated. What is committed,
   * but not on this disk, would be missing here after a power failure, although it had been read.
   */
  get readableOffset(): number {
    return Math.min(this.commitOffset, this.durableOffset);
  }

  /** The state at `offset` if the latest `roll` batch is there, which saves a trim from reading what it deletes. */
  rolledAt(offset: number): LogState | undefined {
    return this.#rolled?.endOffset === offset ? this.#rolled : undefined;
  }

  /** Makes the next batch part of the state, before it is written. */
  order({ header, body }: Batch): void {
    this.#tip.apply(header, body);
    this.#uncommitted.push(meaningOf(header, body));
  }

  /** Appends a leader's batches to this follower's log. Throws DATA_CORRUPT if they do not follow. */
  adopt(batches: readonly Batch[]): void {
    for (const batch of batches) {
      if (nextChain(this.#tip.endChain, batch.headerBytes) !== batch.header.chain) {
        throw new LogLogError(
          'DATA_CORRUPT',
          `the leader's batch at offset ${batch.header.offset} does not continue this node's log`,
        );
      }
      this.order(batch);
    }
    this.log.append(batches);
  }

  truncate(offset: number, generation: number): void {
    assert(offset >= this.commitOffset, 'what is committed is never truncated');
    this.log.truncate(offset, generation);
    this.#uncommitted = this.#uncommitted.filter(({ header }) => header.offset < offset);
    this.#tip = this.#replay();
    assert(this.endOffset === offset, 'a truncation cuts between batches');
  }

  commit(offset: number): void {
    let count = 0;
    for (const { header, body } of this.#uncommitted) {
      if (batchEnd(header) > offset) break;
      if (header.kind === 'roll') this.#rolled = this.#committed.clone();
      this.#committed.apply(header, body);
      count += 1;
    }
    this.#uncommitted.splice(0, count);
    this.#checkpoint.batches += count;
    this.committedBatches += count;
    const due =
      this.#checkpoint.batches >= checkpointBatchesMax ||
      this.commitOffset - this.#checkpoint.offset >= this.#checkpointBytesMax;
    if (due && this.#checkpoint.saving === null) void this.saveCheckpoint();
  }

  /** Whether the log that a base has replaced is still there (previous-log.ts). False during an installation. */
  get hasPrevious(): boolean {
    return this.#hasPrevious && !this.#isInstalling;
  }

  removePrevious(): Promise<void> {
    this.#hasPrevious = false;
    return (this.#removing = removePrevious(this.files.disk, this.files.directory));
  }

  /**
   * Puts another node's base in place of the log, which lacks a part of it. The newest log that can rebuild the state
   * machines is kept. Resolves to false if the disk has no space for that.
   */
  async install(base: FetchedBase, generation: number): Promise<boolean> {
    this.#isInstalling = true;
    await this.#checkpoint.saving;
    await this.#removing;
    const { state } = base;
    const { firstOffset } = this.log;
    let isKept = true;
    const replaceFiles = async () => {
      if (this.#canRebuildMachines(firstOffset)) isKept = await this.#keepAsPrevious(base);
      await this.withReserve((disk) => beginInstall(disk, this.files.directory, base));
      await finishInstall(this.files.disk, this.files.directory);
    };
    await this.repair.exclusively(() => this.log.replace(state.place, generation, replaceFiles));
    this.#committed = state;
    this.#uncommitted = [];
    this.#tip = this.#replay();
    this.#checkpoint = { offset: state.endOffset, batches: 0, saving: null };
    this.#isInstalling = false;
    return isKept;
  }

  /** Whether the closed log has machines, and their snapshots on disk. */
  #canRebuildMachines(firstOffset: number): boolean {
    const { durableOffset, segments } = this.log;
    const state = this.#tip.endOffset <= durableOffset ? this.#tip : this.#committed;
    const hasMachines = [...state.cursors.keys()].some((name) => machineCursors.test(name));
    const isOnDisk =
      segments.length > 0 && (state.endOffset <= durableOffset || !this.#hasPrevious);
    return hasMachines && isOnDisk && !isCatchingUp(state, firstOffset);
  }

  async #keepAsPrevious({ parts }: BaseFile): Promise<boolean> {
    const { disk, directory } = this.files;
    await this.removePrevious();
    const baseBytes = parts.reduce((sum, { length }) => sum + length, 0);
    if ((await disk.freeBytes(directory)) < installCopies * baseBytes + installOverheadBytes)
      return false;
    await preparePrevious(disk, directory);
    return (this.#hasPrevious = true);
  }

  /** Remembers the committed state on disk, so that a restart need not read what is before it. */
  async saveCheckpoint(): Promise<void> {
    await this.#checkpoint.saving;
    if (this.#reclaiming !== null || this.#isInstalling) return;
    const offset = this.commitOffset;
    // A restart begins to read here. A majority of others may have committed this place while this
    // node's write is still in flight: after a power failure its log would end before the checkpoint.
    // Recovery also relies on this when it does not write the log before the checkpoint again.
    if (offset > this.durableOffset || offset === this.#checkpoint.offset) return;
    this.#checkpoint = { offset, batches: 0, saving: this.#write(offset) };
    await this.#checkpoint.saving;
    this.#checkpoint.saving = null;
  }

  /** Creates the reserve file in the background, once the log has a segment that can be trimmed. */
  keepReserve(): void {
    if (this.log.segments.length < 2 || this.#reclaiming !== null) return;
    const { disk, directory, format } = this.files;
    this.#reserving ??= createReserve(disk, directory, format.segmentBytesMax).then(
      (exists) => {
        if (!exists) this.#reserving = null;
      },
      (error: unknown) => this.#onFailed(asLogLogError(error)),
    );
  }

  /**
   * Runs a write that allows segments to be deleted. On a full disk it gives up the reserve file, and then the
   * checkpoints, which are a cache and about as large as a base. After that it waits for space.
   */
  async withReserve(write: (disk: Disk) => Promise<void>): Promise<void> {
    if (await fits(write, this.files.disk)) return;
    while (this.#reclaiming !== null) await this.#reclaiming.catch(() => undefined);
    this.#reclaiming = this.#reclaimFor(write).finally(() => (this.#reclaiming = null));
    await this.#reclaiming;
  }

  async #reclaimFor(write: (disk: Disk) => Promise<void>): Promise<void> {
    const { disk, directory } = this.files;
    await this.#reserving;
    this.#reserving = null;
    await releaseReserve(disk, directory);
    if (await fits(write, disk)) return;
    await this.#checkpoint.saving;
    await dropCheckpointsAfter(disk, directory, -1);
    await write(disk);
  }

  async close(): Promise<void> {
    await this.#reserving;
    await this.#removing?.catch(() => undefined);
    await this.log.close();
    await this.saveCheckpoint();
  }

  /** The state as of the end: the committed one, and what came after that. */
  #replay(): LogState {
    const tip = this.#committed.clone();
    for (const { header, body } of this.#uncommitted) tip.apply(header, body);
    return tip;
  }

  async #write(offset: number): Promise<void> {
    try {
      const pause = () => new Promise<void>((resolve) => this.#clock.soon(resolve));
      const state = this.#committed.toJson();
      await saveCheckpoint(this.files.disk, this.files.directory, offset, state, pause);
    } catch (error) {
      // A checkpoint only makes a restart faster, so a full disk may wait for the next one.
      if (error instanceof DiskError && error.noSpace) return;
      this.#onFailed(asLogLogError(error));
    }
  }
}

/** Loads the state of the log at its first offset and at the newest checkpoint. */
async function statesIn(
  disk: Disk,
  directory: string,
  { clusterId }: StoreOptions,
): Promise<{ readonly base: LogState; readonly committed: LogState }> {
  await finishInstall(disk, directory);
  const base = (await loadBase(disk, directory)) ?? LogState.empty(genesisChain(clusterId));
  const saved = await loadCheckpoint(disk, directory);
  // The log may have been trimmed since.
  const isNewer = saved !== undefined && saved.offset > base.endOffset;
  return { base, committed: isNewer ? LogState.fromJson(saved.value) : base.clone() };
}

/** Returns false if `write` fails because the disk is full. */
async function fits(write: (disk: Disk) => Promise<void>, disk: Disk): Promise<boolean> {
  try {
    await write(withoutWaiting(disk));
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.noSpace) return false;
    throw error;
  }
}

function meaningOf(header: BatchHeader, body: Buffer): Uncommitted {
  return { header, body: needsBody(header) ? ownedCopy(body) : nothing };
}
