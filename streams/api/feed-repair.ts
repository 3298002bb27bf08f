/** How an operator lists feeds, and moves or removes the cursors of their consumers. */
import { cursorTitle } from '../../client/consume/cursor-commands.js';
import { untilObeyed } from '../../client/consume/cursor-repair.js';
import { untilAborted } from '../../common/call-scope.js';
import { checkOptions } from '../../common/option-types.js';
import type { FeedConsumer, FeedSummary } from '../../proto/feed-summary.js';
import type { StreamService } from '../service/stream-service.js';
import { throwCallError } from './call-errors.js';
import { checkedPrefix } from './feed.js';
import type { FeedReadOptions } from './feed-options.js';
import { positionType } from './feed-pages.js';
import { FeedSource } from './feed-source.js';

type Placement = Pick<FeedReadOptions, 'from' | 'since'>;

export interface FeedCursorName {
  readonly feed: string;
  readonly name: string;
}

/** The signal of each call must be that of a scope. */
export class FeedRepair {
  readonly #service: StreamService;

  constructor(service: StreamService) {
    this.#service = service;
  }

  /** The spelling of a prefix that `list` returns. Throws if it is invalid. */
  storedPrefix(prefix: string): string {
    return checkedPrefix(prefix);
  }

  async list(signal: AbortSignal): Promise<readonly FeedSummary[]> {
    const listing = this.#service.perform('feeds', {}).catch(throwCallError);
    return (await untilAborted(listing, signal)).feeds;
  }

  async find(
    { feed, name }: FeedCursorName,
    signal: AbortSignal,
  ): Promise<FeedConsumer | undefined> {
    const prefix = checkedPrefix(feed);
    const found = (await this.list(signal)).find((each) => each.prefix === prefix);
    return found?.consumers.find((each) => each.name === name);
  }

  /**
   * Moves or creates a cursor, and returns its new position. With `expect`, it does so only from that position, and with
   * `isForward` too, it leaves a cursor that is already further. It waits until a checkpoint has followed.
   */
  async set(
    cursor: FeedCursorName,
    { isForward, ...placement }: Placement & { readonly isForward?: boolean },
    expect: string | undefined,
    signal: AbortSignal,
  ): Promise<string> {
    checkOptions('set', { from: placement.from }, { from: positionType });
    const source = this.#sourceOf(cursor, placement);
    const position = await source.positionOf(undefined, signal);
    if (isForward && expect !== undefined && position <= expect) return expect;
    await source.change({ action: 'set', position, skipsTrimmed: false, expect }, signal);
    await untilObeyed(
      this.#service.clock,
      cursorTitle(cursor),
      () => this.find(cursor, signal),
      signal,
    );
    return position;
  }

  remove(cursor: FeedCursorName, signal: AbortSignal): Promise<void> {
    return this.#sourceOf(cursor).change({ action: 'remove' }, signal);
  }

  #sourceOf({ feed, name }: FeedCursorName, placement: Placement = {}): FeedSource {
    return new FeedSource(this.#service, checkedPrefix(feed), name, placement);
  }
}
