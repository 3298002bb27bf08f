/** The examples with a page, in a real browser, if there is one: the page itself misses nothing. */
import t from 'tap';
import { connect } from '../../../index.js';
import { Printed } from '../../cli/shell.js';
import { launchBrowser, withoutBrowser } from '../../support/browser.js';
import { until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { atQuickSize } from '../../support/sizes.js';
import { runExample } from './run-example.js';

t.test(
  'streams-web: the page shows every tick, whichever node stops',
  { skip: withoutBrowser },
  async (t) => {
    const cluster = await ProcessCluster.start(t, 3, ['--streams', '127.0.0.1:0']);
    const serve = async (port: string) => {
      const env = { PORT: port, LOGLOG_CLUSTER: cluster.addresses.join(',') };
      const server = await runExample(t, 'streams-web/server.js', { env });
      const [, url = ''] = await new Printed(server).match(/^open (http.*)/);
      return { server, url };
    };
    const { server, url } = await serve('0');
    const client = await connect(cluster.addresses);
    t.teardown(() => client.close());
    const browser = await launchBrowser(t);
    const page = await browser.newPage();
    await page.goto(url);
    const ticks = async () => {
      const items = await page.locator('#ticks li').allTextContents();
      return items.map((text) => Number.parseInt(text, 10));
    };
    const more = async () => {
      const { length } = await ticks();
      await until('more ticks', async () => (await ticks()).length >= length + 10);
    };
    const state = (text: string) => page.getByText(text, { exact: true }).waitFor();

    await more();
    await cluster.killNodes([await cluster.leader(client)]);
    await more();
    server.kill('SIGKILL');
    await state('connecting again');
    await serve(new URL(url).port);
    await state('connected');
    await more();
    const shown = await ticks();
    t.same(
      shown,
      shown.map((_, index) => index + 1),
    );
  },
);

t.test(
  'chat: a reply survives a reload, and the loss of its server',
  { skip: atQuickSize || withoutBrowser },
  async (t) => {
    const env = { PORT: '0', BASE_PORT: String(await freeBasePort(3)) };
    const printed = new Printed(await runExample(t, 'chat/server.js', { env }));
    const [, url = ''] = await printed.match(/^open (http.*)/);
    const page = await (await launchBrowser(t)).newPage();
    await page.goto(url);
    const send = async (text: string) => {
      await page.getByLabel('Message').fill(text);
      await page.getByRole('button', { name: 'Send' }).click();
    };
    const reply = async () => (await page.locator('#reply').textContent()) ?? '';
    const more = async () => {
      const { length } = await reply();
      await until('more words', async () => (await reply()).length > length + 12, 60_000);
    };
    // Two minutes of writing, so the reply is incomplete when its server is killed.
    const prompt = Array.from({ length: 500 }, (_, i) => i % 10).join(' ');
    await send(prompt);
    await more();
    await page.reload();
    await more();
    const writer = page.getByText('is writing; stop it');
    const [, id = '', pid] = /^(\w+) .* (\d+)$/.exec((await writer.textContent()) ?? '') ?? [];
    process.kill(Number(pid), 'SIGKILL');
    await printed.match(new RegExp(`^${id} has stopped`));
    await writer.filter({ hasNotText: id }).waitFor({ timeout: 60_000 });
    await more();
    const shown = await reply();
    t.equal(shown, `You wrote: ${prompt}`.slice(0, shown.length));

    await send('Hello.');
    await page.getByText('complete', { exact: true }).waitFor({ timeout: 60_000 });
    t.match(await reply(), /^You wrote: Hello\. Now reload .* where it stopped\.$/, 'in parallel');

    const history = page.getByRole('listitem');
    const later = ['3', '4', '5', '<b>6</b>'];
    for (const [i, text] of later.entries()) {
      await send(text);
      await history.nth(2 + i).waitFor();
    }
    await page.reload();
    const earlier = page.getByRole('button', { name: 'Show earlier' });
    await earlier.waitFor();
    t.same(await history.allTextContents(), ['Hello.', ...later], 'the last five messages');
    await earlier.click();
    await history.nth(5).waitFor();
    t.same(await history.allTextContents(), [prompt, 'Hello.', ...later]);
    t.equal(await earlier.count(), 0);
  },
);
