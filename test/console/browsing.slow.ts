/** Everyday tasks in the console of an application, in Chromium at the widths of a desktop and a phone. */
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { Shell } from '../cli/shell.js';
import type { Application } from '../records/application.js';
import { application } from '../records/application.js';
import { failOn } from '../streams/failed-groups.js';
import { withoutBrowser as skip } from '../support/browser.js';
import { until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { markup, Screens, serveConsole, untilInView } from './console-page.js';

interface Site {
  readonly app: Application;
  readonly directory: string;
  readonly screens: Screens;
}

const json = { contentType: 'application/json' };
const replacementCharacter = '\ufffd';

const link = (page: Page, name: string) => page.getByRole('link', { name, exact: true });
const disabled = (page: Page, name: string) => page.locator('[aria-disabled]', { hasText: name });
const mainText = async (page: Page): Promise<string> =>
  (await page.locator('main').textContent()) ?? '';

async function submit(page: Page, label: string, text: string): Promise<void> {
  await page.getByLabel(label).fill(text);
  await page.getByLabel(label).press('Enter');
}

/** Follows the link of a pager, and returns the text that replaces the previous one. */
async function turn(page: Page, name: string): Promise<string> {
  const shown = async (): Promise<string> => (await page.locator('pre').allTextContents()).join('');
  const previous = await shown();
  await link(page, name).click();
  let text = '';
  await until(
    `the page after ${name}`,
    async () => ![previous, ''].includes((text = await shown())),
  );
  return text;
}

/** The texts of the pages that a link leads to, until it is disabled. */
async function turnAll(page: Page, name: string): Promise<string[]> {
  const texts: string[] = [];
  while ((await disabled(page, name).count()) === 0) texts.push(await turn(page, name));
  return texts;
}

const numbersIn = (texts: readonly string[]): string =>
  Array.from(texts.join('').matchAll(/"n": (\d+)/g), ([, number]) => number).join();

async function namesAreReadable(t: Test, { app, screens }: Site): Promise<void> {
  const { streams } = app.loglog;
  const names = ['chat/🎉', 'chat/a%1B%E2%80%AE', 'chat/two words', 'chat/zoë'];
  for (const name of names) await streams.create(name, { ...json, content: { name } });
  await streams.fork('chat/zoë', 'copy/é');
  await failOn(streams, 'greeter', { prefix: 'grüße/' }, ['grüße/zoë']);
  await screens.visit('streams?prefix=chat/', async (page) => {
    await link(page, 'chat/🎉').waitFor();
    t.same(await page.getByRole('rowheader').allTextContents(), names);
    const box = await link(page, 'chat/two words').boundingBox();
    t.ok(Number(box?.height) < 25, 'a short name takes one line');
    await page.getByLabel('Search by prefix').fill('chat/zoë');
    await link(page, 'chat/🎉').waitFor({ state: 'detached' });
    await link(page, 'chat/zoë').click();
    await page.locator('pre', { hasText: '"name": "chat/zoë"' }).waitFor();
    t.match(await page.locator('h1').textContent(), 'Streams / chat/zoë');
  });
  for (const [view, text] of [
    ['stream?path=copy/%25C3%25A9', 'chat/zoë'],
    ['groups', 'grüße/*'],
    ['group?name=greeter', 'grüße/zoë'],
    ['log?name=_machines&find=create+chat/zoë', '1 match'],
  ] as const) {
    await screens.visit(view);
    await screens.untilText(text);
    await screens.each(async (page) => t.notMatch(await mainText(page), /%[\dA-F]{2}/, view));
  }
}

/** The texts of the table cells that extend beyond the window. */
const cellsOutside = `[...document.querySelectorAll('main tbody tr > *')]
  .filter((cell) => cell.getBoundingClientRect().right > innerWidth)
  .map((cell) => cell.textContent)`;

async function longNamesWrap(t: Test, { app, screens }: Site): Promise<void> {
  const { streams, keys, client } = app.loglog;
  const long = 'w'.repeat(60);
  await client.logs.create(long);
  await client.log(long).cursor(long).save(0);
  await failOn(streams, long, { prefix: `${long}/` }, [`${long}/${long}`]);
  await keys.set(long, 1);
  await app.queue(long).add(long, {}, { jobId: long });
  const lists = ['logs', `streams?prefix=${long}`, 'groups', 'queues', 'keys'];
  const subjects = ['log', 'group', 'key'].map((view) => `${view}?name=${long}`);
  for (const view of [...lists, ...subjects, `queue?name=bull:${long}`]) {
    await screens.visit(view, async (page) => {
      const names = page.locator(view.startsWith('key?') ? 'h1' : 'td, th').getByText(long);
      await (view.startsWith('key?') ? page.getByText('To delete') : names.first()).waitFor();
      const width = Number(page.viewportSize()?.width);
      const boxes = await Promise.all((await names.all()).map((name) => name.boundingBox()));
      const tooWide = boxes.filter((box) => Number(box?.width) > width - 20);
      t.same(tooWide, [], view);
      t.equal(await page.evaluate('document.documentElement.scrollWidth'), width, view);
      if (width < 800) t.same(await page.evaluate(cellsOutside), [], view);
    });
  }
}

/** As on a busy host, the page learns of a new address only after the next key. */
const delayAddressChanges = `{
  window.heldChanges = 0;
  const hold = (event) => { event.stopImmediatePropagation(); window.heldChanges += 1; };
  window.holdChange = hold;
  window.releaseChanges = () => { window.holdChange = undefined; dispatchEvent(new HashChangeEvent('hashchange')); };
}`;

async function typingIsKept(t: Test, { app, screens }: Site): Promise<void> {
  await app.loglog.keys.set('session/0124', 1);
  await screens.each(async (page) => {
    await page.addInitScript(
      `addEventListener('hashchange', (event) => window.holdChange?.(event))`,
    );
    await page.reload();
  });
  for (const view of ['streams', 'queues', 'locks', 'keys']) {
    await screens.visit(view, async (page) => {
      const field = page.getByLabel('Search by prefix');
      await field.waitFor();
      await page.evaluate(delayAddressChanges);
      await field.pressSequentially('session/');
      await until('a new address', () => page.evaluate<boolean>('heldChanges > 0'));
      await field.pressSequentially('01');
      await page.evaluate('releaseChanges()');
      await field.pressSequentially('24');
      t.equal(await field.inputValue(), 'session/0124', view);
      await page.waitForURL(/prefix=session\/0124$/);
    });
  }
  await screens.each(async (page) => {
    await link(page, 'Keys').click();
    const field = page.getByLabel('Search by prefix');
    await until('an empty field', async () => (await field.inputValue()) === '');
    await page.goBack();
    await until('the earlier prefix', async () => (await field.inputValue()) === 'session/0124');
  });
  await app.loglog.streams.create('typing');
  for (const view of ['log', 'stream?path=typing']) {
    await screens.visit(view, async (page) => {
      await submit(page, 'Search for text', 'session/');
      await page.getByText('searched to the end').waitFor();
      await page.keyboard.type('0124');
      t.equal(await page.getByLabel('Search for text').inputValue(), 'session/0124', view);
    });
  }
}

async function streamIsPaged(t: Test, { app, screens }: Site): Promise<void> {
  const { streams } = app.loglog;
  const messages = Array.from({ length: 6000 }, (_, n) => ({ n, text: 'ë'.repeat(15) }));
  await streams.create('paged', json);
  for (let n = 0; n < messages.length; n += 500)
    await streams.append('paged', messages.slice(n, n + 500));
  const all = messages.map(({ n }) => n).join();
  await screens.visit('stream?path=paged', async (page) => {
    const newest = await page.locator('pre', { hasText: '"n": 5999' }).textContent();
    const older = await turnAll(page, 'Older');
    t.equal(numbersIn([...older.toReversed(), newest ?? '']), all);
    await turn(page, 'Follow');
    t.equal(numbersIn([await turn(page, 'Oldest'), ...(await turnAll(page, 'Newer'))]), all);
    t.equal(await page.getByText('Next part').count(), 0, 'there is one pager');
  });
  await streams.append('paged', { n: 6000 });
  await screens.each(async (page) => t.equal(numbersIn([await turn(page, 'Newer')]), '6000'));

  await streams.create('empty', json);
  await screens.visit('stream?path=empty', (page) => link(page, 'Oldest').click());
  await screens.untilText('No data in this range');
  await streams.append('empty', { n: 1 });
  await screens.untilText('"n": 1');
}

async function longStreamShowsItsEnd(_: Test, { app, screens }: Site): Promise<void> {
  const { streams } = app.loglog;
  await streams.create('long', { contentType: 'text/plain' });
  for (let i = 0; i < 5; i += 1) await streams.append('long', `${'x'.repeat(1023)}\n`.repeat(1024));
  await streams.append('long', 'the newest line\n');
  await screens.visit('stream?path=long');
  await screens.untilText('the newest line');
  await streams.append('long', 'a later line\n');
  await screens.untilText(/the newest line\sa later line/);
}

async function missedEntriesAreMarked(t: Test, { app, directory, screens }: Site): Promise<void> {
  const { client, streams } = app.loglog;
  await client.logs.create('short', { retention: { retainBytes: 2 ** 20 } });
  const short = client.log('short');
  await short.cursor('stopped').save((await short.append('first')).offset);
  for (let i = 0; i < 12; i += 1) await short.append(Buffer.alloc(2 ** 19));
  await screens.visit('cluster');
  await screens.untilText('Consumer has missed entries');
  const { status, stdout } = await new Shell().run(['status', '--data', directory]);
  t.match([status, stdout.toString()], [3, /consumer 'stopped' of log short has missed entries/]);

  const { nextOffset: start } = await streams.create('trimmed');
  await streams.consumer('trimmed', 'stopped').save(start);
  await streams.trim('trimmed', (await streams.append('trimmed', 'data')).nextOffset);
  for (const view of ['logs', 'log?name=short', 'stream?path=trimmed']) {
    await screens.visit(view, async (page) => {
      const row = page.getByRole('row', { name: /^stopped/ });
      t.match(await row.textContent(), 'missed', view);
      t.notMatch(await row.textContent(), /\d (Mi)?B/, 'no lag is given');
    });
  }
}

async function missingSubjectsAppear(_: Test, { app, screens }: Site): Promise<void> {
  const { client, streams, keys } = app.loglog;
  const createLog = async (): Promise<unknown> => {
    await client.logs.create('later');
    return client.log('later').append('it exists');
  };
  const subjects: [view: string, create: () => Promise<unknown>, text: string][] = [
    ['log?name=later', createLog, 'it exists'],
    ['stream?path=later', () => streams.create('later', { content: ['it exists'] }), 'it exists'],
    ['key?name=later', () => keys.set('later', 1), 'To delete this key'],
    ['job?queue=bull:later&id=1', () => app.queue('later').add('it exists', {}), 'it exists'],
    ['queue?name=bull:last', () => app.queue('last').add('it exists', {}), 'it exists'],
    ['group?name=later', () => failOn(streams, 'later', { prefix: 'l/' }, ['l/1']), 'On failure'],
  ];
  for (const [view, create, text] of subjects) {
    await screens.visit(view);
    await screens.untilText(/does not exist|No such|has no log/);
    await create();
    await screens.untilText(text);
  }
  await screens.visit('stream?path=later');
  await screens.untilText('it exists');
  await streams.delete('later');
  await streams.create('later', { contentType: 'text/plain', content: 'its successor' });
  await screens.untilText('its successor');
  await screens.visit('stream?path=later&from=-1', (page) => link(page, 'Follow').waitFor());
  await screens.untilText('its successor');
  await streams.delete('later');
  await streams.create('later', { contentType: 'text/plain', content: 'the third stream' });
  await screens.untilText('the third stream');
}

async function newerBecomesAvailable(t: Test, { app, screens }: Site): Promise<void> {
  await app.loglog.client.logs.create('growing');
  const growing = app.loglog.client.log('growing');
  await screens.visit('log?name=growing&from=0');
  await screens.untilText('No entries in this range');
  await growing.append('entry 0');
  await screens.untilText('entry 0');
  for (const [index, position] of ['&from=0', ''].entries()) {
    await screens.visit(`log?name=growing${position}`, async (page) => {
      if (position === '') await link(page, 'Pause').click();
      await link(page, 'Follow').waitFor();
      await page.getByText(`entry ${index}`).waitFor();
      await disabled(page, 'Newer').waitFor();
    });
    await growing.append(`entry ${index + 1}`);
    await screens.each(async (page) => {
      await link(page, 'Newer').click();
      await page.getByText(`entry ${index + 1}`).waitFor();
      t.same(await page.locator('.preview').allTextContents(), [`entry ${index + 1}`]);
    });
  }
}

async function valuesAreCurrent(t: Test, { app, screens }: Site): Promise<void> {
  const job = await app.queue('mail').add('send', { to: 'ann' }, { attempts: 1 });
  await screens.visit('job?queue=bull:mail&id=1', (page) => page.getByText('Show data').click());
  await screens.untilText('"to": "ann"');
  await job.updateData({ to: 'bob' });
  await screens.untilText('"to": "bob"');

  const worker = app.worker(() => Promise.reject(new Error('refused')), {}, 'mail');
  await screens.untilText('1 of 1');
  await job.retry();
  await screens.untilText('2 (retried after the limit of 1)');
  await worker.close();

  await app.loglog.keys.set('shrinking', 'é'.repeat(40_000));
  await screens.visit('key?name=shrinking', async (page) => {
    await page.getByText('Show value').click();
    const first = await page.locator('pre').textContent();
    await page.getByText('Next part').click();
    const last = await page.locator('pre', { hasText: 'é"' }).textContent();
    t.ok(`${first}${last}` === `"${'é'.repeat(40_000)}"`, 'the parts have whole characters');
  });
  await app.loglog.keys.set('shrinking', 'short');
  await screens.untilText('"short"');
}

async function entriesAreInView(t: Test, { app, screens }: Site): Promise<void> {
  await app.loglog.client.logs.create('listed');
  const listed = app.loglog.client.log('listed');
  await listed.append(Array.from({ length: 250 }, (_, index) => `entry ${index}`));
  const offsets: number[] = [];
  for await (const { offset } of listed.read()) offsets.push(offset);
  await screens.visit('log?name=listed&from=0', async (page) => {
    await page.getByText('entry 0').scrollIntoViewIfNeeded();
    await untilInView(page.locator('td.time').first());
    await untilInView(page.getByText('entry 0'));
    t.match(await page.locator('td.time').first().textContent(), /^\d{4}-.* \d\d:\d\d:\d\d/);
  });
  for (const position of ['&from=0', `&before=${offsets[170]}`, '', '&find=entry']) {
    await screens.visit(`log?name=listed${position}&entry=${offsets[80]}`, async (page) => {
      if (position === '&from=0') await page.reload();
      await page.getByText('Commit offset').waitFor();
      await untilInView(page.locator('aside pre', { hasText: 'entry 80' }));
      await untilInView(page.locator('tr[aria-current=true] .preview', { hasText: 'entry 80' }));
    });
  }
}

async function searchesAreClear(t: Test, { app, screens }: Site): Promise<void> {
  await app.loglog.client.logs.create('searched');
  const searched = app.loglog.client.log('searched');
  const { offset } = await searched.append('{"order":{"id":42,"items":["tea"]}}');
  const { offset: later } = await searched.append('a later entry');
  await screens.visit(`log?name=searched&entry=${offset}`, async (page) => {
    const copied = (await page.locator('aside pre').textContent()) ?? '';
    await page.getByLabel('Search for text').focus();
    await page.keyboard.insertText(copied.split('\n').slice(2, 5).join('\n'));
    await page.keyboard.press('Enter');
    t.equal(await page.locator('mark').textContent(), '"id":42,"items":["tea"');
  });
  await screens.visit('log?name=searched', async (page) => {
    await submit(page, 'Go to offset or time', String(later));
    await page.getByText('"order"').waitFor({ state: 'detached' });
    await link(page, 'Follow').waitFor();
    await link(page, 'Older').waitFor();
    await submit(page, 'Search for text', 'tea');
    await page.getByText(`No matches from offset ${later}`).waitFor();
    t.equal(await page.locator('.outcome .good').count(), 0);
    await link(page, 'Search from the start').click();
    t.equal(await page.locator('mark').textContent(), 'tea');
  });
}

async function charactersAreWhole(t: Test, { app, screens }: Site): Promise<void> {
  const { client, streams } = app.loglog;
  const text = `a${'🎉'.repeat(20_000)}`;
  await client.logs.create('wide');
  const { offset } = await client.log('wide').append(text);
  await screens.visit(`log?name=wide&from=0&entry=${offset}`, async (page) => {
    t.match(await page.locator('.preview').textContent(), /^a(🎉)+…$/u);
    const first = await page.locator('pre').textContent();
    t.ok(`${first}${await turn(page, 'Next part')}` === text, 'the parts have whole characters');
    t.ok((await turn(page, 'Previous part')) === first);
  });
  await failOn(streams, 'wide', { prefix: 'wide/', onFailure: 'skip' }, ['wide/1'], { data: text });
  for (const view of [
    'group?name=wide',
    'stream?path=wide/1',
    'stream?path=wide/1&from=-1',
    'log?name=_machines',
  ]) {
    await screens.visit(view);
    await screens.untilText('🎉🎉');
    await screens.each(async (page) =>
      t.notOk((await mainText(page)).includes(replacementCharacter), view),
    );
  }
}

async function impossibleTimesAreRefused(t: Test, { screens }: Site): Promise<void> {
  await screens.visit('log', async (page) => {
    for (const time of ['2026-02-30', '2026-04-31 12:00', '2026-02-29T00:00+01:00']) {
      await submit(page, 'Go to offset or time', time);
      t.same(
        [await page.locator('input:invalid').count(), page.url().includes('time=')],
        [1, false],
      );
    }
    await submit(page, 'Go to offset or time', '2024-02-29 00:30+01:00');
    await page.waitForURL(/time=2024-02-29/);
  });
  await screens.visit('log?time=2026-02-30T00:00Z');
  await screens.untilText('Invalid time');
}

async function stuckConsumerIsRepaired(t: Test, { app, screens }: Site): Promise<void> {
  await app.loglog.client.logs.create('stuck');
  const log = app.loglog.client.log('stuck');
  await log.append('good');
  const { offset } = await log.append('bad');
  await log.append('later');
  let hasFailed = false;
  const worker = await log.consume('mailer', { onError: () => (hasFailed = true) }, ({ data }) => {
    if (String(data) === 'bad') throw new Error(`refused ${markup}`);
  });
  await until('the failure', () => hasFailed);
  await worker.close();
  const commands = new Set<string | undefined>();
  for (const view of ['logs', 'log?name=stuck', 'cluster'])
    await screens.visit(view, async (page) => {
      await page.getByText(`refused ${markup}`).waitFor();
      const text = await page.locator('main').innerText();
      commands.add(/loglog (cursors skip .*? --data [\w/.-]*\w)/.exec(text)?.[1]);
      const cells = page.getByRole('row', { name: /^mailer/ }).locator('.mono');
      if (view === 'cluster') t.match(await mainText(page), `at offset ${offset} `);
      else t.equal(await cells.textContent(), `${offset}`, view);
    });
  t.equal(commands.size, 1, 'all pages suggest the same command');
  const skipEntry = () => new Shell().run(String([...commands][0]).split(' '));
  t.equal((await skipEntry()).status, 0);
  t.match((await skipEntry()).stderr, 'nothing was skipped', 'a second time');
}

async function offsetInsideIsExplained(t: Test, { app, screens }: Site): Promise<void> {
  const { offset } = await app.loglog.client.append(['containing', 'next']);
  await screens.visit('log', async (page) => {
    await submit(page, 'Go to offset or time', `${offset + 2}`);
    const notice = page.getByRole('note');
    t.equal(
      await notice.textContent(),
      `Offset ${offset + 2} is inside the entry at ${offset}. The list opens at the next entry.`,
    );
    await notice.getByRole('link').click();
    await page.locator('aside pre', { hasText: 'containing' }).waitFor();
    await notice.waitFor({ state: 'detached' });
  });
}

const tasks: Readonly<Record<string, (t: Test, site: Site) => Promise<void>>> = {
  'the names of streams are readable': namesAreReadable,
  'long names wrap, and no table scrolls sideways on a phone': longNamesWrap,
  'search fields keep every character': typingIsKept,
  'paging shows every message of a stream once': streamIsPaged,
  'a stream of over 4 MiB shows its newest data': longStreamShowsItsEnd,
  'a consumer that has missed data is marked': missedEntriesAreMarked,
  'a page recovers when its subject is created': missingSubjectsAppear,
  'the last page of a log leads to later appends': newerBecomesAvailable,
  'a job and a key show their current values': valuesAreCurrent,
  'a log shows its times, and a linked entry with its row': entriesAreInView,
  'a search finds copied text, and states its range': searchesAreClear,
  'previews and parts have whole characters': charactersAreWhole,
  'a stuck consumer has one offset, and its command skips one entry': stuckConsumerIsRepaired,
  'an offset inside an entry is explained': offsetInsideIsExplained,
  'an impossible time is refused': impossibleTimesAreRefused,
};

t.test('the console of an application', { skip }, async (t) => {
  const directory = await temporaryDirectory(t);
  const app = await application(t, { directory, logger: quiet, segmentBytesMax: 2 ** 20 });
  const screens = await Screens.open(t, await serveConsole(t, '--data', directory));
  for (const [name, task] of Object.entries(tasks))
    await t.test(name, (t) => task(t, { app, directory, screens }));
  t.same(screens.errors, []);
});
