/** `loglog console` in Chromium, beside an application with jobs, keys, locks and a consumer group. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { Shell } from '../cli/shell.js';
import { withoutBrowser as skip } from '../support/browser.js';
import { temporaryDirectory } from '../support/temporary.js';
import { application } from '../records/application.js';
import { failOn } from '../streams/failed-groups.js';
import { markup, openPage, serveConsole } from './console-page.js';

t.test('the console of an application', { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const target = `--data ${directory}`;
  const app = await application(t, { directory, logger: quiet });
  const { keys, locks, streams } = app.loglog;
  const session = `session/it's ${markup}`;
  await keys.set(session, { token: `key-secret ${markup}` }, { ttlMs: 3_600_000 });
  await keys.set('flag/new', true);
  await app.queue().add(markup, { card: 'job-secret' }, { attempts: 2 });
  app.worker(async (job) => {
    await job.log(`logged ${markup}`);
    throw new Error(`declined ${markup}`);
  });
  await failOn(streams, 'billing', { prefix: 'orders/' }, ['orders/1']);
  let release = (): void => undefined;
  const released = new Promise<void>((resolve) => (release = resolve));
  const requests = [1, 2].map(() => locks.request(markup, () => released));
  t.teardown(async () => {
    release();
    await Promise.all(requests);
  });
  const url = await serveConsole(t, '--data', directory);
  const { page, errors, received } = await openPage(t, url);
  const commands = (): Promise<string[]> => page.locator('.command').allTextContents();
  const showsOnlyText = async (): Promise<void> =>
    void t.equal(await page.locator('main script, main img').count(), 0);

  await t.test('a parked group is a problem in the header and in status', async (t) => {
    await page.getByRole('status').getByText('1 problem').waitFor();
    const { status, stdout } = await new Shell().run(['status', '--json', '--data', directory]);
    t.equal(status, 3);
    t.same(
      JSON.parse(stdout.toString()).problems.map((text: string) =>
        text.replaceAll("billing'", `billing ${target}'`),
      ),
      await page.locator('.critical .outcome p').allTextContents(),
    );
  });

  await t.test('the reserved log says what is reclaimed, and shows no values', async (t) => {
    await page.goto(`${url}#/log?name=_machines`);
    t.match(
      await page.getByLabel('Reclaiming').textContent(),
      /removed automatically after the next snapshot/,
    );
    await page.getByLabel('State machines').getByText('Keys, locks and jobs').waitFor();
    t.equal(await page.getByLabel('Cursors').count(), 0);
    await page.getByText('hidden until opened').first().waitFor();
  });

  await t.test('a failed job shows why, and how to retry it', async (t) => {
    await page.keyboard.press('5');
    await page
      .getByRole('row', { name: 'jobs 0 0 0 0 0 0 1' })
      .getByRole('link', { name: '1' })
      .click();
    await page.getByLabel('Jobs').getByText(`declined ${markup}`).waitFor();
    t.same(await commands(), [`loglog jobs retry jobs --failed ${target}`]);
    await showsOnlyText();
    await page.getByLabel('Jobs').getByRole('link').click();
    await page.getByText('2 of 2').waitFor();
    t.match(await page.getByLabel('Stack trace').locator('pre').allTextContents(), [
      /declined <script>[^]* at /,
      /declined/,
    ]);
    t.equal(
      await page.getByLabel('Log', { exact: true }).locator('pre').textContent(),
      `logged ${markup}\nlogged ${markup}`,
    );
    t.same(await commands(), [
      `loglog jobs retry jobs 1 ${target}`,
      `loglog jobs remove jobs 1 ${target}`,
    ]);
    t.notMatch(received(), 'secret');
    await page.getByRole('button', { name: 'Show data' }).click();
    await page.getByText('"card": "job-secret"').waitFor();
    t.match(received(), 'job-secret', 'the check above can see a value');
    await showsOnlyText();
  });

  await t.test('a key is found by its prefix, and stays hidden until it is opened', async (t) => {
    await page.keyboard.press('6');
    await page.getByText('flag/new').waitFor();
    await page.getByLabel('Search by prefix').fill('session/');
    await page.getByText('flag/new').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: session }).click();
    const show = page.getByRole('button', { name: 'Show value' });
    await show.waitFor();
    t.same(await commands(), [`loglog keys delete 'session/it'\\''s ${markup}' ${target}`]);
    t.notMatch(received(), 'key-secret');
    await show.click();
    await page.getByText('key-secret <script>').waitFor();
    await showsOnlyText();
    await keys.delete(session);
    await page.getByText('No such key').waitFor();
  });

  await t.test('a lock names its holder and its waiter', async () => {
    await page.keyboard.press('7');
    for (const role of ['holder', 'waiter 1'])
      await page.getByRole('row', { name: new RegExp(`${role} .* pid ${process.pid} `) }).waitFor();
    await page.getByText(markup).waitFor();
    await showsOnlyText();
  });
  t.same(errors, []);
});
