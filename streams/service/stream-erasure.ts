/** The share of the streams in an erasure: completes their lazy removals, and finds what still depends on deleted streams. */
import { internal } from '../../client/internal.js';
import { quotedCommand } from '../../common/shell-commands.js';
import type { Erasable } from '../../host/erasure.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { LogLogError } from '../../proto/errors.js';
import { hasRemovedData } from '../state/feed-compaction.js';
import { pagePrefix } from '../state/feed-index.js';
import { feedsIn } from '../state/feeds.js';
import type { Group } from '../state/groups.js';
import { groupsIn } from '../state/groups.js';
import { isOrphanedDue } from '../state/purge.js';
import { duePrefix } from '../state/removal.js';
import type { AnyCommand } from '../state/stream-command.js';
import type { StreamRecord } from '../state/stream-record.js';
import { streamAt, streamKey } from '../state/stream-record.js';
import { nextRemovalMs, sweepCommand } from '../state/sweep.js';
import type { WorkItem } from '../state/work-items.js';
import { itemPrefix } from '../state/work-items.js';
import type { Gateway } from './gateway.js';

/** The keys that one turn of the event loop examines, and so the most that one command purges. */
const keysPerTurn = 64;

/** Further holds are reported once these are resolved. */
const holdsMax = 10;

export function erasableStreams(gateway: Gateway): Erasable {
  return {
    machine: gateway.parts.machine,
    purge: (signal) => new StreamPurge(gateway, signal).run(),
    settle: () => gateway.parts.packer.written(),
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

  async run(): Promise<string[]> {
    const store = this.#store;
    if (this.#gateway.isOutdated) await this.#gateway.upgrade();
    await this.#submit(sweepCommand);
    const startMs = this.#gateway.parts.time.nowMs;
    // Before the sweep, so that the data of a hold which ends meanwhile is swept.
    const holds = await this.#findHolds();
    while (nextRemovalMs(store) <= startMs) await this.#submit(sweepCommand);
    await this.#purge(duePrefix, (key) => isOrphanedDue(store, key));
    for (const feed of feedsIn(store))
      await this.#purge(pagePrefix(feed), (key) => hasRemovedData(store, feed, key));
    return holds;
  }

  async #purge(prefix: string, isRemnant: (key: string) => boolean): Promise<void> {
    for await (const slice of this.#keysUnder(prefix)) {
      const keys = slice.filter(isRemnant);
      if (keys.length > 0) await this.#submit({ op: 'purge', keys });
    }
  }

  async #findHolds(): Promise<string[]> {
    const store = this.#store;
    const holds = new Set<string>();
    const note = (hold: string | undefined): void => {
      if (hold !== undefined && holds.size < holdsMax) holds.add(hold);
    };
    for await (const keys of this.#keysUnder(streamKey('')))
      for (const key of keys) note(forkHold(store, key.slice(streamKey('').length)));
    for (const group of groupsIn(store)) {
      note(scanHold(store, group));
      for await (const keys of this.#keysUnder(itemPrefix(group)))
        for (const key of keys) note(itemHold(store, group, store.get<WorkItem>(key)));
    }
    return [...holds];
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

function itemHold(
  store: KeyValues,
  { name }: Group,
  item: WorkItem | undefined,
): string | undefined {
  if (item === undefined) return undefined;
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
