/** `streams.load`, with which `streams.update` also begins. */
import { keepingAlive } from '../../common/keep-alive.js';
import { LogLogError } from '../../proto/errors.js';
import type { Located } from '../service/read-operations.js';
import type { StreamService } from '../service/stream-service.js';
import { asArray } from '../state/json-messages.js';
import { hasCode, Rejected, unlessRemoved } from '../state/rejected.js';
import { loadBytesMax } from '../state/stream-limits.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { StreamRecord } from '../state/stream-record.js';
import { isJson } from '../state/stream-record.js';
import { onStream } from './direct-calls.js';
import { checkComplete } from './direct-reads.js';

/** A load starts again if its stream is deleted between two pages. */
const loadAttemptsMax = 3;

export interface Loaded<Message> {
  readonly messages: Message[];
  readonly nextOffset: string | null;
}

/** All messages of a stream, unparsed. Each page is a JSON array. */
export interface History {
  readonly pages: readonly Buffer[];
  readonly nextOffset: string | null;
  readonly hasSizeLimit?: boolean;
}

export function load<Message>(service: StreamService, name: string): Promise<Loaded<Message>> {
  return onStream(service, name, 'read', async (path) =>
    parsed(await keepingAlive(historyOf(service, path))),
  );
}

export function parsed<Message>({ pages, nextOffset }: History): Loaded<Message> {
  const messages = pages.flatMap((page) => JSON.parse(page.toString()) as Message[]);
  return { messages, nextOffset };
}

export async function historyOf(service: StreamService, path: string): Promise<History> {
  const request = { path, offset: '-1', isRead: true, withRest: {} };
  for (let attempt = 1; ; attempt += 1) {
    const start = await service.perform('locate', request).catch(unlessRemoved);
    if (start === undefined) return { pages: [], nextOffset: null };
    checkLoadable(path, start.stream);
    const { rest, bytes } = start;
    const hasSizeLimit = start.stream.maxBytes !== undefined;
    if (rest && bytes) return { pages: [asArray(bytes)], nextOffset: rest.offset, hasSizeLimit };
    try {
      return { ...(await pagesFrom(service, path, start)), hasSizeLimit };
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
