/** What a consumer reads, and where it keeps its cursor: a log (log-source.ts) or a feed (streams/api/feed-source.ts). */
import type { ChainPoint } from '../../proto/chain-point.js';
import type {
  ConsumerFailure,
  HoldCursorReply,
  HoldCursorRequest,
} from '../../proto/cursor-lease.js';
import type { LogLogError } from '../../proto/errors.js';
import type { Environment } from '../cluster/cluster-view.js';
import type { NamedCursor } from './cursor-commands.js';

/** An offset of a log, or a position of a feed. Within one history, both compare with `<`. */
export type Place = number | string;

/** A place, and for a log what ties it to its history. */
export interface Mark<At extends Place> {
  readonly offset: At;
  readonly point?: ChainPoint | undefined;
}

/** What the handlers of both sources receive. */
export interface Attempt {
  readonly attempt: number;
  readonly signal: AbortSignal;
}

/** An entry that a consumer has read. */
export interface Pending<At extends Place, Delivery extends Attempt> {
  /** Identifies the entry in a failure. */
  readonly offset: At;
  /** Where the cursor is after the entry. */
  readonly end: At;
  readonly point: ChainPoint | undefined;
  /** The same place, as a checkpoint stores it. */
  readonly position: string;
  /** False for a stretch without an entry, which only moves the cursor. */
  readonly isEntry: boolean;
  /** Without a checkpoint, `transaction` is undefined. */
  deliveryOf(attempt: number, signal: AbortSignal, transaction: unknown): Delivery;
}

export interface PendingPage<At extends Place, Delivery extends Attempt> {
  /** True if the page is empty because nothing follows. */
  readonly isIdle?: boolean;
  next(): Pending<At, Delivery> | undefined;
}

export interface PageReader<At extends Place, Delivery extends Attempt> {
  /** Waits for entries, and may return an empty page meanwhile. Resolves with undefined at the end of the range. */
  next(): Promise<PendingPage<At, Delivery> | undefined>;
  close(): void;
}

export interface ReadRange<At extends Place> {
  readonly from: At;
  /** Without it, the read never ends. */
  readonly to: At | undefined;
  readonly lineage: number;
}

export type HoldRequest<At extends Place> = Omit<HoldCursorRequest<At>, 'name' | 'clusterId'> & {
  /** The caller has a reason to doubt that the holder is alive; see state/feed-cursors.ts. */
  readonly challenges?: boolean;
};

/** When a successful request was sent, by this process's monotonic clock, and the lease that it asked for. */
export interface Renewal {
  readonly sentAtMs: number;
  readonly leaseMs: number;
}

export type LeaseReply<At extends Place> = HoldCursorReply<At> & Renewal;

export interface SourceEnd<At extends Place> {
  /** After the last entry. */
  readonly end: At;
  readonly lineage: number;
}

/** A cursor as it was last seen, and the end of the entries when its consumer started. */
export interface KnownCursor<At extends Place> extends SourceEnd<At> {
  readonly offset: At;
  /** Whether a failure is stored with the cursor, which only a holder removes. */
  readonly hasFailure?: boolean;
}

/** What the current or last holder of a cursor has reported. */
export interface HolderReport<At extends Place> {
  readonly hasCheckpoint?: boolean | undefined;
  readonly failure?: ConsumerFailure<At> | undefined;
}

/** Every call is repeated through outages until its signal is aborted. */
export interface Source<At extends Place, Delivery extends Attempt> {
  readonly environment: Environment;
  readonly cursor: NamedCursor;
  /** The view of the log, or the streams. Consumers with the same owner and cursor replace each other. */
  readonly owner: object;
  /** Aborted when the owner is closed. */
  readonly closing: AbortSignal;
  /** Names the source in a checkpoint. It omits the cluster, so that another cluster finds the position, and rejects it. */
  readonly key: string;
  /** Creates the cursor where the consumer's options say, unless it exists. */
  ensureCursor(signal: AbortSignal): Promise<KnownCursor<At>>;
  /** Creates a cursor that a restore has lost. Its consumer had reached `offset`. */
  recreateCursor(offset: At, signal: AbortSignal): Promise<void>;
  /** Undefined if it does not exist. */
  readCursor(signal: AbortSignal): Promise<At | undefined>;
  /** Undefined if the cursor does not exist. */
  readReport(signal: AbortSignal): Promise<HolderReport<At> | undefined>;
  /** `request` is called for each attempt. */
  hold(request: () => HoldRequest<At>, signal: AbortSignal): Promise<LeaseReply<At>>;
  /** Includes everything that was committed before the call. */
  end(signal: AbortSignal): Promise<SourceEnd<At>>;
  read(range: ReadRange<At>, signal: AbortSignal): PageReader<At, Delivery>;
  /** Whether no entry lies after `offset` up to `end`. Throws OFFSET_TRIMMED if the next one has been removed. */
  hasReached(offset: At, end: At, signal: AbortSignal): Promise<boolean>;
  /** The position of an offset. Without one, the position at which the consumer's options begin. */
  positionOf(offset: At | undefined, signal: AbortSignal): Promise<string>;
  /** Throws unless a read can resume at the position. */
  resolve(position: string, signal: AbortSignal): Promise<Mark<At>>;
  /** Adds the operator's remedy to an error of a read. */
  explained(error: LogLogError): LogLogError;
  /** Whether an operator may skip the next entry when it cannot be read. */
  readonly skipsUnreadable: boolean;
}
