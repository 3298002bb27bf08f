/**
 * Moves state machines out of a log in which a release before 0.13.0 has mixed them with entries. Raft decides each step, so a
 * crash or a new leader only repeats the current one:
 *
 * | step | who                  | what                                                                            |
 * | ---- | -------------------- | ------------------------------------------------------------------------------- |
 * | 1    | the log's leader     | commits `recordsEnd`; machines no longer write, and their cursors hold the log  |
 * | 2    | the default log's    | lists a new log as `creating`, and names a builder (machine-log-changes.ts)     |
 * | 3    | the builder          | copies the log from the lowest cursor up to `recordsEnd` (machine-log-copy.ts)  |
 * | 4    | the new log's leader | replicates it (mover.ts); once its voters have it, it is `ready`, and is served |
 * | 5    | the log's leader     | when the archive has the new log too, drops the cursors                         |
 *
 * Step 3 needs no segment before that cursor (copy-base.ts). Each node verifies the others before the version is raised
 * (log/copied-range.ts).
 *
 * Until step 4 is complete, no machine writes to the new log, so steps 2 to 4 can start over on another node. A named log
 * that has only machines keeps them, and skips all steps.
 */
import type { Clock } from '../../../common/clock.js';
import type { Logger } from '../../../common/logger.js';
import { logPages } from '../../../proto/buffer-owners.js';
import { asLogLogError } from '../../../proto/errors.js';
import { machineLogOf } from '../../../proto/machine-log.js';
import { coversGap } from '../../../proto/space.js';
import { rolesPeerVersion } from '../../../proto/versions.js';
import { findByName, isSettled } from '../../log/catalogue.js';
import { findEntryIn, lastEntryEndIn } from '../../log/old-records.js';
import type { LogPage } from '../../log/recent.js';
import { batchesOf } from '../../log/recent.js';
import type { EntriesRole } from '../../log/role.js';
import { hasLeavingMachines } from '../../log/role.js';
import type { Replica } from '../../replica/replica.js';
import type { CatalogueReader } from './catalogue-reader.js';
import type { ClusterReports } from './cluster-reports.js';

const pageBytes = 2 ** 20;

export interface SeparationParts {
  readonly clock: Clock;
  readonly catalogue: CatalogueReader;
  readonly reports: () => ClusterReports;
  readonly onChange: () => void;
}

export interface SeparatedLog {
  readonly replica: Replica;
  /** Absent for the default log. */
  readonly name: string | undefined;
  /** A shard has never taken entries. */
  readonly isShard: boolean;
  readonly logger: Logger;
}

export class Separation {
  readonly #log: SeparatedLog;
  readonly #parts: SeparationParts;
  #isRunning = false;
  #problem: string | undefined;

  constructor(log: SeparatedLog, parts: SeparationParts) {
    this.#log = log;
    this.#parts = parts;
  }

