/** The commands that gateways write to the log: a line of JSON in the terms of the protocol, followed by the payload. */
import { streamAppends } from '../../proto/buffer-owners.js';
import { LogLogError } from '../../proto/errors.js';
import type { FeedCursorCommand } from './feed-cursors.js';
import type { GroupCommand } from './group-commands.js';
import type { WorkCommand } from './leases.js';
import type { RestoredCommand } from './lineages.js';
import type { PackCommand } from './packing.js';
import type { Point } from './stamps.js';
import type { ProducerRequest, StreamError, CreateRequest } from './stream-record.js';

export const machineName = 'streams';

/** A position that depends on tiered data, which `apply` cannot read. It holds while `id` and `start` are unchanged. */
export interface ResolvedPosition extends Point {
  readonly id: number;
  readonly start: number;
}

/** A call of a session; see sessions.ts. */
export type Ticket = readonly [session: string, number: number];

/** Machine version 5: the fields of a forwarded write. */
export interface Ticketed {
  readonly ticket?: Ticket | undefined;
  /** The index of the write in its call. */
  readonly slot?: number | undefined;
}

export interface RevokeCommand {
  readonly op: 'revoke';
  readonly revoked: Ticket;
}

/** Machine version 6: adds or removes the feed of a prefix. */
export interface FeedCommand {
  readonly op: 'feed';
  readonly prefix: string;
  readonly exists: boolean;
}

/** Machine version 8: indexes appends from before a feed (feed-backfill.ts). The payload has their entries. */
export interface BackfillCommand {
  readonly op: 'backfill';
  /** The id of the feed. */
  readonly feed: number;
  /** The command has all appends with places from `from` up to `to`. Without `to`, it is the last. */
  readonly from: number;
  readonly to: number | undefined;
  /** Whether any stream of the feed has data from before version 8. */
  readonly hasUnstamped: boolean;
}

/** Machine version 6: store keys that have remnants of deleted streams (purge.ts). */
export interface PurgeCommand {
  readonly op: 'purge';
  readonly keys: readonly string[];
  /** Machine version 7: the ids of the removed streams that the sessions among the keys have results of. */
  readonly removed?: readonly number[];
}

/** Machine version 7: overwrites or removes the unreadable data in some chunks of a stream (blanking.ts). */
export interface BlankCommand {
  readonly op: 'blank';
  readonly path: string;
  /** The paths of the stream's forks, and of theirs. */
  readonly forks: readonly string[];
  /** The positions at which the chunks start. */
  readonly chunks: readonly number[];
}

export interface CreateCommand extends CreateRequest {
  readonly op: 'create';
  readonly path: string;
  /** If it is absent, a fork inherits the content type of its source. */
  readonly contentType?: string | undefined;
  readonly isClosed: boolean;
  /** Machine version 3: starts a writer's lease. */
  readonly leaseMs?: number | undefined;
  /** The cut in the source. */
  readonly resolved?: ResolvedPosition | undefined;
}

export interface AppendCommand extends Ticketed {
  readonly op: 'append';
  readonly path: string;
  readonly contentType?: string | undefined;
  readonly closes: boolean;
  readonly producer?: ProducerRequest | undefined;
  /** `Stream-Seq`. */
  readonly sequence?: string | undefined;
  /** The offset at which the stream must end. */
  readonly ifMatch?: string | undefined;
  /** Machine version 6: creates the stream, and fails if it exists. */
  readonly isFirst?: true | undefined;
  /** Trims everything before this offset. */
  readonly trimBefore?: string | undefined;
  /** Machine version 3: starts or renews a writer's lease, or ends it if 0. */
  readonly leaseMs?: number | undefined;
  /** Machine version 3: with `closes`, the stream is incomplete. */
  readonly error?: StreamError | undefined;
  /** The position of `trimBefore`. */
  readonly resolved?: ResolvedPosition | undefined;
}

/** Expires a stream, its aged appends or its writer's lease if that is due. With `isRead`, it also renews the stream's TTL. */
export interface TouchCommand {
  readonly op: 'touch';
  readonly path: string;
  readonly isRead: boolean;
}

export interface DeleteCommand {
  readonly op: 'delete';
  readonly path: string;
  /** Machine version 8: the offset at which the stream must end. */
  readonly ifMatch?: string | undefined;
}

export type StreamCommand = Ticketed &
  (CreateCommand | AppendCommand | TouchCommand | DeleteCommand);

/** Appends that succeed or fail separately. The payload is their data, in order. */
export interface BatchCommand {
  readonly op: 'batch';
  readonly settings: readonly Omit<AppendCommand, 'op' | 'path' | 'slot'>[];
  /** `settings` is an index: consecutive appends usually have the same. */
  readonly items: readonly (readonly [
    path: string,
    length: number,
    settings: number,
    slot?: number,
  ])[];
}

