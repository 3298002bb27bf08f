/** Checks the positions of a feed against the state of one replica, and reads the data that its index has not copied. */
import { internal } from '../../client/internal.js';
import { storedIdOf } from '../../proto/machine-log.js';
import type { Chunk } from '../state/chunk-format.js';
import type { StreamData } from '../state/chunks.js';
import { chunksBetween } from '../state/chunks.js';
import type { NewEntry } from '../state/feed-entries.js';
import { lastTrimOf } from '../state/feed-gaps.js';
import type { Place } from '../state/feed-positions.js';
import { FeedPositions, readPosition } from '../state/feed-positions.js';
import type { Walk } from '../state/feed-walks.js';
import { isLostPlace } from '../state/feed-walks.js';
import type { Feed } from '../state/feeds.js';
import { feedOf } from '../state/feeds.js';
import type { Lineages } from '../state/lineages.js';
import { activeLineagesIn, idAt, restoredId } from '../state/lineages.js';
import { hasCode, Rejected } from '../state/rejected.js';
import { logTagIn, logTagOf } from '../state/stamps.js';
import type { Gateway, GatewayParts } from './gateway.js';

const mayBeBehind = [
  'HISTORY_CHANGED',
  'WRONG_CLUSTER',
  'STREAM_NOT_FOUND',
  'UNAVAILABLE',
] as const;

/** This replica may be behind the one that the read started on. */
export async function onFeed<Result>(
  gateway: Gateway,
  prefix: string,
  attempt: (view: FeedView) => Result,
): Promise<Result> {
  const read = (): Promise<Result> =>
    gateway.parts.cold.read((data) => attempt(new FeedView(gateway, prefix, data)));
  try {
    return await read();
  } catch (error) {
    if (!mayBeBehind.some((code) => hasCode(error, code))) throw error;
    await gateway.barrier();
    return read();
  }
}

/** A feed as this replica has it now. It is valid until the store changes. */
export class FeedView implements Walk {
  readonly store: Walk['store'];
  readonly data: StreamData;
  readonly feed: Feed;
  readonly lineages: Lineages;
  readonly positions: FeedPositions;
  readonly #parts: GatewayParts;
  /** The chunk that each stream was last read from. */
  readonly #chunks = new Map<number, Chunk>();

  constructor({ store, parts }: Gateway, prefix: string, data: StreamData) {
    const feed = feedOf(store, prefix);
    if (feed === undefined) throw noFeed(prefix);
    if (feed.indexedTo !== undefined)
      throw new Rejected('UNAVAILABLE', `the feed of '${prefix}' is being indexed; read it again`);
    const lineages = activeLineagesIn(store);
    this.store = store;
    this.data = data;
    this.feed = feed;
    this.lineages = lineages;
    this.positions = new FeedPositions(feed, lineages);
    this.#parts = parts;
  }

  /** Throws unless this history of the feed has the position. */
  placeOf(position: string): Place {
    const { place } = readPosition(position);
    const isOwn = this.positions.hasIssued(position);
    // The id of the next command that this replica applies is at least this.
    const nextId = idAt(this.lineages, this.#parts.machine.applied);
    if (isOwn && ('path' in place || (place.command < nextId && !isLostPlace(this, place))))
      return place;
    const lacks = `the feed of '${this.feed.prefix}' lacks this position`;
    if (isOwn || this.#isOfThisCluster(place)) {
      throw new Rejected(
        'HISTORY_CHANGED',
        `${lacks}: the cluster was restored, recovered or reverted to a copy, or the position belongs to another or a removed feed; review what was derived from the feed before reading again from 'start'`,
      );
    }
    throw new Rejected(
      'WRONG_CLUSTER',
      `${lacks}: it belongs to another cluster${'command' in place && place.check !== undefined ? '' : ', or to another or a removed feed'}; check the addresses or the data directory`,
    );
  }

  /** A position without a check does not name its cluster, so only a restore can suggest that it is this one's. */
  #isOfThisCluster(place: Place): boolean {
    if ('path' in place || place.check === undefined) return restoredId(this.lineages) > 0;
    const { clusterId = '' } = this.#parts.client[internal].view.identity();
    return logTagIn(place.check) === logTagOf(storedIdOf(clusterId));
  }

  /** For a reader that has reached trimmed appends. */
  gapAfter(place: Place): Rejected {
    const position = this.positions.format(place, lastTrimOf(this.store, this.feed));
    return new Rejected(
      'OFFSET_TRIMMED',
      `the next appends in the feed of '${this.feed.prefix}' were trimmed, or dropped by a size or age limit, before they were read; to continue without them, read from ${'path' in place ? "the error's position" : position}`,
      { position },
    );
  }

  dataOf({ stream, end, length }: NewEntry): Buffer {
    const from = end - length;
    const known = this.#chunks.get(stream);
    const isKnown = known !== undefined && known.start <= from && known.end >= end;
    const pieces = (isKnown ? [known] : [...chunksBetween(this.data, stream, from, end)]).map(
      (chunk) => {
        this.#chunks.set(stream, chunk);
        return chunk.bytes.subarray(Math.max(0, from - chunk.start), end - chunk.start);
      },
    );
    return Buffer.concat(pieces);
  }
}

function noFeed(prefix: string): Rejected {
  return new Rejected(
    'STREAM_NOT_FOUND',
    `'${prefix}' has no feed; if it was removed, or is newer than a restored backup, add it again with streams.feed`,
  );
}
