/** What every replica does with a command. A function of the store and the command: no clock, no randomness, no waiting. */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { BuiltInCommand, Command } from '../../machine/machine-options.js';
import { appendsIn } from './append-batch.js';
import { applyAtomic } from './atomic-appends.js';
import { applyBinding, applyCheckpoint } from './checkpoints.js';
import { applyConsumer } from './consumers.js';
import { applyBackfill } from './feed-backfill.js';
import { applyFeed } from './feed-commands.js';
import { compactFeeds } from './feed-compaction.js';
import type { FeedCursorCommand } from './feed-cursors.js';
import { applyFeedCursor } from './feed-cursors.js';
import { FeedWriter } from './feed-index.js';
import { feedsIn } from './feeds.js';
import type { GroupCommand } from './group-commands.js';
import { applyGroupChange } from './group-commands.js';
import { groupChange, tokenAt } from './groups.js';
import type { LeaseChange } from './lease-changes.js';
import { workLeases, writerLeases } from './lease-changes.js';
import type { WorkCommand, WorkResult } from './leases.js';
import { applyWork } from './leases.js';
import {
  activeLineagesIn,
  applyRestored,
  beginFirstLineage,
  idAt,
  restoredId,
} from './lineages.js';
import { noteTerm } from './outages.js';
import {
  applyPack,
  hasRemovedItem,
  isTiered,
  lastRemoval,
  noteRemoved,
  tieringKey,
} from './packing.js';
import { applyErasure } from './purge.js';
import type { Reply } from './rejected.js';
import { isAccepted, Rejected } from './rejected.js';
import { applyRoute, routesIn } from './routes.js';
import type { RecordedResult } from './sessions.js';
import { Sessions } from './sessions.js';
import type { StampSource } from './stamps.js';
import { logTagOf } from './stamps.js';
import type { Step } from './stream-changes.js';
import { existingStream, replyTo } from './stream-changes.js';
import type {
  AnyCommand,
  BackfillCommand,
  BatchCommand,
  ExtendedCommand,
  FeedCommand,
} from './stream-command.js';
import {
  decodeCommand,
  extendedVersion,
  feedsVersion,
  groupsVersion,
  limitsVersion,
  sessionsVersion,
  stampsVersion,
} from './stream-command.js';
import { sweepAfter, sweepBefore, sweepCommand } from './sweep.js';

export interface Applied {
  readonly reply: Reply;
  /** For a batch, the reply to each append. Absent if `reply` rejects them all. */
  readonly replies?: readonly Reply[];
  /** Paths of the streams that have changed, a `groupChange` for each group that may have new work, and a `feedChange` for each feed. */
  readonly changed: readonly string[];
  /** An upper bound on the stream bytes that the command added to the store; negative if it removed some. */
  readonly addedBytes: number;
  /** For a pack, the gateway that wrote it. */
  readonly packer?: number;
  /** Set for the command of a sweeper. */
  readonly isSweep?: true;
  readonly leases?: readonly LeaseChange[];
  readonly work?: WorkResult;
  /** For `revoke`: the writes of the call that have taken effect. */
  readonly results?: readonly RecordedResult[];
  /** For `work`: the worker that claimed, and whether it asked for more leases than it received. */
  readonly turn?: {
    readonly group: string;
    readonly worker: number;
    readonly hasCapacity: boolean;
  };
}

const notUpgraded: Applied = {
  reply: { code: 'UNAVAILABLE', message: 'the streams were restored to an earlier format; retry' },
  changed: [],
  addedBytes: 0,
};

const done: Reply = { code: 'DONE' };

type Given = Command & Partial<Pick<BuiltInCommand, 'version' | 'term' | 'logId' | 'session'>>;

export function applyCommand(given: Given): Applied {
  const { store, time, version = 1 } = given;
  const { command, bytes } = decodeCommand(given.command);
  if (version < sessionsVersion) return applyDecoded(given, command, bytes, undefined);
  const sessions = new Sessions(store, time.getTime());
  const applied =
    command.ticket === undefined
      ? applyDecoded(given, command, bytes, sessions)
      : applyTicketed(given, command, bytes, sessions);
  sessions.save();
  return applied;
}

