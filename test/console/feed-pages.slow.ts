/** The feeds of an application in Chromium, on a desktop and on a phone. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { open } from '../../index.js';
import { withoutBrowser as skip } from '../support/browser.js';
import { temporaryDirectory } from '../support/temporary.js';
import { markup, Screens, serveConsole, untilInView } from './console-page.js';

t.test('a feed is live, and its stuck consumer links to the entry', { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const app = await open({ directory, logger: quiet });
  t.teardown(() => app.close());
  const { streams } = app;
  const feed = await streams.feed('orders/');
  const append = (id: number, type: string) =>
    streams.append(`orders/${id}`, [{ type }], { expect: null });
  await append(0, markup);
  await Promise.all(Array.from({ length: 120 }, (_, n) => append(n + 1, 'placed')));
  await feed.consume('mailer', { backoffMs: 20, onError() {} }, () =>
    Promise.reject(new Error(`refused ${markup}`)),
  );
  const screens = await Screens.open(t, await serveConsole(t, '--data', directory));

  await screens.untilText(
    /consumer 'mailer' of feed 'orders\/' has failed at an append to orders\/0/,
  );
  await screens.visit('streams', (page) => page.getByLabel('Feeds').getByRole('link').click());
  await screens.untilText('orders/120');
  await append(121, 'paid');
  await screens.each(async (page) => {
    await untilInView(page.getByLabel('Events').getByText('"paid"'));
    t.equal(await page.getByLabel('Events').locator('tbody tr').count(), 100);
  });

  await screens.visit('logs', async (page) => {
    const consumers = page.getByLabel('Consumers');
    await consumers.getByText(/loglog cursors skip mailer --offset \w+ --feed orders\//).waitFor();
    await consumers.getByRole('link', { name: 'orders/0' }).click();
    t.same(JSON.parse((await page.locator('aside pre').textContent()) ?? ''), [{ type: markup }]);
    await untilInView(page.locator('aside pre'));
    t.equal(await page.locator('main script, main img').count(), 0);
    t.ok(await page.evaluate('document.documentElement.scrollWidth <= innerWidth'));
  });

  await streams.delete('orders/0');
  await screens.each((page) => page.reload());
  await screens.untilText('this append has been trimmed or deleted');
  await screens.visit('feed?prefix=other/');
  await screens.untilText("'other/' has no feed");
  t.same(screens.errors, []);
});
