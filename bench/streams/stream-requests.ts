/** Durable Streams requests other than appends: creating, tailing and reading back. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import type { HttpAppender } from './http-appender.js';
import { contentType, entryOf } from './http-appender.js';

const attemptsMax = 100;
const retryMs = 100;

/** For idempotent requests without a body. Follows 307, retries 503, and rejects on other errors. */
export async function send(method: 'GET' | 'PUT', target: URL): Promise<IncomingMessage> {
  let url = target;
  for (let attempt = 1; ; attempt++) {
    const sent = request(url, { method, headers: { 'content-type': contentType } }).end();
    const [response] = (await once(sent, 'response')) as [IncomingMessage];
    // From here on, the response reports a lost connection.
    sent.on('error', () => {});
    const { statusCode = 0, headers } = response;
    if (statusCode < 300) return response;
    const body = await text(response);
    if (attempt === attemptsMax || (statusCode !== 307 && statusCode !== 503)) {
      throw new Error(`${method} ${url.href} failed with status ${statusCode}: ${body}`);
    }
    url = new URL(headers.location ?? '', url);
    if (attempt > 1) await sleep(retryMs);
  }
}

export async function create(url: URL): Promise<void> {
  await text(await send('PUT', url));
}

/** Reads the stream, and rejects unless it holds exactly the acknowledged entries, in order. */
export async function verify(appender: HttpAppender): Promise<void> {
  const { url, entryBytes, acknowledged, retried } = appender;
  let count = 0;
  let rest = Buffer.alloc(0);
  for await (const page of pagesOf(url)) {
    rest = Buffer.concat([rest, ...page]);
    for (; rest.length >= entryBytes; rest = rest.subarray(entryBytes)) {
      const entry = rest.subarray(0, entryBytes);
      if (retried.has(count - 1) && entry.equals(entryOf(count - 1, entryBytes))) continue;
      if (!entry.equals(entryOf(count, entryBytes))) {
        throw new Error(`entry ${count} of ${url.href} differs from the acknowledged one`);
      }
      count += 1;
    }
  }
  if (count !== acknowledged || rest.length > 0) {
    const [found, expected] = [count * entryBytes + rest.length, acknowledged * entryBytes];
    throw new Error(`${url.href} holds ${found} bytes, but ${expected} were acknowledged`);
  }
}

async function* pagesOf(url: URL): AsyncGenerator<Buffer[]> {
  for (let offset = '-1'; ;) {
    const response = await send('GET', new URL(`?offset=${encodeURIComponent(offset)}`, url));
    const page = (await response.toArray()) as Buffer[];
    yield page;
    if (page.length === 0 || response.headers['stream-up-to-date'] === 'true') return;
    offset = String(response.headers['stream-next-offset']);
  }
}

/** Calls `onData` for each SSE data event, from the start of the stream until the response ends. */
export async function subscribe(
  url: URL,
  onData: (data: string) => void,
): Promise<IncomingMessage> {
  const response = await send('GET', new URL('?offset=-1&live=sse', url));
  let rest = '';
  return response.setEncoding('latin1').on('data', (chunk: string) => {
    const events = (rest + chunk).split('\n\n');
    rest = events.pop() ?? '';
    for (const event of events) {
      if (/^event: ?data$/m.test(event)) onData(/^data: ?(.*)$/m.exec(event)?.[1] ?? '');
    }
  });
}
