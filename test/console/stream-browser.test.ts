import t from 'tap';
import { StreamBrowser } from '../../console/backend/stream-browser.js';
import type { StreamRange } from '../../console/backend/console-messages.js';
import { sliceBytesMax } from '../../console/backend/console-messages.js';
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

t.test('a search skips what is trimmed while it runs', async (t) => {
  await streams.create('jobs', { contentType: 'text/plain' });
  const { nextOffset: trimmed } = await streams.append('jobs', 'nee'.padStart(2 ** 20, 'x'));
  const { nextOffset } = await streams.append('jobs', 'y'.repeat(2 ** 20));
  await streams.append('jobs', 'dle, and a needle');
  const search = browser.search('jobs', 'needle', { from: '-1', at: 0 });
  await search.next();
  await streams.trim('jobs', nextOffset);
  const excerpt = { before: 'dle, and a ', match: 'needle', after: '' };
  const matches = [{ from: nextOffset, at: 0, excerpt }];
  t.same((await search.next()).value?.matches, matches, 'no match spans the gap');
  t.has((await search.next()).value, { state: 'complete' });
  const continued = browser.search('jobs', 'needle', { from: trimmed, at: 1000 });
  t.same((await continued.next()).value?.matches, matches);
});

const oldest = { from: '-1', at: 0 };
const dataOf = (range: { data: string } | void): Buffer => Buffer.from(range?.data ?? '', 'base64');

t.test('a tail extends its range, and starts a new one after a trim or much data', async (t) => {
  await streams.create('tail', { contentType: 'text/plain', content: 'a' });
  const tail = browser.follow('tail');
  t.has((await tail.next()).value, { data: btoa('a'), isFirst: true });
  const { nextOffset: from } = await streams.append('tail', 'b');
  t.same((await tail.next()).value, { data: btoa('b'), end: { from, at: 0 } });
  await streams.trim('tail', (await streams.append('tail', 'unread')).nextOffset);
  await streams.append('tail', 'c');
  t.has((await tail.next()).value, { data: btoa('c'), isFirst: true });
  await streams.append('tail', `${'x'.repeat(3 * sliceBytesMax)}\nnewest\n`);
  t.has((await tail.next()).value, { data: btoa('newest\n'), isFirst: false });
  await streams.closeStream('tail');
  await tail.next();
  await streams.delete('tail');
  await streams.create('tail', { content: { is: 'new' } });
  t.has((await tail.next()).value, { data: btoa('{"is":"new"}\n'), isFirst: true });
});

t.test('ranges cover a stream once in both directions, with whole characters', async (t) => {
  const large = 'ë🎉'.repeat(200_000);
  const appends = {
    'text/plain': ['a', large, ...Array<string>(300).fill('a line of ë\n'.repeat(40)), 'b'],
    'application/json': [`["a","${large}"]`, ...Array<string>(300).fill(`"${'ë'.repeat(300)}"`)],
  };
  for (const [contentType, texts] of Object.entries(appends)) {
    await streams.create(contentType, { contentType });
    await Promise.all(texts.map((text) => streams.append(contentType, text)));
    const whole =
      contentType === 'text/plain'
        ? texts.join('')
        : [`"a"\n"${large}"`, ...texts.slice(1), ''].join('\n');
    const { nextOffset } = await browser.details(contentType);
    const textOf = (ranges: StreamRange[]): string =>
      ranges.map((range) => dataOf(range).toString()).join('');
    let range = await browser.after(contentType, oldest);
    const forwards = [range];
    while (range.end.from < nextOffset)
      forwards.push((range = await browser.after(contentType, range.end)));
    const backwards = [(range = await browser.before(contentType, range.end))];
    while (!range.isFirst)
      backwards.unshift((range = await browser.before(contentType, range.start)));
    t.same([textOf(forwards) === whole, textOf(backwards) === whole], [true, true], contentType);
    t.ok([...forwards, ...backwards].every((each) => dataOf(each).length < sliceBytesMax + 4));
  }
});

t.test('a range at a trimmed place is the oldest one', async (t) => {
  const { nextOffset: from } = await streams.create('short', {
    contentType: 'text/plain',
    content: 'a',
  });
  await streams.trim('short', (await streams.append('short', 'bb')).nextOffset);
  await streams.append('short', 'c');
  for (const at of [0, 1]) {
    t.has(await browser.after('short', { from, at }), { data: btoa('c'), isFirst: true });
    t.has(await browser.before('short', { from, at }), { data: btoa('c'), isFirst: true });
  }
});
