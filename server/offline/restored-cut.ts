/** Finds the cut at which a restore ends the logs of a backup or an archive, and what the source has beyond it. */
import { LogLogError } from '../../proto/errors.js';
import type { Cut, CutEnd } from '../../proto/logs.js';
import type { ArchivedCut } from '../archive/cut-objects.js';
import { cutPrefix, decodeCut } from '../archive/cut-objects.js';
import { ObjectNames } from '../archive/object-names.js';
import type { Disk } from '../disk/disk.js';
import type { LogRecord } from '../log/catalogue.js';
import { logsInCatalogue } from '../log/catalogue.js';
import type { LogState } from '../log/log-state.js';
import { firstWriteAfter, lastHeader } from './archived-batches.js';
import { chooseLineage } from './archived-lineages.js';
import { ArchivedLog, BadObject } from './archived-log.js';
import type { SourceEnvironment } from './archive-source.js';
import { listObjects, withArchive } from './archive-source.js';
import { isCorruption } from './backup-check.js';
import { hasMark } from './backup-cut.js';
import { checkpointedState } from './backup-origin.js';
import { hasUnfinishedRun } from './backup-progress.js';
import { currentCut, namedLogsRoot } from './backup-replacement.js';
import { logLocation, logsInArchive, logsInDirectory } from './named-logs.js';

/** An archive normally has up to an interval of writes after its newest cut. This allows for an election or a slow upload too. */
const usualIntervals = 2;
const usualExtraMs = 60_000;

const defaultLogName = '_default';

export interface FoundCut extends Cut {
  readonly timeMs: number;
  /** The logs that have later writes. */
  readonly ahead: readonly string[];
  /** Whether those are more than the source normally loses, so that only the operator may give them up. */
  readonly isFarBehind: boolean;
  /** Set if this is an older cut: the newest one, and the logs whose objects do not reach it. */
  readonly skipped?: { readonly cut: Cut; readonly damaged: readonly string[] };
}

/** What an interrupted run has added does not count, because that run has never reported a result. */
export async function cutOfBackup(disk: Disk, backup: string): Promise<FoundCut | undefined> {
  const cut = await currentCut(disk, backup).catch(withoutCutAdvice);
  if (cut === undefined) return undefined;
  const named = await logsInDirectory(disk, await namedLogsRoot(disk, backup));
  const isInterrupted = await hasUnfinishedRun(disk, backup);
  const ahead: string[] = [];
  for (const { name, location } of [{ name: undefined, location: backup }, ...named]) {
    // A run of release 0.13.0 leaves the cut in place, and writes no mark.
    const isAhead =
      (await hasMark(disk, location, 'ahead-of', backup)) ||
      (!isInterrupted && hasPassed(await checkpointedState(disk, location), cut, name));
    if (isAhead) ahead.push(name ?? defaultLogName);
  }
  // Every end of a single log is a moment.
  if (ahead.length > 0 && cut.logs.length === 1 && named.length === 0) return undefined;
  const timeMs = Math.max(...cut.logs.map((log) => log.timeMs));
  return { ...cut, timeMs, ahead, isFarBehind: ahead.length > 0 };
}

/** Whether a copy has entries after the cut, or lists a log that the cut lacks. */
function hasPassed(state: LogState | undefined, { logs }: Cut, name: string | undefined): boolean {
  const { end = Infinity } = logs.find((log) => log.name === name) ?? {};
  if (state === undefined || state.endOffset <= end) return false;
  const isNew = (record: LogRecord): boolean => !logs.some((log) => log.name === record.name);
  return state.dataEnd > end || logsInCatalogue(state.catalogue).some(isNew);
}

