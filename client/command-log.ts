/**
 * The narrow interface between a state machine and its log: propose a command, and receive the committed batches in log
 * order. On a node, both reach the replica in the same thread by direct calls.
 *
 * It bypasses the checks of arguments, the promises and the iterators of the public client. Deduplication and failover
 * remain those of `Producer`, and the verification of pages and of their history remains that of `BatchFeed`.
 */
import type { Scope } from '../common/call-scope.js';
import { BatchReader } from '../proto/batch-reader.js';
import { portReplies } from '../proto/buffer-owners.js';
import type { ChainPoint } from '../proto/chain-point.js';
import type { Entry } from '../proto/entries.js';
import { Entries } from '../proto/entries.js';
import { LogLogError } from '../proto/errors.js';
import { isOldRecord } from '../proto/machine-entries.js';
import type { LogBounds } from './calls.js';
import { routeTo } from './calls.js';
import type { ClusterView } from './cluster/cluster-view.js';
import type { FeedPage } from './read/pages.js';
import { BatchFeed } from './read/pages.js';
import { pageBytesDefault, windowFor } from './read/read-window.js';
import type { PageScheduler } from './read/tail-pages.js';
import type { Proposal } from './write/writer.js';

export interface CommandLog {
  /** Appends an entry exactly once, after the earlier proposals and appends of this client. */
  propose(this: void, entry: Buffer, proposal: Proposal): void;
  /** The caller must close the result. */
  follow(start: FollowStart, signal: AbortSignal): CommittedPages;
}

export interface FollowStart {
  /** The offset of the first entry, which may lie inside a batch. */
  readonly from: number;
  /** Reading fails with HISTORY_CHANGED in another lineage, or unless the first batch adjoins the point. */
  readonly lineage: number | undefined;
  readonly point: ChainPoint | undefined;
  /** The node to read from; any node if undefined. */
  readonly node: string | undefined;
  /** Whether another node may currently be read, if `node` is impaired. */
  readonly mayLeaveNode: () => boolean;
  readonly schedulePage: PageScheduler | undefined;
}

export interface CommittedBatch {
  readonly term: number;
  /** The end of the batch. */
  readonly point: ChainPoint;
  /** Empty for a batch of the log itself. The data is valid only until the next page is requested. */
  readonly entries: readonly Entry[];
}

export interface CommittedPage {
  readonly batches: readonly CommittedBatch[];
  /** The end of the page, if the node knew of no later commit. */
  readonly caughtUpAt: number | undefined;
}

/** Unlike a reader of entries, it fails with OFFSET_TRIMMED at a reclaimed part of the log. */
export class CommittedPages {
  readonly #feed: BatchFeed;
  readonly #from: number;
  readonly #scope: Scope;
  #borrowed: Buffer | undefined;

  constructor(cluster: ClusterView, bounds: LogBounds, start: FollowStart, scope: Scope) {
    const { from, lineage, point } = start;
    const options = {
      from,
      lineage,
      point,
      mayBeginLater: false,
      window: windowFor(Infinity, pageBytesDefault),
      route: routeTo(start.node, start.mayLeaveNode),
      verify: false,
      skipsReclaimed: false,
      failsIfFull: false,
      schedule: start.schedulePage,
    };
    this.#feed = new BatchFeed(cluster, bounds, options, scope.signal);
    this.#from = from;
    this.#scope = scope;
  }

  /** Whether the signal was aborted, or the client closed. */
  get hasEnded(): boolean {
    return this.#scope.reason !== undefined;
  }

  /** Waits for the next page. Resolves with undefined once `hasEnded` is true. */
  next(): Promise<CommittedPage | undefined> {
    if (this.#borrowed !== undefined) portReplies.release(this.#borrowed);
    this.#borrowed = undefined;
    return this.hasEnded
      ? Promise.resolve(undefined)
      : this.#feed.next().then(this.#decode, this.#fail);
  }

  close(): void {
    this.#feed.close();
    this.#scope.abort(new LogLogError('CLOSED', 'following has ended'));
  }

  readonly #decode = (page: FeedPage): CommittedPage => {
    const { bytes, offset, next, recordsEnd } = page;
    const source = new Entries(bytes, offset, this.#from, page.logId);
    const batches: CommittedBatch[] = [];
    for (const batch = new BatchReader(bytes); !batch.isAtEnd; batch.advance()) {
      const entries: Entry[] = [];
      if (batch.kind === 'data') source.enter(batch);
      for (const entry of source) if (!isOldRecord(entry, recordsEnd)) entries.push(entry);
      batches.push({ term: batch.term, point: batch.point(), entries });
    }
    if (next > offset) this.#borrowed = bytes;
    return { batches, caughtUpAt: next === page.commitOffset ? next : undefined };
  };

  readonly #fail = (error: unknown): undefined => {
    if (error !== this.#scope.reason) throw error;
    return undefined;
  };
}
