/** `last` through the protocol's client, which adds `offset` and repeats the other parameters in every request. */
import { stream } from '@durable-streams/client';
import t from 'tap';
import { until } from '../support/embedded-cluster.js';
import { callerOf, serveStreams } from './streams-server.js';

const json = { 'content-type': 'application/json' };
const served = await serveStreams(t, 1);
const call = callerOf(served.url);

async function fiveAppends(path: string): Promise<string> {
  await call('PUT', path, json);
  for (const message of '12345') await call('POST', path, json, message);
  return `${served.url}/v1/stream/${path}`;
}

t.test('a read returns the last appends, an earlier page, or what follows an offset', async (t) => {
  const url = `${await fiveAppends('pages')}?last=2`;
  const newest = await stream({ url, live: false });
  t.same(await newest.json(), [4, 5]);
  const params = { before: String(newest.headers.get('stream-offset')) };
  t.same(await (await stream({ url, params })).json(), [2, 3]);
  for (const message of '678') await call('POST', 'pages', json, message);
  t.same(await (await stream({ url, offset: newest.offset, live: false })).json(), [6, 7, 8]);
});

for (const live of ['long-poll', 'sse'] as const) {
  t.test(`${live} continues after the last appends`, async (t) => {
    const response = await stream({ url: await fiveAppends(live), params: { last: '2' }, live });
    const received: unknown[] = [];
    response.subscribeJson(({ items }) => void received.push(...items));
    for (const message of '678') await call('POST', live, json, message);
    await call('POST', live, { 'stream-closed': 'true' });
    await until('the last message', () => received.includes(8));
    await response.closed;
    t.same(received, [4, 5, 6, 7, 8]);
  });
}
