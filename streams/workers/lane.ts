/**
 * A lane is a worker's connection to one log. It waits on a replica until work is due, and then sends a `work` command,
 * which settles its finished leases, renews the others and claims new ones.
 *
 * - `recovering`, at the start and after a failure: backs off until the log answers and has the group, then becomes
 *   `idle`. If the group was deleted, it tells the worker and stays in this state.
 * - `idle`: watches for due work. The worker calls `send` when it has something to settle, renew or claim.
 * - `sending`: the command is in flight. Success leads to `idle`, and failure to `recovering`.
 *
 * With one command in flight, leases that finish meanwhile share the next one. That saves log writes, but a settlement
 * may wait for a round trip. After a failure the settlements are sent again, which is harmless because each carries its
 * fence and an absolute position. The claims of a command whose reply was lost are left to expire.
 */
import { Backoff, sleep } from '../../common/call-scope.js';
import type { Timer } from '../../common/clock.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { callError } from '../api/call-errors.js';
import type { LeasedAppends } from '../service/group-reads.js';
import type { Perform } from '../service/operations.js';
import type { StreamService } from '../service/stream-service.js';
import type { GroupIdentity } from '../state/groups.js';
import type { DueWork, Settlement } from '../state/leases.js';
import { hasCode } from '../state/rejected.js';
import { waitForWork } from './idle-waits.js';
import type { LeaseContext } from './lease.js';
import { Lease } from './lease.js';
import { findGroup, install, installOthers } from './registry.js';

const renewalsPerLease = 3;

/** The limit on the dead letters and failure texts in one command. */
const payloadBytesMax = 4 * 2 ** 20;

/** The delay after the data of a lease could not be read. */
const unreadableMs = 5000;

/** A group that stays behind skips dropped data in every claim. */
const droppedReportMs = 60_000;

const nothingDue: DueWork = { ready: false, suspect: false };

export interface LaneContext extends LeaseContext {
  readonly service: StreamService;
  readonly group: GroupIdentity;
  readonly worker: number;
  /** Aborted when the worker has stopped. */
  readonly stopped: AbortSignal;
  readonly canTakeSuspect: () => boolean;
  /** The lane may have something to send. */
  readonly onChange: () => void;
  /** The worker must call `run` exactly once. */
  readonly onLease: (lease: Lease, run: () => Promise<void>) => void;
  /** The group no longer exists. */
  readonly onDeleted: (error: unknown) => void;
}

/** The appends of consecutive leases of one claim. A lease without an item reads its own. */
interface LeasePage {
  readonly first: number;
  readonly items: readonly ([LeasedAppends, Buffer] | null)[];
  readonly next: Promise<LeasePage> | undefined;
}

async function itemAt(
  pages: LeasePage['next'],
  index: number,
): Promise<LeasePage['items'][number]> {
  let page = await pages;
  while (page !== undefined && index >= page.first + page.items.length) page = await page.next;
  return page?.items[index - page.first] ?? null;
}

export class Lane {
  due: DueWork = nothingDue;
  readonly #context: LaneContext;
  readonly #log: string | undefined;
  readonly #perform: Perform;
  /** A lease stays here until the log has recorded its end. */
  readonly #leases = new Set<Lease>();
  readonly #backoff: Backoff;
  #state: 'idle' | 'sending' | 'recovering' = 'idle';
  #isWatching = false;
  #isRenewalDue = false;
  #renewal: Timer | undefined;
  #applied = 0;
  /** The codes of the errors since the last successful command. */
  readonly #reported = new Set<string>();
  #droppedReportedMs = -Infinity;

  constructor(context: LaneContext, log: string | undefined) {
    this.#context = context;
    this.#log = log;
    this.#perform = context.service.router.on(log);
    this.#backoff = new Backoff(context.random);
    void this.#recover(undefined);
  }

  get isIdle(): boolean {
    return this.#state === 'idle';
  }

  /** True while the log has leases of this worker that it will still settle. */
  get isBusy(): boolean {
    return this.#leases.size > 0 || this.#state === 'sending';
  }

