/**
 * What the page and the server exchange over the WebSocket, as JSON. Both come from the same build, so this is not a
 * public interface. The page opens queries, and requests each further result when it has processed the previous one.
 */
import type { ConsumerRow, Consumers } from '../../client/checks/consumer-rows.js';
import type { DataKind } from '../../common/data-kind.js';
import type { GroupLag } from '../../common/group-lag.js';
import type { LogCondition, NodeRole, Retention } from '../../common/wording.js';
import type { FeedSummary } from '../../proto/feed-summary.js';
import type { QueueSummary } from '../../proto/job-summary.js';
import type { SpaceStatus } from '../../proto/space.js';
import type { FindingKind } from '../../client/checks/finding-kinds.js';

/** Entries in one view of a log, streams in one page of the list, and matches of one search. */
export const rowsMax = 100;

/** The part of an entry or stream that is displayed at a time. */
export const sliceBytesMax = 64 * 1024;

/** A search stops after the read that reaches this size. The user can continue it. */
export const searchBytesMax = 64 * 2 ** 20;

/** The part of a dead letter that is displayed. */
export const letterPreviewBytesMax = 1024;

export const searchTextLengthMax = 256;

/** The machine of keys, locks and jobs. Its entries contain their values. */
export const recordsMachine = 'loglog/jobs';

/** `machineLogName`, whose module the page cannot load. */
export const reservedLog = '_machines';

/** The server sends a message at least this often. */
export const heartbeatMs = 1000;

/** The page marks what it shows as outdated if a refresh takes longer than this. */
export const overdueMs = 5000;

/** `log` is empty for the default log. */
export interface Queries {
  overview: { input: object; result: Overview };
  consumers: { input: object; result: Consumers & { readonly count: number } };
  cursors: { input: { log: string }; result: readonly CursorRow[] };
  /** Follows the log unless a position is given. */
  entries: { input: { log: string } & Position; result: EntryRange };
  entry: { input: { log: string; offset: number; at: number }; result: EntryDetails };
  search: {
    input: { log: string; text: string; from: number };
    result: SearchProgress<EntryMatch, number>;
  };
  streams: { input: { prefix: string; after?: string | undefined }; result: StreamPage };
  stream: { input: { path: string }; result: StreamDetails };
  /** The range that starts at the place, or with `isBefore` ends there. */
  streamData: { input: { path: string; isBefore?: boolean } & StreamPlace; result: StreamRange };
  streamTail: { input: { path: string }; result: StreamUpdate };
  streamSearch: {
    input: { path: string; text: string } & StreamPlace;
    result: SearchProgress<StreamMatch, StreamPlace>;
  };
  feeds: { input: object; result: readonly FeedSummary[] };
  feed: { input: { prefix: string }; result: FeedSummary };
  /** The newest appends, oldest first. */
  feedEvents: { input: { prefix: string }; result: FeedEvents };
  feedEvent: { input: { prefix: string; position: string; at: number }; result: FeedEventDetails };
  groups: { input: object; result: GroupList };
  group: { input: { name: string }; result: GroupDetails };
  queues: { input: ListPosition; result: ListPage<QueueSummary> };
  jobs: { input: { queue: string; state: string; after?: string | undefined }; result: JobPage };
  job: { input: { queue: string; id: string }; result: JobView | null };
  /** Besides `entry`, only `jobValue` and `keyValue` send a value, and the page asks for them only after a click. */
  jobValue: {
    input: { queue: string; id: string; field: string; at: number };
    result: StoredValue | null;
  };
  keys: { input: ListPosition; result: ListPage<KeyView> };
  key: { input: { key: string }; result: KeyView | null };
  keyValue: { input: { key: string; at: number }; result: StoredValue | null };
  locks: { input: ListPosition; result: ListPage<LockView> };
}

export type QueryName = keyof Queries;
export type InputOf<Name extends QueryName> = Queries[Name]['input'];
export type ResultOf<Name extends QueryName> = Queries[Name]['result'];

