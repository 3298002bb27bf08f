/** The share of the streams in an erasure: completes their lazy removals, and finds what still depends on deleted streams. */
import { internal } from '../../client/internal.js';
import { quotedCommand } from '../../common/shell-commands.js';
import type { Erasable } from '../../host/erasure.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import type { Dependents } from '../../proto/erasure.js';
import { LogLogError } from '../../proto/errors.js';
import { hasRemovedData } from '../state/feed-compaction.js';
import { pagePrefix } from '../state/feed-index.js';
import { feedsIn } from '../state/feeds.js';
import type { Group } from '../state/groups.js';
import { groupsIn } from '../state/groups.js';
import { isOrphanedDue } from '../state/purge.js';
import { duePrefix } from '../state/removal.js';
import { sessionPrefix, streamsInResults } from '../state/sessions.js';
import type { AnyCommand } from '../state/stream-command.js';
import type { StreamRecord } from '../state/stream-record.js';
import { streamAt, streamKey } from '../state/stream-record.js';
import { nextRemovalMs, sweepCommand } from '../state/sweep.js';
import type { WorkItem } from '../state/work-items.js';
import { itemPrefix } from '../state/work-items.js';
import { DroppedData } from './dropped-data.js';
import type { Gateway } from './gateway.js';
import type { NamedCursor } from '../../client/consume/cursor-commands.js';
import { cursorCommand, cursorTitle } from '../../client/consume/cursor-commands.js';
import type { FeedCursor } from '../state/feed-cursors.js';
import { cursorsOf } from '../state/feed-cursors.js';
import { entriesAfter, Members } from '../state/feed-index.js';
import type { Place } from '../state/feed-positions.js';
import { isAfter, readPosition } from '../state/feed-positions.js';
import type { Feed } from '../state/feeds.js';
import { delayingCursors } from '../state/held-trims.js';

/** The keys that one turn of the event loop examines, and so the most that one command purges. */
const keysPerTurn = 64;

/** The most holds, and live copies, that are reported. Further ones appear once these are resolved. */
const reportedMax = 10;

export function erasableStreams(gateway: Gateway): Erasable {
  return {
    machine: gateway.parts.machine,
    purge: (signal) => new StreamPurge(gateway, signal).run(),
    settle: () => gateway.parts.packer.written(),
    repack: (before, signal) => gateway.parts.packer.repackBefore(before, signal),
  };
}

class StreamPurge {
  readonly #gateway: Gateway;
  readonly #store: KeyValues;
  readonly #signal: AbortSignal;

  constructor(gateway: Gateway, signal: AbortSignal) {
    this.#gateway = gateway;
    this.#store = gateway.store;
    this.#signal = signal;
  }