  /** Starts the step that is due. Call it after commits, and periodically. */
  review(): void {
    const { store, driver } = this.#log.replica.control;
    if (this.#isRunning || !hasLeavingMachines(store.tip)) return;
    const term = driver.leadingTerm;
    // Until the version is raised, an earlier release can still open the data.
    if (term !== store.committed.lastTerm || this.#parts.catalogue.version < rolesPeerVersion)
      return;
    this.#isRunning = true;
    void this.#step(term)
      .catch((error: unknown) => this.#warn(term, error))
      .finally(() => (this.#isRunning = false));
  }

  async #step(term: number): Promise<void> {
    const { store } = this.#log.replica.control;
    // A commit is reported in the middle of a Raft step, where nothing may be proposed.
    await Promise.resolve();
    this.#checkLeading(term);
    const { role } = store.committed;
    if (store.tip.role === null) await this.#begin(term);
    else if (role?.holds === 'entries' && this.#isCopied) await this.#finish(term, role);
    else return;
    this.#parts.onChange();
  }

  async #begin(term: number): Promise<void> {
    const { replica, name, isShard, logger } = this.#log;
    const { store, orderer, history } = replica.control;
    if (name !== undefined) {
      const start = history.firstOffset;
      const entryOffset = isShard ? Infinity : await this.#findEntry(term, start, Infinity);
      if (entryOffset >= store.tip.dataEnd) return orderer.role({ holds: 'machines' });
      // The next attempt reads what is not committed yet.
      if (entryOffset >= store.readableOffset) return;
    }
    await orderer.endMachines();
    logger.info({ to: machineLogOf(name) }, 'moving the state machines to a log of their own');
  }

  /** The source must not give up what a restore from the archive, or the tiered streams, still need of it. */
  get #isCopied(): boolean {
    const { replica, name } = this.#log;
    const { catalogue, reports } = this.#parts;
    const record = findByName(catalogue.local, machineLogOf(name));
    if (record?.identity?.clusterId !== replica.identity.clusterId) return false;
    const leading = reports().leaderOf(record.key)?.leading;
    if (leading === undefined || !isSettled(record, catalogue.epoch)) return false;
    return (
      replica.control.store.tip.archive?.lineage !== replica.identity.lineage ||
      leading.isArchived === true
    );
  }

  async #finish(term: number, role: EntriesRole): Promise<void> {
    const { replica, name, logger } = this.#log;
    const { store, orderer } = replica.control;
    const from = store.log.firstOffset;
    const to = Math.min(role.recordsEnd, await this.#findEntry(term, from, role.recordsEnd));
    const { space } = store.committed;
    const earlierEnd = space !== null && coversGap(space, from, from) ? space.from : from;
    const entriesEnd = (await this.#findLastEntry(term, to, role.recordsEnd)) ?? earlierEnd;
    await orderer.role({ ...role, obsolete: { from, to }, entriesEnd });
    logger.info({ to: machineLogOf(name) }, 'the state machines have moved');
  }

  /**
   * Returns the offset of the first batch from `start` on that has an entry of the application. If there is none before `end`,
   * the result is where the search has ended. This node still leads when the call resolves.
   */
  async #findEntry(term: number, start: number, end: number): Promise<number> {
    const { store } = this.#log.replica.control;
    const { space } = store.committed;
    let offset = space !== null && coversGap(space, start, start) ? space.to : start;
    while (offset < Math.min(end, store.readableOffset)) {
      const page = await this.#read(term, offset, store.readableOffset);
      if (page === undefined) return offset;
      const found = findEntryIn(page.bytes, store.tip.cursors);
      if (found !== undefined) return found;
      logPages.release(page.bytes);
      offset = page.next;
    }
    return offset;
  }

  /** Returns the end of the last entry in a range of the local log. It reads the segments from the last one back. */
  async #findLastEntry(term: number, start: number, end: number): Promise<number | undefined> {
    const { store } = this.#log.replica.control;
    const bounds = [start, ...store.log.segments.filter((base) => base > start && base < end), end];
    let found: number | undefined;
    for (let at = bounds.length - 1; at > 0 && found === undefined; at -= 1) {
      const [from = end, to = end] = bounds.slice(at - 1);
      for (let offset = from; offset < to;) {
        const page = await this.#read(term, offset, to);
        if (page === undefined) return to;
        found = lastEntryEndIn(batchesOf(page)) ?? found;
        offset = page.next;
      }
    }
    return found;
  }

  /** Undefined if no node has an intact copy. The searches then assume an entry, so that nothing of the application is given up. */
  async #read(term: number, offset: number, below: number): Promise<LogPage | undefined> {
    const { replica, logger } = this.#log;
    const page = await replica.control.history
      .read(offset, pageBytes, below)
      .catch((error: unknown) => {
        const { code, message: reason } = asLogLogError(error);
        if (code !== 'DATA_CORRUPT') throw error;
        logger.warn(
          { reason },
          'a part of the log is damaged; the migration assumes that it has entries',
        );
        return undefined;
      });
    await new Promise<void>((resolve) => this.#parts.clock.soon(resolve));
    this.#checkLeading(term);
    return page;
  }

  #checkLeading(term: number): void {
    const { driver, members } = this.#log.replica.control;
    if (driver.leadingTerm !== term) throw members.notLeader();
  }

  #warn(term: number, error: unknown): void {
    const { code, message: reason } = asLogLogError(error);
    if (this.#log.replica.control.driver.leadingTerm !== term || code === this.#problem) return;
    this.#problem = code;
    this.#log.logger.warn({ code, reason }, 'cannot move the state machines yet; retrying');
  }
}
