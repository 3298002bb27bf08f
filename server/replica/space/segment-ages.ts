/**
 * The age of segments whose timestamps are in the future. Time in the log never goes back, so after a clock was
 * a year ahead, a year of entries carries that date. Retention then counts from when this node first saw a
 * segment complete. The observations are saved, or a node that restarts often would never remove anything.
 */
import { join } from 'node:path';
import { LogLogError } from '../../../proto/errors.js';
import { DiskError } from '../../disk/disk.js';
import {
  asCount,
  asList,
  encodeEnvelope,
  readEnvelope,
  replaceFile,
} from '../../disk/json-file.js';
import { withoutWaiting } from '../../disk/waiting-disk.js';
import type { LogFiles } from '../store.js';

const format = { kind: 'segment-ages', version: 1 } as const;

/** Observations per retention period: entries are kept at most 1/16 longer than configured. */
const observationsPerPeriod = 16;
const observationsMax = 4 * observationsPerPeriod;

/** Everything before the offset existed at that time. */
type Observation = readonly [offset: number, timeMs: number];

export class SegmentAges {
  readonly #files: LogFiles;
  readonly #intervalMs: number;
  /** Ascending by offset; undefined until the file has been read. */
  #observations: readonly Observation[] | undefined;

  constructor(files: LogFiles, retainAgeMs: number) {
    this.#files = files;
    this.#intervalMs = retainAgeMs / observationsPerPeriod;
  }

  /** Records that everything before `offset` exists now. Throws DiskError, except for a full disk. */
  async observe(offset: number, nowMs: number): Promise<void> {
    this.#observations ??= await this.#load();
    const past = this.#observations.filter(([, timeMs]) => timeMs <= nowMs + this.#intervalMs);
    const [lastOffset, lastMs] = past.at(-1) ?? [0, -Infinity];
    if (offset <= lastOffset || nowMs - lastMs < this.#intervalMs) return;
    this.#observations = [...past, [offset, nowMs] as const].slice(-observationsMax);
    const { disk, directory } = this.#files;
    try {
      const parts = [encodeEnvelope(format, this.#observations)];
      await replaceFile(withoutWaiting(disk), directory, format.kind, parts);
    } catch (error) {
      if (!(error instanceof DiskError && error.noSpace)) throw error;
    }
  }

  /** The latest time at which the entries before `offset` can have been written; Infinity if unknown. */
  writtenByMs(offset: number): number {
    return this.#observations?.find(([observed]) => observed >= offset)?.[1] ?? Infinity;
  }

  async #load(): Promise<readonly Observation[]> {
    const { disk, directory } = this.#files;
    try {
      const saved = (await readEnvelope(disk, join(directory, format.kind), format)) ?? [];
      return asList(saved, format.kind).map((observation) => {
        const [offset, timeMs] = asList(observation, format.kind);
        return [asCount(offset, 'an offset'), asCount(timeMs, 'a time')];
      });
    } catch (error) {
      // Without the file, entries are only kept longer.
      if (error instanceof LogLogError && error.code !== 'DISK_FAILED') return [];
      throw error;
    }
  }
}
