/** `streams.feed`: the appends of all streams under a prefix, in one order. */
import { checkConsumeArguments, consumeTypes } from '../../client/consume/consume-options.js';
import type { LogWorker } from '../../client/consume/consume-options.js';
import { Consumer } from '../../client/consume/consumer.js';
import { checkOneStart, sinceType } from '../../client/read/read-options.js';
import { reasonOf, Scope, untilAborted } from '../../common/call-scope.js';
import type { OnInterrupt } from '../../common/interruptible.js';
import { interruptible } from '../../common/interruptible.js';
import { keepingAlive, noteDelivery } from '../../common/keep-alive.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkNoOptions, checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { canonicalName } from '../../common/stream-names.js';
import { LogLogError } from '../../proto/errors.js';
import type { FeedPage } from '../service/feed-reads.js';
import type { StreamService } from '../service/stream-service.js';
import { shuttingDown } from '../service/watchers.js';
import { entriesIn } from '../state/feed-entries.js';
import { FeedPositions } from '../state/feed-positions.js';
import { schedulesPrefix } from '../state/groups.js';
import { textBytesMax } from '../state/stream-limits.js';
import { checkNotPattern, invalid } from './call-arguments.js';
import { callError, throwCallError } from './call-errors.js';
import { throughOutages } from './direct-reads.js';
import type { Feed, FeedConsumeOptions, FeedEntry, FeedReadOptions } from './feed-options.js';
import { entryOf, locate, positionType, skipsTrimmed } from './feed-pages.js';
import { FeedSource } from './feed-source.js';

const readTypes: OptionTypes<FeedReadOptions> = {
  from: positionType,
  since: sinceType,
  last: optionTypes.limit,
  to: positionType,
  limit: optionTypes.limit,
  follow: optionTypes.flag,
  signal: optionTypes.signal,
};

/** It writes only if the feed is new, so a client without the append permission can use an existing one. */
export async function addFeed<Message>(
  service: StreamService,
  name: string,
): Promise<Feed<Message>> {
  const existing = await findFeed<Message>(service, name);
  if (existing !== undefined) return existing;
  const prefix = checkedPrefix(name);
  await service.perform('record', { op: 'feed', prefix, exists: true }).catch(throwCallError);
  return feedAt(service, prefix);
}

export async function findFeed<Message>(
  service: StreamService,
  name: string,
): Promise<Feed<Message> | undefined> {
  const prefix = checkedPrefix(name);
  await service.order.afterWrites(name);
  const { exists } = await service.perform('hasFeed', { prefix }).catch(throwCallError);
  return exists ? feedAt(service, prefix) : undefined;
}

export function checkedPrefix(name: string): string {
  if (typeof name !== 'string')
    throw invalid(`the prefix of a feed must be a string such as 'orders/', got ${shown(name)}`);
  checkNotPattern(name);
  const prefix = name.length > textBytesMax ? name : canonicalName(name);
  if (prefix.length > textBytesMax)
    throw invalid(`the prefix of a feed exceeds the limit of ${textBytesMax} bytes`);
  if (prefix.startsWith(schedulesPrefix))
    throw invalid(`the prefix ${schedulesPrefix} is reserved for schedules, and has no feed`);
  return prefix;
}

function feedAt<Message>(service: StreamService, prefix: string): Feed<Message> {
  return {
    read: (options = {}) =>
      interruptible((onInterrupt) => entriesOf<Message>(service, prefix, options, onInterrupt)),
    consume: (name: string, second: unknown, third?: unknown) =>
      typeof second === 'function' && third === undefined
        ? consume(service, prefix, name, {}, second)
        : consume(service, prefix, name, second as FeedConsumeOptions, third),
    async remove(options?: unknown) {
      checkNoOptions('remove', options);
      await service.perform('record', { op: 'feed', prefix, exists: false }).catch(throwCallError);
    },
  };
}

async function consume(
  service: StreamService,
  prefix: string,
  name: string,
  options: FeedConsumeOptions,
  handler: unknown,
): Promise<LogWorker> {
  checkConsumeArguments(name, options, handler, { ...consumeTypes, from: positionType });
  const { from, since, last } = options;
  const source = new FeedSource(service, prefix, name, { from, since, last });
  const consumer = new Consumer({ source, options, handler });
  service.workers.add(consumer);
  void consumer.ended.then(() => service.workers.delete(consumer));
  await keepingAlive(consumer.start(), source.environment);
  return consumer;
}

async function* entriesOf<Message>(
  service: StreamService,
  prefix: string,
  options: FeedReadOptions,
  onInterrupt: OnInterrupt,
): AsyncGenerator<FeedEntry<Message>, void> {
  checkOptions('read', options, readTypes);
  checkOneStart('read', options);
  const { follow = false, signal } = options;
  const scope = new Scope(service.clock, 'read', { signal });
  const ended = new AbortController();
  scope.onAbort(() => ended.abort(scope.reason));
  if (follow) onInterrupt(() => scope.abort(new LogLogError('CANCELLED', 'the read has ended')));
  let release: (() => void) | undefined;
  try {
    if (scope.reason !== undefined) throw scope.reason;
    const followers = follow ? service.ownFollowers : service.lastingReads;
    release = followers.hold(() => ended.abort(callError(shuttingDown())));
    const range = await untilAborted(locate(service, prefix, options, ended.signal), ended.signal);
    const to = follow && options.to === undefined ? undefined : range.to;
    let left = options.limit ?? Infinity;
    const pageAfter = (after: string, isFirst = false): Promise<FeedPage> => {
      const limit = Math.min(left, Number.MAX_SAFE_INTEGER);
      const request = { prefix, after, to, limit, skipsTrimmed: isFirst && skipsTrimmed(options) };
      const read = async (): Promise<FeedPage> => {
        if (ended.signal.aborted) throw new LogLogError('CANCELLED', 'the read has ended');
        return service.perform('feedPage', request, ended.signal);
      };
      return untilAborted(follow ? throughOutages(service, read) : read(), ended.signal);
    };
    for (let next = pageAfter(range.from, true); ;) {
      const page: FeedPage = await next;
      const entries = entriesIn(page.bytes);
      left -= entries.length;
      const isDone = left === 0 || (page.isLast && to !== undefined);
      // The replica reads the next page while the loop processes this one.
      if (!isDone && !page.isLast) next = service.nextTurn().then(() => pageAfter(page.next));
      next.catch(() => {}); // the loop may end before it needs that page
      if (follow && entries.length > 0) noteDelivery();
      const positions = new FeedPositions(page.feed, page.lineages);
      for (const entry of entries) {
        if (ended.signal.aborted) throw reasonOf(ended.signal);
        yield entryOf<Message>(entry, positions, page.horizon);
      }
      if (isDone) return;
      if (page.isLast) next = pageAfter(page.next);
    }
  } catch (error) {
    // Without `follow`, a read that ends normally is complete.
    if (error === scope.reason && follow) return;
    throw callError(error);
  } finally {
    release?.();
    scope.end();
    ended.abort(new LogLogError('CANCELLED', 'the read has ended'));
  }
}