function applyTicketed(
  given: Given,
  command: AnyCommand,
  bytes: Buffer,
  sessions: Sessions,
): Applied {
  const refusal = sessions.refusalOf(command);
  if (refusal !== undefined) return { reply: refusal, changed: [], addedBytes: 0 };
  // Parts of a command are stored.
  const { ticket: _ticket, slot: _slot, ...plain } = command;
  const applied = applyDecoded(given, plain, bytes, sessions);
  sessions.record(command, applied.reply, applied.work);
  return applied;
}

/** `sessions` is undefined before version 5. */
function applyDecoded(
  given: Given,
  command: AnyCommand,
  bytes: Buffer,
  sessions: Sessions | undefined,
): Applied {
  const { time, offset, store, version = 1, term } = given;
  const timeMs = time.getTime();
  if (version >= limitsVersion && term !== undefined)
    noteTerm(store, term, timeMs, hasLease(command));
  const isSweep = command.op === 'touch' && command.path === sweepCommand.path;
  const hasFirst = hasFirstAppend(command);
  if (version < feedsVersion && (hasFirst || command.op === 'feed')) return notUpgraded;
  if (version >= feedsVersion && (hasFirst || command.op === 'create'))
    beginFirstLineage(store, offset, timeMs);
  const withSweep = (work: (step: Step) => Applied): Applied => {
    const step = stepAt(given, bytes);
    sweepBefore(step, isSweep);
    const applied = work(step);
    const isWriter = command.op === 'touch' ? !isSweep : command.op !== 'work' && hasLease(command);
    step.feeds?.save(step.changed);
    if (sweepAfter(step, applied.addedBytes)) noteRemoved(store, offset);
    if (step.feeds !== undefined) compactFeeds(step, isSweep, step.feeds.addedPages);
    return isWriter ? { ...applied, leases: writerLeases(store, step.changed) } : applied;
  };
  switch (command.op) {
    case 'pack':
      return applyPackCommand({ store, offset, version }, command, bytes);
    case 'consumer':
    case 'checkpoint':
    case 'bind':
    case 'route':
    case 'tier':
      if (version < extendedVersion) return notUpgraded;
      return unobserved(() => applyExtended(store, command, version));
    case 'restored':
      return unobserved(() => applyRestored(store, command));
    case 'purge':
    case 'blank':
      return unobserved(() => applyErasure({ store, offset, version }, command));
    case 'feed':
    case 'backfill':
    case 'cursor':
      return withSweep((step) => applyToFeed(step, command, term));
    case 'revoke': {
      const results = sessions?.revoke(command.revoked);
      return results === undefined
        ? notUpgraded
        : { reply: done, results, changed: [], addedBytes: 0 };
    }
    case 'batch':
      return version < groupsVersion
        ? notUpgraded
        : withSweep((step) => applyBatch(step, command, sessions));
    case 'atomic':
      return version < stampsVersion
        ? notUpgraded
        : withSweep((step) => appliedWith(step, applyAtomic(step, command)));
    case 'group':
    case 'work':
      return version < groupsVersion
        ? notUpgraded
        : withSweep((step) => applyToGroup(step, command, tokenAt(timeMs, offset)));
    default:
      return withSweep((step) => {
        const applied = appliedWith(step, replyTo(step, command));
        return isSweep ? { ...applied, isSweep } : applied;
      });
  }
}

function appliedWith({ changed, bytes }: Step, reply: Reply): Applied {
  return { reply, changed, addedBytes: isAccepted(reply) ? bytes.length : 0 };
}

function applyPackCommand(
  { store, offset, version }: Pick<Required<Given>, 'store' | 'offset' | 'version'>,
  command: Extract<AnyCommand, { op: 'pack' }>,
  bytes: Buffer,
): Applied {
  // Removals before version 4, or before tiering, were not recorded.
  const isUnrecorded = lastRemoval(store) === undefined;
  if (version >= limitsVersion && (isUnrecorded || hasRemovedItem(store, command)))
    noteRemoved(store, offset);
  // Before tiering is enabled, no cursor protects the pack from trimming.
  const freed = isTiered(store) ? applyPack(store, command, bytes, offset) : 0;
  return { reply: done, changed: [], addedBytes: -freed, packer: command.packer };
}

