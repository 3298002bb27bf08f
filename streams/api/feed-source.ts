/** A feed as the source of a consumer (client/consume/source.ts). The streams machine keeps its cursor (state/feed-cursors.ts). */
import type { Environment } from '../../client/cluster/cluster-view.js';
import type { NamedCursor } from '../../client/consume/cursor-commands.js';
import { cursorTitle, missedAppends } from '../../client/consume/cursor-commands.js';
import type {
  HolderReport,
  HoldRequest,
  KnownCursor,
  LeaseReply,
  Mark,
  PageReader,
  Pending,
  PendingPage,
  ReadRange,
  Source,
  SourceEnd,
} from '../../client/consume/source.js';
import { reasonOf, Scope, sleep, untilAborted } from '../../common/call-scope.js';
import { noteDelivery } from '../../common/keep-alive.js';
import { LogLogError } from '../../proto/errors.js';
import type { FeedCursorState } from '../service/feed-consumers.js';
import type { FeedPage, FeedRange } from '../service/feed-reads.js';
import type { StreamService } from '../service/stream-service.js';
import type { CursorChange } from '../state/feed-cursors.js';
import { entriesIn } from '../state/feed-entries.js';
import { FeedPositions, isPosition, withHorizon } from '../state/feed-positions.js';
import { throwCallError } from './call-errors.js';
import { throughOutages } from './direct-reads.js';
import type { FeedDelivery, FeedEntry, FeedReadOptions } from './feed-options.js';
import { entryOf, locate, skipsTrimmed } from './feed-pages.js';

/** How often a standby reads the cursor. */
const standbyPollMs = 500;

type Placement = Pick<FeedReadOptions, 'from' | 'since' | 'last'>;

export class FeedSource implements Source<string, FeedDelivery> {
  readonly owner: StreamService;
  readonly cursor: NamedCursor;
  readonly environment: Environment;
  readonly closing: AbortSignal;
  readonly key: string;
  readonly skipsUnreadable = false;
  readonly #prefix: string;
  readonly #placement: Placement;

  constructor(service: StreamService, prefix: string, name: string, placement: Placement) {
    this.owner = service;
    this.cursor = { name, feed: prefix };
    this.environment = service.client.environment;
    this.closing = service.closing;
    this.key = `feed:${prefix}`;
    this.#prefix = prefix;
    this.#placement = placement;
  }