  get hasSettlements(): boolean {
    for (const lease of this.#leases)
      if (lease.isFinished || (this.#isRenewalDue && lease.isRenewable)) return true;
    return false;
  }

  abort(reason: LogLogError): void {
    this.#renewal?.cancel();
    for (const lease of this.#leases) lease.abort(reason);
  }

  /** Settles and renews leases, and claims up to `claims` new ones. Never rejects. */
  async send(claims: number, takesSuspect: boolean): Promise<void> {
    const { clock, group, worker, leaseMs, attemptsMax } = this.#context;
    const { leases, settlements, bytes } = this.#collect();
    const endMs = clock.monotonicMs() + leaseMs;
    this.#state = 'sending';
    try {
      const command = {
        op: 'work',
        ...group,
        worker,
        leaseMs,
        attemptsMax,
        settlements,
        claims,
        takesSuspect,
      } as const;
      const result = await this.#perform('work', { command, bytes });
      const lost = new Set(result.lost);
      for (const [index, lease] of leases.entries()) {
        if (lost.has(index) && !lease.isFinished)
          lease.abort(
            new LogLogError(
              'EPOCH_FENCED',
              'the lease has passed to another worker, or the stream was deleted',
            ),
          );
        if (lost.has(index) || settlements[index]?.outcome !== 'renew') this.#leases.delete(lease);
        else lease.extend(endMs);
      }
      this.#applied = result.applied;
      this.due = result.due;
      this.#state = 'idle';
      this.#backoff.reset();
      this.#reported.clear();
      if (result.droppedBytes !== undefined) this.#reportDropped(result.droppedBytes);
      this.#start(
        result.claims.map((claim) => new Lease(this.#context, claim, result.fence)),
        result.fence,
        endMs,
      );
    } catch (error) {
      // Settlements are sent again. If the command was applied, its claims expire.
      this.#isRenewalDue = true;
      void this.#recover(error);
    }
  }

  /** Starts waiting for due work, unless it is known to exist. */
  watch(): void {
    const { group, worker, stopped, canTakeSuspect, onChange } = this.#context;
    const takesSuspect = canTakeSuspect();
    if (this.#isWatching || !this.isIdle || this.due.ready || (this.due.suspect && takesSuspect))
      return;
    this.#isWatching = true;
    const request = { ...group, worker, takesSuspect, applied: this.#applied };
    void waitForWork(this.#context.service, this.#log, request, stopped)
      .then(
        // The result of a command in flight is more recent.
        (due) => this.isIdle && (this.due = due),
        (error: unknown) => this.isIdle && void this.#recover(error),
      )
      .finally(() => {
        this.#isWatching = false;
        onChange();
      });
  }

  #collect(): { leases: Lease[]; settlements: Settlement[]; bytes: Buffer } {
    const leases: Lease[] = [];
    let failedBytes = 0;
    for (const lease of this.#leases) {
      if (!lease.isFinished && (!this.#isRenewalDue || !lease.isRenewable)) continue;
      const { failure } = lease.settlement;
      if (failure !== undefined)
        failedBytes += (lease.letter?.length ?? 0) + Buffer.byteLength(JSON.stringify(failure));
      if (failure === undefined || failedBytes <= payloadBytesMax) leases.push(lease);
    }
    this.#isRenewalDue = false;
    const bytes = Buffer.concat(leases.flatMap(({ letter }) => letter ?? []));
    return { leases, settlements: leases.map(({ settlement }) => settlement), bytes };
  }

  #start(leases: readonly Lease[], fence: string, endMs: number): void {
    if (leases.length === 0 || this.#context.stopped.aborted) return;
    const request = { ...this.#context.group, applied: this.#applied, fence };
    const read = async (some: readonly Lease[]): Promise<LeasePage['items']> => {
      const { items, bytes } = await this.#perform('leasedAppends', {
        ...request,
        keys: some.map(({ key }) => key),
      });
      let end = 0;
      return items.map(
        (item) =>
          item && [
            item,
            bytes.subarray(end, (end += item.appends.reduce((sum, [length]) => sum + length, 0))),
          ],
      );
    };
    const pageFrom = (first: number): Promise<LeasePage> =>
      read(leases.slice(first)).then(
        (items) => {
          const end = first + items.length;
          return { first, items, next: end < leases.length ? pageFrom(end) : undefined };
        },
        () => ({ first, items: [], next: undefined }),
      );
    const pages = leases.length === 1 ? undefined : pageFrom(0);
    for (const [index, lease] of leases.entries()) {
      this.#leases.add(lease);
      lease.extend(endMs);
      this.#context.onLease(lease, async () => {
        try {
          const found = (await itemAt(pages, index)) ?? (await read([lease]))[0];
          if (found) await lease.run(...found);
          else lease.release();
        } catch (error) {
          lease.release(unreadableMs);
          this.#report(error);
        }
      });
    }
    this.#scheduleRenewal();
  }

  #scheduleRenewal(): void {
    const { clock, leaseMs, onChange } = this.#context;
    this.#renewal ??= clock.after(leaseMs / renewalsPerLease, () => {
      this.#renewal = undefined;
      if (this.#leases.size === 0) return;
      this.#isRenewalDue = true;
      this.#scheduleRenewal();
      onChange();
    });
  }

  /**
   * Until the log is available and has the group. Meanwhile the lane takes none of the worker's slots. A new lane has no
   * `cause`.
   */
  async #recover(cause: unknown): Promise<void> {
    const { service, clock, group, stopped, onChange, onDeleted } = this.#context;
    this.#state = 'recovering';
    for (let error = cause; !stopped.aborted;) {
      try {
        if (error !== undefined) {
          if (!hasCode(error, 'STREAM_NOT_FOUND')) this.#report(error);
          await sleep(clock, this.#backoff.next(), stopped);
        }
        // A shard that has the group continues while the reserved log is unavailable.
        const { groups } = await this.#perform('groups', {});
        const isMissing = !groups.some(({ token }) => token === group.token);
        if (this.#log !== undefined && (isMissing || cause === undefined))
          await installOthers(service, group, this.#log, groups);
        if (isMissing)
          await install(
            service,
            (await findGroup(service, group.name, group.token)).group,
            this.#log,
          );
        this.#applied = 0;
        this.#state = 'idle';
        return onChange();
      } catch (next) {
        if (hasCode(next, 'STREAM_NOT_FOUND')) return onDeleted(next);
        error = next;
      }
    }
  }

  #reportDropped(bytes: number): void {
    const { clock, group, report } = this.#context;
    if (clock.monotonicMs() - this.#droppedReportedMs < droppedReportMs) return;
    this.#droppedReportedMs = clock.monotonicMs();
    const message = `consumer group ${group.name} fell behind the size or age limit of a stream, and skipped ${bytes} bytes; add workers or use higher limits, and see 'loglog groups show ${group.name}' for the total`;
    report(new LogLogError('OFFSET_TRIMMED', message));
  }

  /** Once per outage and error code. */
  #report(error: unknown): void {
    const { code } = asLogLogError(callError(error));
    if (this.#reported.has(code) || this.#context.stopped.aborted) return;
    this.#reported.add(code);
    this.#context.report(error);
  }
}