export type ToServer =
  | { readonly type: 'hello'; readonly token?: string | undefined }
  | { readonly type: 'open'; readonly id: number; readonly name: QueryName; readonly input: object }
  | { readonly type: 'next' | 'cancel'; readonly id: number };

export type ToPage =
  | { readonly type: 'welcome'; readonly welcome: Welcome }
  | { readonly type: 'heartbeat' }
  | { readonly type: 'result'; readonly id: number; readonly result: unknown }
  | { readonly type: 'failed'; readonly id: number; readonly failure: Failure }
  /** The next result has taken `overdueMs` so far. The query continues. */
  | { readonly type: 'overdue'; readonly id: number }
  /** The server closes the connection. */
  | { readonly type: 'refused'; readonly failure: Failure };

export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly isTemporary: boolean;
  /** The log, stream, group or offset does not exist, but it may later. */
  readonly isMissing: boolean;
}

export interface Welcome {
  /** Absent if the console cannot find it out. */
  readonly clusterName?: string | undefined;
  /** Shell text with which a command selects what the console shows, such as `--data /srv/copy`. */
  readonly target: string;
  /** Absent if the node does not authenticate clients. */
  readonly client?: string | undefined;
  /** Set for a client that may only use the streams with these prefixes. */
  readonly streamPrefixes?: readonly string[] | undefined;
}

export interface Overview {
  readonly timeMs: number;
  readonly term: number;
  readonly nodes: readonly NodeRow[];
  /** While no node is reachable, the logs that were last known. */
  readonly logs: readonly LogRow[];
  /** A phrase that says how many hosts may be lost. */
  readonly faultTolerance: string;
  readonly findings: readonly FindingGroup[];
}

export interface NodeRow {
  readonly id: string;
  readonly address?: string | undefined;
  readonly zone?: string | undefined;
  /** In the default log. */
  readonly role: NodeRole;
  readonly version?: string;
  readonly diskFreeBytes?: number;
  readonly diskTotalBytes?: number;
  readonly certificateExpiryMs?: number;
  readonly commits?: number;
  readonly commitMicros?: number;
  readonly syncs?: number;
  readonly syncMicros?: number;
}

export interface LogRow {
  readonly name: string;
  readonly state: LogCondition;
  /** The prefix of the streams that a shard serves. */
  readonly prefix?: string | undefined;
  readonly leader?: string | undefined;
  /** Absent, like `bytes`, if the console has not seen a replica running. */
  readonly commitOffset?: number | undefined;
  /** On the disk of the largest replica. */
  readonly bytes?: number | undefined;
  /** Set while no replica is running: when `commitOffset`, `bytes` and `space` were reported. */
  readonly asOfMs?: number | undefined;
  readonly replicas: readonly ReplicaRow[];
  /** Absent for the default and the reserved log if the console does not know the options of the nodes. */
  readonly retention: Retention | undefined;
  readonly archive?: ArchiveLag | undefined;
  readonly space?: SpaceStatus | undefined;
}

export interface ArchiveLag {
  readonly lagMs?: number | undefined;
  readonly problem?: string | undefined;
}

export interface ReplicaRow {
  readonly node: string;
  /** Absent if the replica is not running. */
  readonly lagBytes?: number | undefined;
}

/** The findings of one kind. */
export interface FindingGroup extends FindingKind {
  /** The first ones of `count`. */
  readonly texts: readonly string[];
  readonly count: number;
}

export interface CursorRow extends Pick<ConsumerRow, 'firstOffset' | 'failure' | 'hasCheckpoint'> {
  readonly name: string;
  readonly offset: number | string;
  readonly lagBytes: number;
  /** Absent for the consumer of a stream. */
  readonly oldestWaitMs?: number;
  /** Data that the consumer had not read was removed. */
  readonly hasMissed: boolean;
}

