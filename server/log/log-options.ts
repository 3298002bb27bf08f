/** The options, callbacks and repair interface of a log. */
import type { LogLogError } from '../../proto/errors.js';
import type { Place } from './scan.js';

export interface LogOptions {
  /** Where the log begins: its base, or the genesis at offset 0. */
  readonly origin: Place;
  /** 64 hexadecimal digits. */
  readonly clusterId: string;
  /** The most bytes of batches in a segment; a larger batch has a segment of its own. Fixed for a cluster. */
  readonly segmentBytesMax: number;
  /** How far preallocation runs ahead of the batches. */
  readonly preallocateBytes: number;
  /** Memory for batches that are durable already. */
  readonly recentBytesMax: number;
  /** Segments that are kept open for reading, each with its index. */
  readonly indexCacheMax: number;
}

export interface LogHandlers {
  /** Everything before `offset`, in the log as of `generation`, survives a power cut. */
  onDurable(offset: number, generation: number): void;
  /** Reports how long one group of batches took to write and sync. */
  onWritten?(durationMs: number): void;
  /**
   * Called once: a write or sync has failed, and nothing more is written. It is not retried: after a
   * failed sync the system may count the lost pages as clean, and the next sync would succeed.
   */
  onFailed(error: LogLogError): void;
  /** The disk is full and writing waits (the reason), or it continues (null). */
  onStalled(reason: string | null): void;
  /** The size from which writes may omit the pattern (write-mode.ts). By default, none does. */
  largeWriteBytes?(): number;
}

/**
 * Restores from other copies of the log what the disk has lost. The log asks for it when a read finds
 * corruption, and waits: the repair calls `segmentRepaired` before it resolves.
 */
export interface SegmentRepair {
  /** Segments are repaired up to here: what is committed and durable is never cut back. */
  readonly endOffset: number;
  /** Repairs as much of a segment as possible. `unproven` is set where data is still missing. */
  repair(
    baseOffset: number,
  ): Promise<{ readonly unproven: { readonly unanswered: number } | undefined }>;
  /** Waits for repairs that have begun; none begins afterwards. */
  close(): Promise<void>;
}
