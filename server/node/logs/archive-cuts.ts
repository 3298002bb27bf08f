/**
 * Adds a cut to the archive once per interval, while this node leads the default log. It takes the cut, has every leader upload
 * its log that far, and then writes the object. A cluster that has never had a second log needs no cuts.
 */
import { sleep, untilAborted, withinLimits } from '../../../common/call-scope.js';
import type { Clock } from '../../../common/clock.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { putCut } from '../../archive/cut-objects.js';
import type { KeyedEnd } from '../../peers/peer-messages.js';
import { isQuorum } from '../../raft/quorum.js';
import { flushMsMax } from '../../replica/archiving/archiver.js';
import type { Replica } from '../../replica/replica.js';
import type { LogSettings } from '../../settings/log-settings.js';
import type { ClusterReports } from './cluster-reports.js';
import { defaultLogKey } from './cut-participant.js';
import type { CutTaker } from './cut-taker.js';

/** The pause between two checks of the uploads doubles between these limits. */
const pollMsMin = 10;
const pollMsMax = 1000;

/** Elections and moves make a cut fail routinely, so only a lasting failure is logged, and then at this interval. */
const warningIntervalMs = 60_000;

export interface ArchiveCutsParts {
  readonly settings: Pick<LogSettings, 'archiveIntervalMs' | 'onlyReadsArchive' | 'logger'>;
  readonly clock: Clock;
  readonly defaultLog: Replica;
  readonly cuts: CutTaker;
  readonly reports: () => ClusterReports;
}

export class ArchiveCuts {
  readonly #parts: ArchiveCutsParts;
  /** Describes the location and the leaders. A change abandons the cut in progress, and makes a new one due. */
  #leaders: string | undefined;
  #running: AbortController | undefined;
  /** The last cut that was saved under the current leaders. */
  #saved: readonly KeyedEnd[] = [];
  /** Monotonic times. */
  #dueMs = 0;
  #warningDueMs: number | undefined;
  #isStopped = false;

  constructor(parts: ArchiveCutsParts) {
    this.#parts = parts;
  }

  /** Called every second. */
  tick(): void {
    const { clock, defaultLog, settings } = this.#parts;
    const url = defaultLog.control.driver.leadingTerm === null ? undefined : this.#url;
    const leaders = url === undefined ? undefined : this.#describeLeaders(url);
    if (leaders !== this.#leaders) {
      this.#abandon();
      this.#leaders = leaders;
      this.#saved = [];
      this.#dueMs = 0;
    }
    const startMs = clock.monotonicMs();
    if (url === undefined || this.#running !== undefined || startMs < this.#dueMs) return;
    if (this.#isStopped || !this.#hasNewBatches) return;
    const { signal } = (this.#running = new AbortController());
    void this.#save(url, signal)
      .then((ends) => {
        if (signal.aborted) return;
        this.#saved = ends;
        this.#dueMs = startMs + settings.archiveIntervalMs;
        this.#warningDueMs = undefined;
      })
      .catch((error: unknown) => signal.aborted || this.#warn(error))
      .finally(() => (this.#running = undefined));
  }

  /**
   * Saves a last cut before the node stops. Every node does, because the others may be stopping too, and the leader could not
   * confirm a cut without them. Returns undefined if there is nothing to wait for. Never rejects.
   */
  finish(): Promise<unknown> | undefined {
    const { clock, defaultLog } = this.#parts;
    const { driver, capacity } = defaultLog.control;
    this.#isStopped = true;
    this.#abandon();
    const url = this.#url;
    const isLinked = (id: string): boolean =>
      id === defaultLog.identity.nodeId || capacity.reports.has(id);
    if (url === undefined || defaultLog.hasFailed || !isQuorum(driver.membership, isLinked))
      return undefined;
    return withinLimits(clock, 'saving a cut', { timeoutMs: flushMsMax }, (signal) =>
      this.#save(url, signal),
    ).catch((error: unknown) => {
      const reason = asLogLogError(error).message;
      this.#parts.settings.logger.warn({ reason }, 'stopping without a last cut in the archive');
    });
  }

  #abandon(): void {
    this.#running?.abort(new LogLogError('CANCELLED', 'the cut was abandoned'));
  }

  /** Undefined unless cuts are to be archived. */
  get #url(): string | undefined {
    const { settings, defaultLog } = this.#parts;
    const { archive, catalogue } = defaultLog.control.store.committed;
    const isOwn = archive?.lineage === defaultLog.identity.lineage;
    return isOwn && catalogue.length > 0 && !settings.onlyReadsArchive ? archive.url : undefined;
  }

  #describeLeaders(url: string): string {
    const { defaultLog, cuts } = this.#parts;
    const reports = this.#parts.reports();
    const terms = cuts.keys.map((key) => `${key}:${reports.leaderOf(key)?.leading.term}`);
    return [url, defaultLog.control.driver.leadingTerm, ...terms].join();
  }

  get #hasNewBatches(): boolean {
    const { store } = this.#parts.defaultLog.control;
    const reports = this.#parts.reports();
    const endOf = (key: string): number =>
      (key === defaultLogKey ? store : reports.leaderOf(key))?.commitOffset ?? 0;
    return this.#saved.length === 0 || this.#saved.some(({ key, end }) => endOf(key) > end);
  }

  async #save(url: string, signal: AbortSignal): Promise<readonly KeyedEnd[]> {
    const { defaultLog, cuts, settings } = this.#parts;
    // The archive of a log can begin later than an earlier cut ends.
    const starts = cuts.keys.map((key) => ({ key, term: 0, end: 0 }));
    await this.#upload(url, starts, signal);
    const { cut, ends } = await untilAborted(cuts.take(), signal);
    const timeMs = defaultLog.control.clusterClock.nowMs();
    await this.#upload(url, ends, signal);
    const { lineage, clusterName } = defaultLog.identity;
    const bucket = await defaultLog.control.buckets.open({ url, lineage }, signal);
    await putCut(bucket, { ...cut, clusterName, timeMs, intervalMs: settings.archiveIntervalMs });
    await cuts.ask({ step: 'saved', ends }, []);
    return ends;
  }

  /** Resolves when the archive has every log up to its end, however long that takes. Each leader reports its own problems. */
  async #upload(archive: string, ends: readonly KeyedEnd[], signal: AbortSignal): Promise<void> {
    const keys = ends.map(({ key }) => key);
    for (let delayMs = pollMsMin; ; delayMs = Math.min(2 * delayMs, pollMsMax)) {
      const uploaded = await this.#parts.cuts.ask({ step: 'upload', ends, archive }, keys);
      if (ends.every(({ key, end }) => uploaded.some((log) => log.key === key && log.end >= end)))
        return;
      await sleep(this.#parts.clock, delayMs, signal);
    }
  }

  #warn(error: unknown): void {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#warningDueMs ??= nowMs + warningIntervalMs;
    if (nowMs < this.#warningDueMs) return;
    this.#warningDueMs = nowMs + warningIntervalMs;
    const reason = asLogLogError(error).message;
    this.#parts.settings.logger.warn({ reason }, 'cannot add a cut to the archive; retrying');
  }
}
