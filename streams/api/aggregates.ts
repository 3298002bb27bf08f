/**
 * `streams.load` and `streams.update`. An update has its stream's turn until it ends, so the updates of one process run one
 * after another, and compete only with those of other processes.
 */
import { types } from 'node:util';
import type { CallOptions } from '../../common/call-scope.js';
import { Backoff, Scope, sleep, untilAborted } from '../../common/call-scope.js';
import { contentionMsMax, contentionPauseMsMax } from '../../host/contention.js';
import { keepingAlive } from '../../common/keep-alive.js';
import { checkOptions, optionTypes, shown } from '../../common/option-types.js';
import { LogLogError, withOutcome } from '../../proto/errors.js';
import type { Located } from '../service/read-operations.js';
import type { StreamService } from '../service/stream-service.js';
import { asArray } from '../state/json-messages.js';
import { hasCode, Rejected, tailOffset, unlessRemoved } from '../state/rejected.js';
import type { AppendCommand } from '../state/stream-command.js';
import { loadBytesMax } from '../state/stream-limits.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { StreamRecord } from '../state/stream-record.js';
import { isJson } from '../state/stream-record.js';
import { bodyOf, invalid } from './call-arguments.js';
import { onStream } from './direct-calls.js';
import { checkComplete } from './direct-reads.js';

/** A load starts again if its stream is deleted between two pages. */
const loadAttemptsMax = 3;

interface Loaded<Message> {
  readonly messages: Message[];
  readonly nextOffset: string | null;
}

/** All messages of a stream, unparsed. Each page is a JSON array. */
interface History {
  readonly pages: readonly Buffer[];
  readonly nextOffset: string | null;
}

type Decide<Message> = (messages: Message[]) => readonly Message[];

export function load<Message>(service: StreamService, name: string): Promise<Loaded<Message>> {
  return onStream(service, name, 'read', async (path) =>
    parsed(await keepingAlive(historyOf(service, path))),
  );
}

export async function update<Message>(
  service: StreamService,
  name: string,
  decide: Decide<Message>,
  options: Pick<CallOptions, 'signal'>,
): Promise<Loaded<Message>> {
  if (typeof decide !== 'function')
    throw invalid('the second argument of update must be a function that returns the new messages');
  checkOptions('update', options, { signal: optionTypes.signal });
  const scope = new Scope(service.clock, 'update', options);
  let isAppending = false;
  const attempt = async (path: string): Promise<History | undefined> => {
    const history = await historyOf(service, path);
    if (scope.reason !== undefined) throw scope.reason;
    const body = decision(decide, parsed<Message>(history).messages);
    if (body === undefined) return history;
    isAppending = true;
    const nextOffset = await appendAt(service, path, history.nextOffset, body);
    if (nextOffset !== undefined) return { pages: [...history.pages, body], nextOffset };
    isAppending = false;
    return undefined;
  };
  try {
    const updated = onStream(service, name, 'change', (path) =>
      keepingAlive(untilWon(service, path, () => attempt(path))),
    );
    // `decide` may have changed the messages that it was given, so they are parsed again.
    return parsed(await (options.signal ? untilAborted(updated, scope.signal) : updated));
  } catch (error) {
    const { reason } = scope;
    throw reason !== undefined && error === reason && isAppending
      ? withOutcome(reason, 'unknown')
      : error;
  } finally {
    scope.end();
  }
}

/** `attempt` resolves with undefined if another process has written first. */
async function untilWon(
  { awake, clock, random, closing }: StreamService,
  path: string,
  attempt: () => Promise<History | undefined>,
): Promise<History> {
  const backoff = new Backoff(random, contentionPauseMsMax);
  for (let lostAtMs: number | undefined; ;) {
    const history = await attempt();
    if (history !== undefined) return history;
    lostAtMs ??= awake.nowMs();
    if (awake.nowMs() - lostAtMs >= contentionMsMax) {
      const message = `${path}: update changed nothing, because other processes kept writing the stream for ${contentionMsMax / 1000} s; spread the writes over several streams, or hold a lock around them`;
      throw new LogLogError('CONDITION_FAILED', message);
    }
    await sleep(clock, backoff.next(), closing);
  }
}

