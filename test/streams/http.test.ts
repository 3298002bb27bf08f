/** What HTTP clients see that the tests of the protocol do not ask for. */
import t from 'tap';
import type { StreamAccess } from '../../index.js';
import { callerOf, serveStreams } from './streams-server.js';

const text = { 'Content-Type': 'text/plain' };

async function untilText(response: Response, wanted: string): Promise<string> {
  let received = '';
  const decoder = new TextDecoder();
  for await (const chunk of response.body ?? []) {
    received += decoder.decode(chunk as Uint8Array, { stream: true });
    if (received.includes(wanted)) return received;
  }
  return received;
}

t.test('streams over HTTP', async (t) => {
  const asked: string[] = [];
  const authorize = ({ action, path, source }: StreamAccess) => {
    asked.push([action, path, source].join(' '));
    return path !== 'secret';
  };
  const { url, streams } = await serveStreams(t, 1, { authorize, longPollMs: 30_000 });
  const call = callerOf(url);

  t.test('authorize decides before anything is looked up', async (t) => {
    t.equal((await call('GET', 'secret')).status, 403);
    t.equal((await call('GET', 'none')).status, 404);
    const fork = { ...text, 'Stream-Forked-From': '/v1/stream/none' };
    t.equal((await call('PUT', 'fork', fork)).status, 404);
    t.same(asked, ['read secret ', 'read none ', 'create fork none', 'read none ']);
  });

  t.test('an append with If-Match fails when another one came first', async (t) => {
    const created = await call('PUT', 'a', text, 'one');
    const match = { ...text, 'If-Match': created.headers.get('etag') ?? '' };
    const first = await call('POST', 'a', match, 'two');
    const second = await call('POST', 'a', match, 'three');
    t.same([first.status, second.status], [204, 412]);
    t.equal(second.headers.get('etag'), first.headers.get('etag'));
    const trim = { 'Stream-Trim-Before': created.headers.get('stream-next-offset') ?? '' };
    t.equal((await call('POST', 'a', trim)).status, 204);
    t.equal(await (await call('GET', 'a')).text(), 'two');
  });

  t.test('streams are listed by prefix', async (t) => {
    await call('PUT', 'chat/2', text);
    await call('PUT', 'chat/1', text);
    const { streams } = (await (await call('GET', '?prefix=chat/')).json()) as {
      streams: { path: string }[];
    };
    t.same(
      streams.map(({ path }) => path),
      ['chat/1', 'chat/2'],
    );
  });

  t.test('requests of a producer may overtake each other', async (t) => {
    await call('PUT', 'p', text);
    const send = (sequence: number) =>
      call(
        'POST',
        'p',
        { ...text, 'Producer-Id': 'p', 'Producer-Epoch': '0', 'Producer-Seq': String(sequence) },
        String(sequence),
      );
    const responses = await Promise.all([2, 1, 0].map(send));
    t.same(
      responses.map(({ status }) => status),
      [200, 200, 200],
    );
    t.equal(await (await call('GET', 'p')).text(), '012');
  });

  t.test('a live reader gets whole characters', async (t) => {
    const [first, second] = [Buffer.from('a€').subarray(0, 2), Buffer.from('€!').subarray(1)];
    await call('PUT', 'tokens', text, first);
    const events = await call('GET', 'tokens?offset=-1&live=sse');
    const received = untilText(events, 'data:€!');
    await call('POST', 'tokens', text, second);
    t.match(await received, /data:a\n[^]*data:€!\n/);
  });

  t.test('closing ends live readers', async (t) => {
    const poll = call('GET', 'p?offset=now&live=long-poll');
    const events = await call('GET', 'p?offset=now&live=sse');
    await untilText(events, 'upToDate');
    await Promise.all(streams.map((each) => each.close()));
    t.equal((await poll).status, 503);
    t.equal((await call('GET', 'p')).status, 503);
  });
});
