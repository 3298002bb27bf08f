/** A log as the source of a consumer. Its leader keeps the cursor: see docs/internals/format.md#consumers. */
import { Scope } from '../../common/call-scope.js';
import { LogLogError } from '../../proto/errors.js';
import { formatPosition, isPosition, noProof, proofOf } from '../../proto/position.js';
import type { LogBounds } from '../calls.js';
import { ask, routeTo } from '../calls.js';
import type { ClusterView, Environment } from '../cluster/cluster-view.js';
import { readPosition } from '../read/cursor.js';
import { BatchFeed } from '../read/pages.js';
import type { ReadContext } from '../read/read-start.js';
import { searchIn } from '../read/read-start.js';
import { pageBytesDefault, windowFor } from '../read/read-window.js';
import { verifyPosition } from '../read/saved-position.js';
import { hasTrimmedEntries, readTrimmedPart } from '../read/trimmed-entries.js';
import { stallMsMax } from '../timing.js';
import type { LogDelivery } from './consume-options.js';
import type { NamedCursor } from './cursor-commands.js';
import { cursorTitle, missedEntries } from './cursor-commands.js';
import { readConsumers } from './cursor-repair.js';
import { EntryPage } from './entry-delivery.js';
import type { Placement } from './new-cursor.js';
import { ensureCursor, locate, recreateCursor } from './new-cursor.js';
import type {
  HolderReport,
  HoldRequest,
  KnownCursor,
  LeaseReply,
  Mark,
  PageReader,
  ReadRange,
  Source,
  SourceEnd,
} from './source.js';

export class LogSource implements Source<number, LogDelivery> {
  readonly owner: ClusterView;
  readonly cursor: NamedCursor;
  readonly environment: Environment;
  readonly closing: AbortSignal;
  readonly key: string;
  readonly skipsUnreadable = true;
  readonly #bounds: LogBounds;
  readonly #placement: Placement;

  constructor(cluster: ClusterView, bounds: LogBounds, cursor: NamedCursor, placement: Placement) {
    this.owner = cluster;
    this.cursor = cursor;
    this.environment = cluster.environment;
    this.closing = cluster.closing;
    this.key = `log:${cursor.log ?? '_default'}`;
    this.#bounds = bounds;
    this.#placement = placement;
  }

  #contextFor(signal: AbortSignal): ReadContext {
    return { cluster: this.owner, bounds: this.#bounds, signal };
  }

  async ensureCursor(signal: AbortSignal): Promise<KnownCursor<number>> {
    const context = this.#contextFor(signal);
    const { offset, known } = await ensureCursor(context, this.cursor.name, this.#placement);
    return { offset, end: known.dataEnd, lineage: known.lineage };
  }

  recreateCursor(offset: number, signal: AbortSignal): Promise<void> {
    return recreateCursor(this.#contextFor(signal), this.cursor.name, offset);
  }

  readCursor(signal: AbortSignal): Promise<number | undefined> {
    return readPosition(this.owner, this.cursor.name, signal);
  }

  async readReport(signal: AbortSignal): Promise<HolderReport<number> | undefined> {
    const cursors = await readConsumers(this.owner, signal);
    return cursors.find(({ name }) => name === this.cursor.name);
  }

  hold(request: () => HoldRequest<number>, signal: AbortSignal): Promise<LeaseReply<number>> {
    const { owner: cluster, environment } = this;
    const { waitMs = 0 } = request();
    return ask(cluster, signal, {
      what: 'holding the cursor',
      route: { type: 'leader' },
      attemptTimeoutMs: stallMsMax + waitMs,
      isWaiting: waitMs > 0,
      finalCodes: ['OFFSET_BEYOND_END'],
      ask: async (service, attempt) => {
        const [sentAtMs, { challenges: _, ...fields }] = [
          environment.clock.monotonicMs(),
          request(),
        ];
        const sent = { name: this.cursor.name, ...fields, ...cluster.identity() };
        return { ...(await service.holdCursor(sent, attempt)), sentAtMs, leaseMs: fields.leaseMs };
      },
    });
  }

  async end(signal: AbortSignal): Promise<SourceEnd<number>> {
    const { dataEnd, lineage } = await this.#bounds.end(true, signal);
    return { end: dataEnd, lineage };
  }

  read(range: ReadRange<number>, signal: AbortSignal): PageReader<number, LogDelivery> {
    const { from, to = Infinity, lineage } = range;
    const window = windowFor(to - from, pageBytesDefault);
    const options = { from, lineage, window, route: routeTo(this.#placement.node), verify: false };
    // A feed never stops listening to its signal, and each retry creates another.
    const scope = new Scope(this.environment.clock, 'reading', {}, signal);
    const feed = new BatchFeed(
      this.owner,
      this.#bounds,
      { ...options, mayBeginLater: false, skipsReclaimed: true, failsIfFull: false },
      scope.signal,
    );
    let next = from;
    return {
      async next() {
        if (next >= to) return undefined;
        const page = await feed.next();
        ({ next } = page);
        return new EntryPage(page, from, to);
      },
      close() {
        feed.close();
        scope.end();
      },
    };
  }

  async hasReached(offset: number, end: number, signal: AbortSignal): Promise<boolean> {
    if (offset >= end) return true;
    const known = await this.#bounds.readable(signal);
    const firstOffset = await searchIn(this.#contextFor(signal), {}, known).start();
    if (offset >= firstOffset) return false;
    if (!(await hasTrimmedEntries(this.owner, offset, firstOffset, signal))) return false;
    throw new LogLogError('OFFSET_TRIMMED', `offset ${offset} has been trimmed`, { firstOffset });
  }

  async positionOf(wanted: number | undefined, signal: AbortSignal): Promise<string> {
    const context = this.#contextFor(signal);
    const known = await this.#bounds.end(true, signal);
    const placement = wanted === undefined ? this.#placement : { from: wanted };
    const { offset, point } = await locate(context, placement, known);
    // Unlike a later offset, the end of the entries can still be verified after a trim.
    if (offset >= known.dataEnd) return known.position;
    const before =
      point ??
      (offset > 0 ? (await readTrimmedPart(this.owner, offset, signal)).firstPoint : undefined);
    return formatPosition(
      this.owner.clusterId ?? '',
      offset,
      before ? proofOf(before.chain) : noProof,
    );
  }

  async resolve(position: string, signal: AbortSignal): Promise<Mark<number>> {
    if (isPosition(position)) return verifyPosition(this.#contextFor(signal), position);
    const message = `the checkpoint of ${cursorTitle(this.cursor)} is not a position of a log; return exactly the string that was saved`;
    throw new LogLogError('OFFSET_INVALID', message);
  }

  explained(error: LogLogError): LogLogError {
    const { code, firstOffset } = error;
    if (code !== 'OFFSET_TRIMMED' || firstOffset === undefined) return error;
    const message = `${cursorTitle(this.cursor)} ${missedEntries(this.cursor, firstOffset)}`;
    return new LogLogError(code, message, { firstOffset });
  }
}
