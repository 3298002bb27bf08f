import t from 'tap';
import { StreamBrowser } from '../../console/backend/stream-browser.js';
import { Streams } from '../../index.js';
import type { Allowed } from '../../server/index.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';

const cluster = await EmbeddedCluster.start(t, 1);
const client = cluster.node('n1').client();
const streams = await Streams.open(client);
const cancellation = new AbortController();
t.teardown(async () => {
  cancellation.abort();
  await streams.close();
  await client.close();
});
const rules = { name: 'reader', rights: new Set(['read']), limits: {} } as Allowed['rules'];
const browser = new StreamBrowser(streams, () => rules, cancellation.signal);

t.test('a search and a tail skip what is trimmed while they run', async (t) => {
  await streams.create('jobs', { contentType: 'text/plain' });
  const { nextOffset: trimmed } = await streams.append('jobs', 'nee'.padStart(2 ** 20, 'x'));
  const { nextOffset } = await streams.append('jobs', 'y'.repeat(2 ** 20));
  await streams.append('jobs', 'dle, and a needle');
  const search = browser.search('jobs', 'needle', { from: '-1', at: 0 });
  const tail = browser.follow('jobs');
  await Promise.all([search.next(), tail.next()]);
  await streams.trim('jobs', nextOffset);
  const excerpt = { before: 'dle, and a ', match: 'needle', after: '' };
  const matches = [{ from: nextOffset, at: 0, excerpt }];
  t.same((await search.next()).value?.matches, matches, 'no match spans the gap');
  t.has((await search.next()).value, { state: 'complete' });
  t.same((await tail.next()).value, { data: btoa('dle, and a needle'), after: 'omitted' });
  const continued = browser.search('jobs', 'needle', { from: trimmed, at: 1000 });
  t.same((await continued.next()).value?.matches, matches);
});