export interface FeedEventRow extends Pick<EntryRow, 'timeMs' | 'bytes' | 'kind' | 'preview'> {
  readonly path: string;
  readonly position: string;
}

export interface FeedEvents {
  readonly events: readonly FeedEventRow[];
  /** The data that was read for this result. */
  readonly scannedBytes: number;
}

export type FeedEventDetails = Slice & Pick<FeedEventRow, 'path' | 'timeMs' | 'kind'>;

export interface Position {
  readonly from?: number | undefined;
  readonly before?: number | undefined;
  readonly timeMs?: number | undefined;
}

/** Every entry whose offset is at least `from` and less than `to`. */
export interface EntryRange {
  readonly from: number;
  readonly to: number;
  readonly entries: readonly EntryRow[];
  /** Set if this range starts where the previous result of the query ended. */
  readonly continues?: boolean;
  /** Set if no entry starts at the offset that was requested. */
  readonly missed?: MissedOffset | undefined;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

export interface MissedOffset {
  readonly offset: number;
  /** The offset of the entry that contains it. */
  readonly inside?: number | undefined;
  /** The log now begins after it. */
  readonly isRemoved: boolean;
}

export interface EntryRow {
  readonly offset: number;
  readonly timeMs: number;
  readonly bytes: number;
  readonly kind: DataKind;
  /** The first bytes, in base64. */
  readonly preview: string;
  readonly record?: RecordView | undefined;
  /** Set for an entry of `recordsMachine`, whose previews are empty. */
  readonly isConcealed?: boolean;
}

export interface EntryDetails extends Slice {
  readonly timeMs: number;
  readonly kind: DataKind;
  readonly record?: RecordView | undefined;
}

/** An entry that streams or a state machine wrote. */
export interface RecordView {
  /** The first ones of `count`. */
  readonly operations: readonly OperationView[];
  readonly count: number;
}

export interface OperationView {
  readonly summary: string;
  readonly kind: DataKind;
  /** The first of its `bytes`, in base64. */
  readonly data: string;
  readonly bytes: number;
}

/** What a search has done since its previous result. */
export interface SearchProgress<Match, Place> {
  readonly matches: readonly Match[];
  readonly scannedBytes: number;
  /** A search starts again after a reconnection. */
  readonly isFirst: boolean;
  /** Where another search would continue. */
  readonly next: Place;
  /** `full` after `rowsMax` matches, and `limit` after `searchBytesMax`. */
  readonly state: 'running' | 'complete' | 'full' | 'limit';
}

/** Control characters are escaped. */
export interface Excerpt {
  readonly before: string;
  readonly match: string;
  readonly after: string;
}

export interface EntryMatch {
  readonly offset: number;
  readonly timeMs: number;
  /** The start of a slice that contains the match. A record is shown decoded only for 0. */
  readonly at: number;
  readonly excerpt: Excerpt;
}

/** A position in the displayed form of the page that is read at the offset `from`. */
export interface StreamPlace {
  readonly from: string;
  readonly at: number;
}

export interface StreamMatch extends StreamPlace {
  readonly excerpt: Excerpt;
}

export interface Slice {
  /** The position of `data` within the `bytes` of the whole. */
  readonly at: number;
  readonly bytes: number;
  /** In base64. */
  readonly data: string;
}

export interface StreamRow {
  readonly path: string;
  readonly contentType: string;
  readonly nextOffset: string;
  readonly closed: boolean;
}

export interface ListedRow extends StreamRow {
  readonly usage?: { readonly bytes: number; readonly usedMs: number; readonly hasTtl: boolean };
  /** Absent for the default log, and for a client that may not know the name. */
  readonly shard?: string | undefined;
}

export interface StreamPage {
  readonly streams: readonly ListedRow[];
  readonly hasMore: boolean;
}

export interface StreamDetails extends StreamRow {
  readonly firstOffset: string;
  readonly shard?: string | undefined;
  readonly bytes: number;
  readonly ttlSeconds?: number | undefined;
  readonly expiresMs?: number | undefined;
  readonly maxBytes?: number | undefined;
  readonly maxAgeSeconds?: number | undefined;
  readonly source?: string | undefined;
  /** Set if the stream was closed because its leased writer failed. */
  readonly error?: string | undefined;
  readonly consumers: readonly CursorRow[];
}

/** At most `sliceBytesMax` of a stream. */
export interface StreamRange {
  /** In base64. */
  readonly data: string;
  readonly start: StreamPlace;
  readonly end: StreamPlace;
  /** No data precedes it. */
  readonly isFirst: boolean;
}

/** Either replaces the range that is shown, or extends it. */
export type StreamUpdate = StreamRange | Pick<StreamRange, 'data' | 'end'>;

export interface GroupRow {
  readonly name: string;
  readonly prefix: string;
  readonly isSchedule: boolean;
  readonly onFailure: 'park' | 'skip';
  readonly trim: boolean;
  /** Absent if a log of the group cannot be read, which `problem` explains. */
  readonly lag?: GroupLag | undefined;
  readonly problem?: string | undefined;
}

export interface GroupList {
  readonly groups: readonly GroupRow[];
  /** Groups that span a log which the client may not read. */
  readonly hiddenCount: number;
}

export interface GroupDetails extends GroupRow {
  /** The first `rowsMax`. */
  readonly failures: readonly FailureRow[];
  readonly hasMore: boolean;
}

export interface FailureRow {
  readonly path: string;
  readonly offset: string;
  readonly attempts: number;
  readonly error: string;
  readonly failedMs: number;
  /** Absent for a parked stream. `preview` has the first bytes, in base64. */
  readonly letter?:
    { readonly bytes: number; readonly kind: DataKind; readonly preview: string } | undefined;
}

export interface ListPosition {
  readonly prefix: string;
  readonly after?: string | undefined;
}

/** A page may be empty although others follow. */
export interface ListPage<Item> {
  readonly items: readonly Item[];
  /** The `after` of the next page. It is opaque, and safe in a URL. */
  readonly next?: string | undefined;
}

export interface JobPage extends ListPage<JobLine> {
  /** Absent if the queue does not exist. */
  readonly queue?: QueueSummary | undefined;
  readonly state: string;
}

export interface JobLine {
  readonly id: string;
  readonly name: string;
  readonly state: string;
  readonly attemptsMade: number;
  readonly timestamp: number;
  readonly dueOn?: number | undefined;
  readonly processedOn?: number | undefined;
  readonly finishedOn?: number | undefined;
  readonly failedReason?: string | undefined;
}

export interface JobView extends JobLine {
  readonly attemptsMax: number;
  readonly processedBy?: string | undefined;
  readonly parent?: { readonly queue: string; readonly id: string } | undefined;
  readonly children: number;
  /** JSON, like `progress`. */
  readonly options: string;
  readonly progress?: string | undefined;
  readonly dataBytes: number;
  readonly returnValueBytes?: number | undefined;
  /** The latest is last. */
  readonly stacktrace: readonly string[];
  /** The last rows of `logCount`. */
  readonly logs: readonly string[];
  readonly logCount: number;
}

export interface KeyView {
  readonly key: string;
  readonly type: 'JSON' | 'bytes';
  readonly bytes: number;
  readonly version: number;
  readonly ttlMs?: number | undefined;
}

export interface StoredValue extends Slice {
  readonly kind: DataKind;
}

export interface LockView {
  readonly name: string;
  readonly holder: LockRequestView;
  /** The first ones of `waiterCount`, in the order of their turns. */
  readonly waiters: readonly LockRequestView[];
  readonly waiterCount: number;
}

export interface LockRequestView {
  readonly fence: number;
  readonly leaseLeftMs: number;
  readonly process?:
    { readonly host: string; readonly pid: number; readonly program: string } | undefined;
}
