/**
 * Machine version 8: a trim waits until the consumers of the stream's feeds have passed what it removes. Size and age limits
 * do not wait.
 *
 * | key                    | value                                                                  |
 * | ---------------------- | ---------------------------------------------------------------------- |
 * | `data/ID/~`            | the stream's `HeldTrims`                                               |
 * | `held/FEED/PLACE/ID`   | null; the first of them waits until that feed's cursors reach the place |
 *
 * A stream keeps its first and its latest trim. Keeping only the latest could postpone it forever behind a consumer that lags.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';
import { ColdData } from './extents.js';
import type { FeedCursor } from './feed-cursors.js';
import { cursorsOf } from './feed-cursors.js';
import { lastEntryOf } from './feed-index.js';
import type { IndexPlace } from './feed-positions.js';
import { indexDigits, indexStart, readPosition } from './feed-positions.js';
import type { Feed } from './feeds.js';
import { feedsCovering, feedsIn } from './feeds.js';
import type { Removal } from './removal.js';
import { removeShortBeginning, trimmedTo } from './removal.js';
import type { Point } from './stamps.js';
import { stampAt } from './stream-page.js';
import type { StreamRecord } from './stream-record.js';
import { activeStreamAt, dataPrefix, padded, writeActiveStream } from './stream-record.js';

const heldPrefix = 'held/';

/** The most streams that one command trims. */
const releasedMax = 64;

interface HeldTrim extends Point {
  /** No append before the point has a later place. */
  readonly bound: IndexPlace;
}

interface HeldTrims {
  readonly path: string;
  readonly first: HeldTrim;
  readonly latest: HeldTrim;
}

export interface TrimStep extends Removal {
  /** The id of the command. */
  readonly id: number;
  /** Receives the paths of streams that are trimmed. */
  readonly changed: string[];
}

const trimsKey = (id: number): string => `${dataPrefix(id)}~`;

/** Returns false if the trim has to take effect now. `stream` must include an append of the same command. */
export function holdTrim(
  step: TrimStep,
  path: string,
  stream: StreamRecord,
  start: Point,
): boolean {
  const { store } = step;
  const feeds = step.stamps === undefined ? [] : feedsCovering(feedsIn(store), path);
  if (feeds.every((feed) => cursorsOf(store, feed).length === 0)) return false;
  const trim = {
    position: start.position,
    check: start.check,
    bound: boundOf(step, stream, start),
  };
  const known = store.get<HeldTrims>(trimsKey(stream.id));
  if (known === undefined) return enqueue(store, stream.id, { path, first: trim, latest: trim });
  if (trim.position > known.latest.position)
    store.set(trimsKey(stream.id), { ...known, latest: trim } satisfies HeldTrims);
  return true;
}

/** If the stamp is tiered or absent, the trim waits for all appends before its own command. */
function boundOf({ store, id }: TrimStep, stream: StreamRecord, { position }: Point): IndexPlace {
  try {
    const stamp = stampAt(rawOf(store), stream, position);
    if (stamp !== undefined) return { command: stamp.place, number: 1 };
  } catch (error) {
    if (!(error instanceof ColdData)) throw error;
  }
  return { command: id, number: 0 };
}

/** Returns false if no consumer delays the first trim. */
function enqueue(store: KeyValues, id: number, trims: HeldTrims): boolean {
  for (const feed of feedsCovering(feedsIn(store), trims.path)) {
    const place = awaitedPlace(store, feed, trims.first);
    if (cursorsOf(store, feed).every((cursor) => reachedPlace(cursor) >= place)) continue;
    store.set(trimsKey(id), trims);
    store.set(`${heldPrefix}${padded(feed.id)}/${place}/${padded(id)}`, null);
    return true;
  }
  return false;
}

/** A cursor cannot pass the last entry of its feed. */
function awaitedPlace(store: KeyValues, feed: Feed, { bound }: HeldTrim): string {
  const [wanted, end] = [
    indexDigits(bound),
    indexDigits(lastEntryOf(store, feed) ?? indexStart(feed)),
  ];
  return wanted < end ? wanted : end;
}

function reachedPlace({ position }: FeedCursor): string {
  const { place } = readPosition(position);
  return 'path' in place ? '' : indexDigits(place);
}

/** The first key under `held/` that no longer waits for its feed. */
export function releasedKey(store: KeyValues): string | undefined {
  const { index } = rawOf(store);
  for (let key = index.next(heldPrefix); key?.startsWith(heldPrefix);) {
    const [, id = '', place = ''] = key.split('/');
    const feed = feedsIn(store).find((each) => each.id === Number(id));
    if (feed === undefined || cursorsOf(store, feed).every((each) => reachedPlace(each) >= place))
      return key;
    // The digit 0 sorts after the slash.
    key = index.next(`${heldPrefix}${id}0`);
  }
  return undefined;
}

/** Carries out trims that the consumers have passed. */
export function releaseTrims(step: TrimStep): void {
  const { store } = step;
  for (let left = releasedMax; left > 0; left -= 1) {
    const key = releasedKey(store);
    if (key === undefined) return;
    store.delete(key);
    const id = Number(key.slice(key.lastIndexOf('/') + 1));
    const trims = store.get<HeldTrims>(trimsKey(id));
    if (trims === undefined || enqueue(store, id, trims)) continue;
    store.delete(trimsKey(id));
    const { path, first, latest } = trims;
    const stream = activeStreamAt(store, path);
    if (stream?.id !== id || stream.isGone) continue;
    const waits = enqueue(store, id, { path, first: latest, latest });
    trimNow(step, path, stream, waits ? first : latest);
  }
}

/** Writes the trimmed record. */
export function trimNow(
  step: Omit<TrimStep, 'id'>,
  path: string,
  stream: StreamRecord,
  start: Point,
): void {
  if (start.position <= stream.start) return;
  const trimmed = trimmedTo(step, path, stream, start);
  writeActiveStream(step.store, path, trimmed);
  removeShortBeginning(step, trimmed);
  step.changed.push(path);
}

/** The consumers that delay a trim of the stream. */
export function delayingCursors(
  store: KeyValues,
  stream: StreamRecord,
): { readonly feed: Feed; readonly cursor: FeedCursor }[] {
  const trims = store.get<HeldTrims>(trimsKey(stream.id));
  if (trims === undefined || trims.latest.position <= stream.start) return [];
  return feedsCovering(feedsIn(store), trims.path).flatMap((feed) => {
    const place = awaitedPlace(store, feed, trims.latest);
    const behind = cursorsOf(store, feed).filter((cursor) => reachedPlace(cursor) < place);
    return behind.map((cursor) => ({ feed, cursor }));
  });
}