export interface AtomicItem {
  readonly path: string;
  readonly length: number;
  /** Absent in a request, the gateway fills in that of the stream. */
  readonly contentType?: string | undefined;
  /** The offset at which the stream must end, or null to create it. */
  readonly expect?: string | null | undefined;
}

/** Machine version 8: appends that succeed or fail together. The payload is their data, in order. */
export interface AtomicCommand {
  readonly op: 'atomic';
  readonly items: readonly AtomicItem[];
}

export interface ConsumerCommand {
  readonly op: 'consumer';
  readonly path: string;
  readonly id: number;
  readonly name: string;
  /** Undefined removes the consumer. */
  readonly position: number | undefined;
  /** Machine version 8: the check at the position. */
  readonly check?: number | undefined;
}

/** The result of a reducer for the messages before `position`. */
export interface Checkpoint {
  readonly position: number;
  /** With the version, identifies the reducer. */
  readonly prefix: string;
  readonly version: number;
  /** JSON text. */
  readonly state: string;
  /** What `state` cannot express (exact-state.ts). */
  readonly exact?: string | undefined;
}

export interface CheckpointCommand {
  readonly op: 'checkpoint';
  readonly path: string;
  readonly id: number;
  readonly checkpoint: Checkpoint;
}

/** Records whether a prefix has a reducer. */
export interface BindCommand {
  readonly op: 'bind';
  readonly prefix: string;
  readonly isBound: boolean;
}

/** Enables tiering. */
export interface TierCommand {
  readonly op: 'tier';
}

/** The logs over which the streams under a prefix are spread. */
export interface Route {
  readonly prefix: string;
  readonly logs: readonly string[];
}

export interface RouteCommand {
  readonly op: 'route';
  readonly route: Route;
}

/** The commands that machine version 1 lacks. */
export type ExtendedCommand =
  ConsumerCommand | CheckpointCommand | BindCommand | TierCommand | RouteCommand;

/** The machine version from which extended commands take effect. */
export const extendedVersion = 2;

/** The machine version that adds batches, consumer groups and writer leases. */
export const groupsVersion = 3;

/** The machine version that adds limits per stream, and removes more of what is no longer needed. */
export const limitsVersion = 4;

/** The machine version that adds sessions. */
export const sessionsVersion = 5;

/** The machine version that adds feeds, the creation of a stream by its first append, and shifted ids. */
export const feedsVersion = 6;

/** The machine version that erases dropped data from chunks and feeds, and removed streams from sessions. */
export const blankingVersion = 7;

/** The machine version that stamps appends, records the gaps of feeds, and orders the earlier appends of a new feed. */
export const stampsVersion = 8;

/** The version at which new commands are written. */
export const currentVersion: number = stampsVersion;

export type AnyCommand = Ticketed &
  (
    | StreamCommand
    | BatchCommand
    | AtomicCommand
    | GroupCommand
    | WorkCommand
    | PackCommand
    | ExtendedCommand
    | RevokeCommand
    | RestoredCommand
    | FeedCommand
    | BackfillCommand
    | FeedCursorCommand
    | PurgeCommand
    | BlankCommand
  );

/** The format of a command. A replica applies none whose format it does not know. */
const version = 1;

const lineStart = `{"version":${version},`;
const lineEnd = 0x0a;

export function encodeCommand(command: AnyCommand, ...payload: readonly Buffer[]): Buffer {
  const line = lineStart + JSON.stringify(command).slice(1);
  const end = Buffer.byteLength(line);
  const entry = streamAppends.allocate(payload.reduce((sum, { length }) => sum + length, end + 1));
  entry.write(line);
  entry[end] = lineEnd;
  let at = end + 1;
  for (const bytes of payload) {
    entry.set(bytes, at);
    at += bytes.length;
  }
  return entry;
}

export function decodeCommand(entry: Buffer): { command: AnyCommand; bytes: Buffer } {
  const end = entry.indexOf(lineEnd);
  const command = JSON.parse(entry.toString('utf8', 0, end)) as AnyCommand & {
    version: number | undefined;
  };
  const { version: written } = command;
  // Parts of a command are stored, and JSON omits an undefined field.
  command.version = undefined;
  // Skipping it would make this node differ from the others.
  if (written !== version) {
    throw new LogLogError(
      'FORMAT_UNKNOWN',
      `stream command version ${written} is not supported (expected ${version}); upgrade LogLog on this node`,
    );
  }
  return { command, bytes: entry.subarray(end + 1) };
}
