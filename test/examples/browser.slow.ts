/** examples/streams-web in a real browser, if there is one: the page itself misses nothing. */
import t from 'tap';
import { connect } from '../../index.js';
import { Printed } from '../cli/shell.js';
import { launchBrowser, withoutBrowser } from '../harness/browser.js';
import { until } from '../harness/embedded-cluster.js';
import { ProcessCluster } from '../harness/process-cluster.js';
import { runExample } from './run-example.js';

t.test(
  'streams-web: the page shows every tick, whichever node stops',
  { skip: withoutBrowser },
  async (t) => {
    const cluster = await ProcessCluster.start(t, 3);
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