  async run(): Promise<Dependents> {
    const store = this.#store;
    if (this.#gateway.isOutdated) await this.#gateway.upgrade();
    await this.#submit(sweepCommand);
    const startMs = this.#gateway.parts.time.nowMs;
    // Before the sweep, so that the data of a hold which ends meanwhile is swept.
    const found = await this.#findDependents();
    await this.#sweep(startMs);
    await new DroppedData(this.#gateway, this.#signal, () => this.#paths()).erase();
    // A stream that was deleted meanwhile has been skipped.
    await this.#sweep(startMs);
    await this.#purge(duePrefix, (key) => isOrphanedDue(store, key));
    for (const feed of feedsIn(store))
      await this.#purge(pagePrefix(feed), (key) => hasRemovedData(store, feed, key));
    await this.#purgeSessions();
    return found;
  }

  async #sweep(dueMs: number): Promise<void> {
    while (nextRemovalMs(this.#store) <= dueMs) await this.#submit(sweepCommand);
  }

  async #purgeSessions(): Promise<void> {
    const store = this.#store;
    const removedIds = new Set<number>();
    for await (const keys of this.#keysUnder(sessionPrefix))
      for (const id of keys.flatMap((key) => streamsInResults(store, key))) removedIds.add(id);
    if (removedIds.size === 0) return;
    for await (const paths of this.#paths())
      for (const stream of paths.map((path) => streamAt(store, path)))
        if (stream?.isGone === false) removedIds.delete(stream.id);
    for await (const keys of this.#keysUnder(sessionPrefix)) {
      for (const key of keys) {
        const removed = streamsInResults(store, key).filter((id) => removedIds.has(id));
        if (removed.length > 0) await this.#submit({ op: 'purge', keys: [key], removed });
      }
    }
  }

  async #purge(prefix: string, isRemnant: (key: string) => boolean): Promise<void> {
    for await (const slice of this.#keysUnder(prefix)) {
      const keys = slice.filter(isRemnant);
      if (keys.length > 0) await this.#submit({ op: 'purge', keys });
    }
  }

  async #findDependents(): Promise<Dependents> {
    const store = this.#store;
    const [holds, liveCopies] = [new Set<string>(), new Set<string>()];
    const note = (found: Set<string>, text: string | undefined): void => {
      if (text !== undefined && found.size < reportedMax) found.add(text);
    };
    for await (const paths of this.#paths()) {
      for (const path of paths) {
        note(holds, forkHold(store, path));
        for (const hold of trimHolds(store, path)) note(holds, hold);
        note(liveCopies, forkCopy(store, path));
      }
    }
    for (const feed of feedsIn(store))
      for (const cursor of cursorsOf(store, feed)) note(holds, cursorHold(store, feed, cursor));
    for (const group of groupsIn(store)) {
      note(holds, scanHold(store, group));
      for await (const keys of this.#keysUnder(itemPrefix(group))) {
        for (const item of keys.flatMap((key) => store.get<WorkItem>(key) ?? [])) {
          note(holds, itemHold(store, group, item) ?? droppedDataHold(store, group, item));
        }
      }
    }
    return { holds: [...holds], liveCopies: [...liveCopies] };
  }

  async *#paths(): AsyncGenerator<string[], void> {
    const prefix = streamKey('');
    for await (const keys of this.#keysUnder(prefix))
      yield keys.map((key) => key.slice(prefix.length));
  }

  /** The state changes between two slices. */
  async *#keysUnder(prefix: string): AsyncGenerator<string[], void> {
    const { clock, machine } = this.#gateway.parts;
    for (let from = prefix; ;) {
      await new Promise<void>((resolve) => clock.soon(resolve));
      this.#signal.throwIfAborted();
      if (machine[internal].isRebuilding())
        throw new LogLogError('UNAVAILABLE', 'the store of this node is being rebuilt');
      const { index } = rawOf(this.#store);
      const keys = index.slice(from, 0, keysPerTurn).filter((key) => key.startsWith(prefix));
      if (keys.length === 0) return;
      yield keys;
      from = `${keys.at(-1)}\0`;
    }
  }

  async #submit(command: AnyCommand): Promise<void> {
    this.#signal.throwIfAborted();
    await this.#gateway.submitUnordered(command);
  }
}

function forkHold(store: KeyValues, path: string): string | undefined {
  let stream: StreamRecord | undefined = streamAt(store, path);
  if (stream?.isGone !== false) return undefined;
  while (stream?.source !== undefined) {
    const source: string = stream.source.path;
    stream = streamAt(store, source);
    if (stream?.isGone === true)
      return `the fork ${path} shares the data of the deleted stream ${source}; run ${quotedCommand('streams delete', [path])}`;
  }
  return undefined;
}

/** A fork is not affected by a later trim of its source. */
function forkCopy(store: KeyValues, path: string): string | undefined {
  const fork = streamAt(store, path);
  if (fork?.isGone !== false) return undefined;
  let end = fork.tail;
  for (let link = fork.source; link !== undefined;) {
    const source = streamAt(store, link.path);
    end = Math.min(end, link.cut);
    if (source?.isGone === false && fork.start < Math.min(end, source.start))
      return `not erased: the fork ${path} is a live stream, and still reads data that stream ${link.path} has dropped; to erase that too, trim the fork or run ${quotedCommand('streams delete', [path])}`;
    link = source?.source;
  }
  return undefined;
}

/** A dead letter has the data itself, and the error of any failure can quote it. Unlike a fork, it is a copy that no caller has asked for. */
function droppedDataHold(store: KeyValues, { name }: Group, item: WorkItem): string | undefined {
  const { path, id, letter, failure, queue, position } = item;
  const stream = streamAt(store, path);
  if (stream?.id !== id || stream.isGone || position >= stream.start) return undefined;
  if (letter === undefined && failure === undefined) return undefined;
  const copy = letter === undefined ? 'a failure whose error may quote' : 'dead letters with';
  const remedy =
    queue === 'parked'
      ? `run ${quotedCommand('groups discard', [name, path])}`
      : workerRemedy(name);
  return `group ${name} has ${copy} data that stream ${path} has dropped; ${remedy}`;
}

function itemHold(store: KeyValues, { name }: Group, item: WorkItem): string | undefined {
  const { path, id, letter, queue } = item;
  const stream = streamAt(store, path);
  if (stream?.id === id && !stream.isGone) return undefined;
  return letter !== undefined && queue === 'parked'
    ? `group ${name} has dead letters of the deleted stream ${path}; run ${quotedCommand('groups discard', [name, path])}`
    : `group ${name} is still processing the deleted stream ${path}; ${workerRemedy(name)}`;
}

function scanHold(store: KeyValues, { name, scanFrom }: Group): string | undefined {
  if (!scanFrom || streamAt(store, scanFrom) !== undefined) return undefined;
  return `the first scan of group ${name} has paused at the deleted stream ${scanFrom}; ${workerRemedy(name)}`;
}

function workerRemedy(group: string): string {
  return `let a worker of the group run; if none will ever run again, run ${quotedCommand('groups delete', [group])}`;
}

function trimHolds(store: KeyValues, path: string): string[] {
  const stream = streamAt(store, path);
  return (stream?.isGone === false ? delayingCursors(store, stream) : []).map(
    ({ feed, cursor }) => {
      const named = { name: cursor.name, feed: feed.prefix };
      return `${cursorTitle(named)} has not passed a trim of stream ${path}; ${consumerRemedy(named)}`;
    },
  );
}

/** An error can quote its append, and a position from before the index has the path of its stream. */
function cursorHold(store: KeyValues, feed: Feed, cursor: FeedCursor): string | undefined {
  const { name, position, failure } = cursor;
  const isRemoved = (place: Place): boolean => {
    if ('path' in place) return place.path !== '' && streamAt(store, place.path)?.isGone !== false;
    const entry = entriesAfter(store, feed, { ...place, number: place.number - 1 }).next().value;
    return entry === undefined || isAfter(entry, place) || !new Members(store, feed).has(entry);
  };
  const { place } = readPosition(position);
  const hasFailed = failure !== undefined && failure.isGeneral !== true;
  const isHeld =
    ('path' in place && isRemoved(place)) ||
    (hasFailed && isRemoved(readPosition(failure.offset).place));
  const named = { name, feed: feed.prefix };
  return isHeld
    ? `${cursorTitle(named)} has stopped at a removed append; ${consumerRemedy(named)}`
    : undefined;
}

function consumerRemedy(cursor: NamedCursor): string {
  return `let its consumer run; if it will never run again, run ${cursorCommand('remove', cursor)}`;
}