/** The new messages as a JSON array, or undefined if there are none. */
function decision<Message>(decide: Decide<Message>, messages: Message[]): Buffer | undefined {
  const given = [...messages];
  const added: unknown = decide(messages);
  if (types.isPromise(added)) {
    added.catch(() => undefined);
    throw badDecision('must not be async, because it may run again; await what it needs first');
  }
  if (!Array.isArray(added))
    throw badDecision(`returned ${shown(added)}; return an array of new messages, or [] for none`);
  if (added.length === 0) return undefined;
  // The function of `keys.update` returns the whole value, which here would store every message twice.
  const isExtension =
    added.length > given.length &&
    given.every((each, index) => optionTypes.object.accepts(each) && each === added[index]);
  if (given.length > 0 && (added === messages || isExtension))
    throw badDecision('returned the messages that it was given; return only the new ones');
  return bodyOf(added);
}

function badDecision(problem: string): LogLogError {
  return invalid(`the function of streams.update ${problem}`);
}

/** Resolves with the new offset, or with undefined if the stream has changed since it ended at `expect`. */
async function appendAt(
  service: StreamService,
  path: string,
  expect: string | null,
  body: Buffer,
): Promise<string | undefined> {
  const command: AppendCommand = {
    op: 'append',
    path,
    closes: false,
    contentType: 'application/json',
    ...(expect === null ? { isFirst: true } : { ifMatch: expect }),
  };
  await service.checkWritable(path, expect === null);
  try {
    return tailOffset(await service.append(command, body));
  } catch (error) {
    return hasCode(error, 'CONDITION_FAILED') ? undefined : unlessRemoved(error);
  }
}

function parsed<Message>({ pages, nextOffset }: History): Loaded<Message> {
  const messages = pages.flatMap((page) => JSON.parse(page.toString()) as Message[]);
  return { messages, nextOffset };
}

async function historyOf(service: StreamService, path: string): Promise<History> {
  const request = { path, offset: '-1', isRead: true, withRest: {} };
  for (let attempt = 1; ; attempt += 1) {
    const start = await service.perform('locate', request).catch(unlessRemoved);
    if (start === undefined) return { pages: [], nextOffset: null };
    checkLoadable(path, start.stream);
    const { rest, bytes } = start;
    if (rest && bytes) return { pages: [asArray(bytes)], nextOffset: rest.offset };
    try {
      return await pagesFrom(service, path, start);
    } catch (error) {
      if (!hasCode(error, 'OFFSET_TRIMMED')) unlessRemoved(error);
      if (attempt === loadAttemptsMax) throw error;
    }
  }
}

async function pagesFrom(service: StreamService, path: string, start: Located): Promise<History> {
  // With `isAtStart`, the first page would skip what a limit has dropped meanwhile.
  const follower = service.lastingReads.open(path, { ...start, isAtStart: false }, pageBytesMax);
  try {
    for (const pages: Buffer[] = []; ; await service.nextTurn()) {
      const page = await follower.next('now');
      if (page === undefined) throw new Rejected('CLOSED', 'the streams are closed');
      pages.push(asArray(page.bytes));
      if (page.position >= start.stream.tail) return { pages, nextOffset: page.offset };
    }
  } finally {
    follower.stop();
  }
}

function checkLoadable(path: string, stream: StreamRecord): void {
  const { contentType, start, tail } = stream;
  if (!isJson(contentType)) {
    const message = `the stream has the content type ${contentType}, and so no messages; create it with contentType application/json, or use read`;
    throw new Rejected('STREAM_CONFLICT', message);
  }
  if (start > 0) {
    const message =
      'the stream has lost its first messages to a trim or to its size or age limit; use state if it has a reducer, or read for the rest';
    throw new Rejected('OFFSET_TRIMMED', message);
  }
  if (tail > loadBytesMax) {
    const message = `${path}: the stream has ${tail} bytes, and the limit for loading one is ${loadBytesMax}; use read, or a reducer`;
    throw new LogLogError('ENTRY_TOO_LARGE', message, { limit: loadBytesMax });
  }
  checkComplete(stream);
}