function hasFirstAppend(command: AnyCommand): boolean {
  if (command.op === 'batch') return command.settings.some(({ isFirst }) => isFirst);
  if (command.op === 'atomic') return command.items.some(({ expect }) => expect === null);
  return 'isFirst' in command;
}

function hasLease(command: AnyCommand): boolean {
  if (command.op === 'batch') return command.settings.some(({ leaseMs }) => leaseMs !== undefined);
  return 'leaseMs' in command;
}

function stepAt(given: Given, bytes: Buffer): Step {
  const { store, version = 1, offset } = given;
  const timeMs = given.time.getTime();
  const [lineages, feeds] = [activeLineagesIn(store), feedsIn(store)];
  const id = idAt(lineages, offset);
  return {
    store,
    isLimitsVersion: version >= limitsVersion,
    timeMs,
    id,
    place: id,
    stamps: version < stampsVersion ? undefined : stampSourceOf(given),
    bytes,
    changed: [],
    restoredId: restoredId(lineages),
    feeds: feeds.length === 0 ? undefined : new FeedWriter(store, feeds, id, timeMs),
  };
}

function stampSourceOf({ time, logId = '', session }: Given): StampSource {
  return { logTag: logTagOf(logId), timeMs: time.getTime(), salt: session?.readInt32LE(0) ?? 0 };
}

/** For a change that no reader waits for. */
function unobserved(change: () => void): Applied {
  return { reply: replyOf(change), changed: [], addedBytes: 0 };
}

function replyOf(change: () => void): Reply {
  try {
    change();
    return done;
  } catch (error) {
    if (error instanceof Rejected) return error.reply;
    throw error;
  }
}

function applyExtended(store: KeyValues, command: ExtendedCommand, version: number): void {
  if ('id' in command && existingStream(store, command.path).id !== command.id) {
    throw new Rejected(
      'OFFSET_TRIMMED',
      'the offset belongs to a deleted stream; read again from -1',
    );
  }
  if (command.op === 'consumer') applyConsumer(store, command);
  else if (command.op === 'checkpoint') applyCheckpoint(store, command.id, command.checkpoint);
  else if (command.op === 'bind') applyBinding(store, command, version);
  else if (command.op === 'route') applyRoute(store, command.route);
  else if (!isTiered(store)) store.set(tieringKey, true);
}

function applyBatch(step: Step, batch: BatchCommand, sessions: Sessions | undefined): Applied {
  let addedBytes = 0;
  const replies = appendsIn(batch, step.bytes).map(({ command, bytes }, index) => {
    // Offsets count bytes, and each item takes several, so the place stays below the id of the next command.
    const place = step.id + index;
    const id = command.isFirst ? place : step.id;
    const reply = sessions?.refusalOf(command) ?? replyTo({ ...step, id, place, bytes }, command);
    sessions?.record(command, reply);
    if (isAccepted(reply)) addedBytes += bytes.length;
    return reply;
  });
  return { reply: done, replies, changed: step.changed, addedBytes };
}

function applyToFeed(
  step: Step,
  command: FeedCommand | BackfillCommand | FeedCursorCommand,
  term = 0,
): Applied {
  if (command.op !== 'feed' && step.stamps === undefined) return notUpgraded;
  const reply = replyOf(() => {
    if (command.op === 'feed') applyFeed(step, command, routesIn(step.store));
    else if (command.op === 'backfill') applyBackfill(step, command);
    else applyFeedCursor({ ...step, term }, command);
  });
  return { reply, changed: step.changed, addedBytes: 0 };
}

function applyToGroup(step: Step, command: GroupCommand | WorkCommand, token: string): Applied {
  const { changed } = step;
  const applied = { reply: done, changed, addedBytes: 0 };
  changed.push(groupChange(command.name));
  try {
    if (command.op === 'group') {
      applyGroupChange({ ...step, token }, command);
      return applied;
    }
    const work = applyWork({ ...step, token }, command, step.bytes);
    const hasCapacity = work.claims.length < command.claims;
    const turn = { group: command.name, worker: command.worker, hasCapacity };
    return { ...applied, work, turn, leases: workLeases(step.store, step.timeMs, command, work) };
  } catch (error) {
    if (error instanceof Rejected) return { ...applied, reply: error.reply };
    throw error;
  }
}