/** The newest cut that every log reaches. If there is none, the newest one, with which the restore names the damaged logs. */
export async function cutOfArchive(
  environment: SourceEnvironment,
  url: string,
  lineage: number | undefined,
): Promise<FoundCut | undefined> {
  const cuts = await readCuts(environment, url, lineage);
  const inLog = <T>(log: CutEnd, work: (archived: ArchivedLog) => Promise<T>): Promise<T> =>
    withArchive(environment, log.name ? logLocation(url, log.name) : url, async (source) => {
      const archived = new ArchivedLog(source, new ObjectNames(log), []);
      await archived.refresh();
      if (archived.end < log.end) await archived.refresh();
      return work(archived);
    });
  const damaged = new Set<string>();
  for (const cut of cuts) {
    const spans = new Map<string, number | undefined>();
    for (const log of cut.logs) {
      const span = await inLog(log, (archived) => spanAfter(archived, log.end, cut.timeMs));
      const { name = defaultLogName } = log;
      if (span === 'incomplete') damaged.add(name);
      else spans.set(name, span);
    }
    if (spans.size < cut.logs.length) continue;
    for (const [name, spanMs] of await newerLogs(environment, url, cut)) spans.set(name, spanMs);
    const usualMs = usualIntervals * cut.intervalMs + usualExtraMs;
    const ahead = [...spans].flatMap(([name, spanMs]) => (spanMs === undefined ? [] : name));
    return {
      ...cut,
      ahead,
      ...(damaged.size > 0 && { skipped: { cut: cuts[0] ?? cut, damaged: [...damaged] } }),
      isFarBehind: [...spans.values()].some((spanMs = 0) => spanMs > usualMs),
    };
  }
  return cuts[0] && { ...cuts[0], ahead: [], isFarBehind: false };
}

/** The newest first. A running cluster deletes old cuts meanwhile, so one that cannot be read is skipped while others can. */
function readCuts(
  environment: SourceEnvironment,
  url: string,
  lineage: number | undefined,
): Promise<ArchivedCut[]> {
  return withArchive(environment, url, async (source) => {
    const log = await chooseLineage(source, lineage);
    const cuts: ArchivedCut[] = [];
    let problem: BadObject | undefined;
    for (const { name } of (await listObjects(source, cutPrefix(log.names))).toReversed()) {
      try {
        cuts.push(await log.read(name, undefined, (bytes) => decodeCut(bytes, 'invalid content')));
      } catch (error) {
        if (!(error instanceof BadObject)) throw error;
        problem ??= error;
      }
    }
    return cuts.length === 0 && problem !== undefined ? withoutCutAdvice(problem) : cuts;
  });
}

/** For how long a log was written after a cut. Undefined if it has no later entry. */
async function spanAfter(
  log: ArchivedLog,
  end: number,
  cutMs: number,
): Promise<number | undefined | 'incomplete'> {
  if (!log.hasManifest || log.end < end) return 'incomplete';
  const first = await firstWriteAfter(log, end);
  if (first === undefined) return undefined;
  // The clock of the log's leader may be behind the one that has timed the cut.
  return ((await lastHeader(log)) ?? first).timeMs - Math.min(first.timeMs, cutMs);
}

/** The logs of this cluster that the cut lacks, and for how long they were written after it. Deleted logs end before it. */
async function newerLogs(
  environment: SourceEnvironment,
  url: string,
  cut: ArchivedCut,
): Promise<Map<string, number>> {
  const spans = new Map<string, number>();
  for (const { name, location } of await withArchive(environment, url, logsInArchive)) {
    if (cut.logs.some((log) => log.name === name)) continue;
    await withArchive(environment, location, async (source) => {
      for (const log of await ArchivedLog.list(source)) {
        const spanMs = ((await lastHeader(log))?.timeMs ?? 0) - cut.timeMs;
        if (spanMs <= 0 || !log.hasManifest) continue;
        if ((await log.manifest()).clusterName === cut.clusterName) spans.set(name, spanMs);
      }
    });
  }
  return spans;
}

function withoutCutAdvice(error: unknown): never {
  if (!isCorruption(error)) throw error;
  const message = `${error.message}; to restore each log as far as it goes, add --until end`;
  throw new LogLogError('DATA_CORRUPT', message, { cause: error });
}

/** What a restore of this cut leaves out, for a message. */
export function describeLaterWrites(source: string, { timeMs, ahead }: FoundCut): string {
  return `${source} has all logs as of ${new Date(timeMs).toISOString()}, and later writes of ${ahead.join(', ')}`;
}