  async ensureCursor(signal: AbortSignal): Promise<KnownCursor<string>> {
    const end = await this.end(signal);
    for (;;) {
      const { position: offset, failure } = (await this.#state(signal)).state?.cursor ?? {};
      if (offset !== undefined) return { ...end, offset, hasFailure: failure !== undefined };
      const { from: position } = await this.#locate(this.#placement, signal);
      const start = { position, skipsTrimmed: skipsTrimmed(this.#placement) };
      await this.change({ action: 'create', ...start }, signal);
    }
  }

  /** The restore may have lost the feed too. */
  async recreateCursor(offset: string, signal: AbortSignal): Promise<void> {
    const [{ perform }, prefix] = [this.owner, this.#prefix];
    await this.#repeated(() => perform('record', { op: 'feed', prefix, exists: true }), signal);
    await this.end(signal);
    const { position } = await this.#repeated(
      () => perform('restoredPosition', { prefix, position: offset }),
      signal,
    );
    await this.change({ action: 'create', position, skipsTrimmed: true }, signal);
  }

  async readCursor(signal: AbortSignal): Promise<string | undefined> {
    return (await this.#state(signal)).state?.cursor.position;
  }

  async readReport(signal: AbortSignal): Promise<HolderReport<string> | undefined> {
    return (await this.#state(signal)).state?.cursor;
  }

  async hold(next: () => HoldRequest<string>, signal: AbortSignal): Promise<LeaseReply<string>> {
    const { clock } = this.environment;
    const { waitMs = 0, challenges = false, ...request } = next();
    if (waitMs > 0) await sleep(clock, Math.min(waitMs, standbyPollMs), signal);
    const sentAtMs = clock.monotonicMs();
    let found = request.move === undefined ? await this.#state(signal) : undefined;
    if (found === undefined || (found.state && mustWrite(found.state, request, challenges))) {
      await this.change({ action: 'hold', request }, signal).catch(unlessNoFeed);
      found = await this.#state(signal);
    }
    const { lineage, state } = found;
    return {
      lineage,
      sentAtMs,
      leaseMs: request.leaseMs,
      ...(state && decisionOf(state, request)),
    };
  }

  async change(change: CursorChange, signal: AbortSignal): Promise<void> {
    const command = {
      op: 'cursor',
      prefix: this.#prefix,
      name: this.cursor.name,
      ...change,
    } as const;
    await this.#repeated(() => this.owner.perform('changeFeedCursor', command), signal);
  }

  async end(signal: AbortSignal): Promise<SourceEnd<string>> {
    const { to, lineage } = await this.#locate({}, signal);
    return { end: to, lineage };
  }

  read({ from, to }: ReadRange<string>, signal: AbortSignal): PageReader<string, FeedDelivery> {
    const scope = new Scope(this.environment.clock, 'reading', {}, signal);
    const nextPage = (): Promise<FeedPage> =>
      this.#page(after, to, Number.MAX_SAFE_INTEGER, scope.signal);
    let [after, isDone] = [from, false];
    let ahead: Promise<FeedPage> | undefined;
    return {
      next: async () => {
        if (isDone) return undefined;
        const page = await (ahead ?? nextPage());
        if (page.bytes.length > 0) noteDelivery();
        const pending = pendingIn(page, after);
        [after, isDone] = [page.next, page.isLast && to !== undefined];
        // The replica reads the next page while the handler processes this one.
        ahead = page.isLast ? undefined : nextPage();
        ahead?.catch(() => {}); // the consumer may end before it needs that page
        return pending;
      },
      close: () => scope.abort(new LogLogError('CANCELLED', 'the read has ended')),
    };
  }

  async hasReached(offset: string, end: string, signal: AbortSignal): Promise<boolean> {
    if (offset >= end) return true;
    const { bytes, isLast } = await this.#page(offset, end, 1, signal);
    return bytes.length === 0 && isLast;
  }

  async positionOf(offset: string | undefined, signal: AbortSignal): Promise<string> {
    if (offset !== undefined) return offset;
    const { from, horizon } = await this.#locate(this.#placement, signal);
    return skipsTrimmed(this.#placement) ? withHorizon(from, horizon) : from;
  }

  async resolve(position: string, signal: AbortSignal): Promise<Mark<string>> {
    if (isPosition(position))
      return { offset: (await this.#locate({ from: position }, signal)).from };
    const message = `the checkpoint of ${cursorTitle(this.cursor)} is not a position of a feed; return exactly the string that was saved`;
    throw new LogLogError('OFFSET_INVALID', message);
  }

  explained(error: LogLogError): LogLogError {
    const { code, position } = error;
    if (code !== 'OFFSET_TRIMMED' || position === undefined) return error;
    return new LogLogError(code, `${cursorTitle(this.cursor)} ${missedAppends(this.cursor)}`, {
      position,
    });
  }

  #state(signal: AbortSignal): Promise<{ lineage: number; state?: FeedCursorState | undefined }> {
    const request = { prefix: this.#prefix, name: this.cursor.name };
    return this.#repeated(() => this.owner.perform('feedCursor', request), signal);
  }

  #locate(placement: Placement, signal: AbortSignal): Promise<FeedRange> {
    return this.#repeated(() => locate(this.owner, this.#prefix, placement, signal), signal);
  }

  #page(
    after: string,
    to: string | undefined,
    limit: number,
    signal: AbortSignal,
  ): Promise<FeedPage> {
    const request = { prefix: this.#prefix, after, to, limit };
    return this.#repeated(() => this.owner.perform('feedPage', request, signal), signal);
  }

  #repeated<Result>(call: () => Promise<Result>, signal: AbortSignal): Promise<Result> {
    const attempt = async (): Promise<Result> => {
      if (signal.aborted) throw new LogLogError('CANCELLED', reasonOf(signal).message);
      return call();
    };
    return untilAborted(throughOutages(this.owner, attempt), signal).catch(throwCallError);
  }
}

/** A missing feed has no cursor, which the next read reports. */
function unlessNoFeed(error: unknown): void {
  if (!(error instanceof LogLogError) || error.code !== 'STREAM_NOT_FOUND') throw error;
}

/** For a request without a move. An idle holder, and a standby that cannot take over yet, write nothing. */
function mustWrite(
  state: FeedCursorState,
  request: HoldRequest<string>,
  challenges: boolean,
): boolean {
  const { cursor, isIdle, isEndless, leaseLeftMs } = state;
  const { lease } = cursor;
  const { session, epoch, leaseMs, failure, release = false } = request;
  if (lease?.session !== session)
    return !release && epoch === undefined && (leaseLeftMs === 0 || (isEndless && challenges));
  if (release || epoch === undefined) return true;
  const isCurrent =
    lease.leaseMs === leaseMs && JSON.stringify(failure) === JSON.stringify(cursor.failure);
  return lease.epoch === epoch && !(isIdle && isEndless && isCurrent);
}

function decisionOf(
  { cursor, leaseLeftMs }: FeedCursorState,
  { session, epoch }: HoldRequest<string>,
): Omit<LeaseReply<string>, 'lineage' | 'sentAtMs' | 'leaseMs'> {
  const { position: offset, lease, crashes } = cursor;
  if (lease === undefined) return { offset };
  if (lease.session !== session) return { offset, holder: { process: lease.process, leaseLeftMs } };
  if (lease.movedTo !== undefined) return { offset: lease.movedTo, isMoved: true };
  if (lease.epoch === 0) return { offset };
  return (epoch ?? lease.epoch) === lease.epoch
    ? { offset, epoch: lease.epoch, crashes }
    : { offset };
}

/** The page ends with a stretch without entries if it has passed appends that no longer exist. */
function pendingIn(page: FeedPage, after: string): PendingPage<string, FeedDelivery> {
  const positions = new FeedPositions(page.feed, page.lineages);
  const entries = entriesIn(page.bytes).values();
  let reached = after;
  return {
    isIdle: page.isLast && page.bytes.length === 0,
    next() {
      const { value: stored } = entries.next();
      if (stored === undefined && page.next <= reached) return undefined;
      const entry = stored && entryOf(stored, positions, page.horizon);
      return new PendingAppend((reached = entry?.position ?? page.next), entry, page.horizon > 0);
    },
  };
}

class PendingAppend implements Pending<string, FeedDelivery> {
  readonly offset: string;
  readonly end: string;
  readonly position: string;
  readonly point: undefined;
  readonly isEntry: boolean;
  readonly #entry: FeedEntry | undefined;
  readonly #mayHaveHorizon: boolean;

  constructor(position: string, entry: FeedEntry | undefined, mayHaveHorizon: boolean) {
    this.offset = this.end = this.position = position;
    this.isEntry = entry !== undefined;
    this.#entry = entry;
    this.#mayHaveHorizon = mayHaveHorizon;
  }

  deliveryOf(attempt: number, signal: AbortSignal, transaction: unknown): FeedDelivery {
    const { position } = this;
    // A search would join the parts of the string, which most handlers never read.
    const horizonAt = this.#mayHaveHorizon ? position.indexOf('t') : -1;
    const id = horizonAt < 0 ? position : position.slice(0, horizonAt);
    const { path, time, nextOffset, data, messages } = this.#entry as FeedEntry;
    const delivery = {
      path,
      position,
      time,
      nextOffset,
      data,
      messages,
      id,
      attempt,
      signal,
      transaction,
    };
    return delivery as FeedDelivery;
  }
}
