/**
 * Copies one log from an archive. The newest base and the batches after it are
 * downloaded; the node reads older segments from the archive. The archive is not modified.
 */
import { printable } from '../../common/printable.js';
import { batchEnd } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import type { ObjectStore } from '../archive/object-store.js';
import { isProtected } from '../log/cursors.js';
import type { LogState } from '../log/log-state.js';
import type { ArchiveSource } from './archive-source.js';
import { ArchiveGap, downloadAfter } from './archived-batches.js';
import { chooseLineage } from './archived-lineages.js';
import type { ArchivedBase, ArchivedLog } from './archived-log.js';
import { BadObject } from './archived-log.js';
import type { RestoredCopy, RestoredEnd } from './backup.js';
import { LogCopy } from './backup.js';
import type { OfflineEnvironment } from './offline-log.js';
import type { OnProgress } from './verify-directory.js';

/** A batch is restored if it ends at or before `offset`, and was written at or before `timeMs`. */
export interface RestorePoint {
  readonly offset?: number;
  readonly timeMs?: number;
}

export interface RestoreOptions {
  /** Required if the archive contains several lineages. */
  readonly lineage?: number;
  /** Tells apart logs that had the same name. */
  readonly clusterId?: string;
  /** Gives up the log before the first base at or after this offset. */
  readonly from?: number;
  readonly until?: RestorePoint;
  /** Where a cut ends the log. Unlike `until`, it is so recent that the archive must have all that the log needs there. */
  readonly cut?: { readonly end: number };
  readonly onProgress?: OnProgress;
}

export interface Restored extends RestoredEnd {
  readonly firstOffset: number;
  /** The log before this offset was not downloaded. */
  readonly localOffset: number;
  /** The lineage that was restored. The new cluster has another. */
  readonly sourceLineage: number;
}

/** Throws DATA_CORRUPT for a gap or a corrupt object; the message says how to restore the rest. */
export async function copyFromArchive(
  environment: OfflineEnvironment & Pick<ArchiveSource, 'onRetry'>,
  store: ObjectStore,
  directory: string,
  options: RestoreOptions,
): Promise<RestoredCopy<Restored>> {
  const log = await chooseLineage({ ...environment, store }, options.lineage, options.clusterId);
  const manifest = await log.manifest();
  await log.refresh();
  const { cut } = options;
  if (cut !== undefined && cut.end > log.end) {
    const reason = `${log.url} ends at ${log.end}, but its cut is at ${cut.end}`;
    throw new LogLogError('DATA_CORRUPT', `${reason}; to restore what it has, add --until end`);
  }
  const limited = cut === undefined ? options : { ...options, until: { offset: cut.end } };
  const base = await chooseBase(log, limited);
  const localOffset = base.state.endOffset;
  const source = { ...manifest, firstOffset: localOffset, base: base.bytes };
  const copy = await LogCopy.openRestored(environment, directory, source);
  try {
    await copyBatches(log, copy, limited);
  } finally {
    await copy.close();
  }
  const { state } = copy;
  const { endOffset, lastTimeMs } = state;
  if (endOffset === 0) throw beforeStart(log, 0);
  const start = await coldStart(log, state, localOffset, options);
  const { lineage } = log.names;
  const archive = { url: store.url, lineage, start, evict: null };
  const firstOffset = Math.max(start, state.trim?.offset ?? 0);
  const result = { firstOffset, localOffset, endOffset, lastTimeMs, sourceLineage: lineage };
  return { manifest, state, firstOffset, archive, result };
}

/** The state at the end of a lineage. Throws DATA_CORRUPT. */
export async function latestState(log: ArchivedLog): Promise<LogState> {
  const { state } = await chooseBase(log, {});
  for (const { end } = log; state.endOffset < end;) {
    const { batches } = await downloadAfter(log, state.place);
    for (const { header, body } of batches) state.apply(header, body);
  }
  return state;
}

/** The newest intact base that is not after the restore point. Time never decreases along the log. */
async function chooseBase(
  log: ArchivedLog,
  { from = 0, until = {} }: Pick<RestoreOptions, 'from' | 'until'>,
): Promise<ArchivedBase> {
  const { end, url } = log;
  const { offset = end, timeMs = Infinity } = until;
  if (offset > end) {
    const reason = `--until ${offset} is past the end of ${url}, which is offset ${end}`;
    throw new LogLogError('OFFSET_BEYOND_END', `${reason}; omit it, or give a time in ISO 8601`, {
      end,
    });
  }
  const newest = log.bases.at(-1);
  if (newest === undefined) {
    throw new LogLogError(
      'DATA_CORRUPT',
      `${url}/${log.names.prefix}: every base is missing; use another copy`,
    );
  }
  if (from > newest) {
    throw new LogLogError(
      'CONFIG_INVALID',
      `--from must not exceed ${newest}, the newest base in ${url}`,
    );
  }
  let candidates = log.bases.filter((base) => base >= from && base <= offset);
  let chosen: ArchivedBase | undefined;
  let problem: BadObject | undefined;
  while (candidates.length > 0) {
    const probe = candidates.at(timeMs === Infinity ? -1 : candidates.length >> 1) ?? 0;
    try {
      const base = await log.base(probe);
      const fits = base.state.lastTimeMs <= timeMs;
      if (fits) chosen = base;
      candidates = candidates.filter((each) => (fits ? each > probe : each < probe));
    } catch (error) {
      if (!(error instanceof BadObject)) throw error;
      problem = error;
      candidates = candidates.filter((each) => each !== probe);
    }
  }
  if (chosen !== undefined) return chosen;
  throw problem ?? beforeStart(log, log.bases.find((base) => base >= from) ?? newest);
}

async function copyBatches(
  log: ArchivedLog,
  copy: LogCopy,
  { until = {}, onProgress }: RestoreOptions,
): Promise<void> {
  const { offset: end = log.end, timeMs = Infinity } = until;
  const start = copy.endOffset;
  while (copy.endOffset < end) {
    const { place } = copy.state;
    onProgress?.(place.offset - start, end - start);
    const { bytes, batches } = await downloadAfter(log, place).catch((error: unknown) => {
      const isDamage = error instanceof BadObject || error instanceof ArchiveGap;
      if (!isDamage || place.offset === 0) throw error;
      const remedy = `to give up the log from there on, add --until ${place.offset}`;
      throw new LogLogError('DATA_CORRUPT', `${error.message}; ${remedy}`);
    });
    const excluded = batches.find(({ header }) => batchEnd(header) > end || header.timeMs > timeMs);
    const count = excluded === undefined ? bytes.length : excluded.header.offset - place.offset;
    if (count > 0) await copy.append(bytes.subarray(0, count));
    if (excluded !== undefined) break;
  }
  onProgress?.(end - start, end - start);
}

/** Where the part that stays in the archive begins. Throws DATA_CORRUPT unless all its objects exist. */
async function coldStart(
  log: ArchivedLog,
  state: LogState,
  localOffset: number,
  { from, until }: RestoreOptions,
): Promise<number> {
  const baseFrom = (offset: number): number =>
    Math.min(localOffset, log.bases.find((base) => base >= offset) ?? localOffset);
  // An earlier state does not know of later trims, or where archiving began.
  const isCurrent = until === undefined && state.archive !== null;
  const oldest = isCurrent && from === undefined ? 0 : baseFrom(from ?? 0);
  const start = Math.min(localOffset, Math.max(state.firstOffset, oldest));
  const gap = log.segmentGaps({ offset: start, end: localOffset }).at(-1);
  const lost = ({ message }: LogLogError, end: number): LogLogError =>
    new LogLogError(
      'DATA_CORRUPT',
      `${message}; to give up the older part of the log, add --from ${baseFrom(end)}`,
    );
  if (gap !== undefined) throw lost(new ArchiveGap(log, gap), gap.end);
  await log.base(start).catch((error: unknown) => {
    throw error instanceof BadObject ? lost(error, start + 1) : error;
  });
  if (from === undefined) checkCursors(state, start);
  return start;
}

/** Trims after the restore point may have deleted a snapshot or pack that the state at that point needs. */
function checkCursors({ cursors, firstOffset }: LogState, start: number): void {
  for (const [name, position] of cursors) {
    if (!isProtected(name) || Math.max(position, firstOffset) >= start) continue;
    const reason =
      `at this point, cursor ${printable(name)} needs the log from offset ${position}, but the archive now begins ` +
      `at ${start}; choose a later --until, or add --from ${start} to restore without that state`;
    throw new LogLogError('OFFSET_TRIMMED', reason, { firstOffset: start });
  }
}

function beforeStart({ url }: ArchivedLog, firstOffset: number): LogLogError {
  const reason = `--until is before the first batch to restore from ${url}, at offset ${firstOffset}`;
  return new LogLogError('OFFSET_TRIMMED', `${reason}; choose a later point`, { firstOffset });
}
