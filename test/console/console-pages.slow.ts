/** The console in Chromium, against real processes. */
import { rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import type { Test } from 'tap';
import t from 'tap';
import { localHost, untilLeader } from '../../cli/serve/local-cluster.js';
import { rowsMax } from '../../console/backend/console-messages.js';
import type { Client } from '../../index.js';
import { connect, Streams } from '../../index.js';
import { hashOf } from '../server/access/access-fixture.js';
import { Printed, resultOf, Shell } from '../cli/shell.js';
import { withoutBrowser as skip } from '../support/browser.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { failOn } from '../streams/failed-groups.js';
import { markup, openPage, timeoutMs } from './console-page.js';

/** The pixels between the last letter before a match and the match, if a space separates them. */
const gapBeforeMatch = `{
  const text = document.querySelector('.excerpt bdi').firstChild;
  const letter = new Range();
  letter.setStart(text, text.length - 2);
  letter.setEnd(text, text.length - 1);
  document.querySelector('mark').getBoundingClientRect().left - letter.getBoundingClientRect().right;
}`;

const previews = (page: Page): Promise<string[]> => page.locator('.preview').allTextContents();

function untilLast(page: Page, text: string): Promise<void> {
  return page.locator('tr:last-child .preview').getByText(text, { exact: true }).waitFor();
}

/** In the default log, the periodic records of the streams can follow any entry. */
function untilShown(page: Page, text: string): Promise<void> {
  return page.locator('.preview').getByText(text, { exact: true }).waitFor();
}

async function showsFailures(t: Test, page: Page, client: Client): Promise<void> {
  await using streams = await Streams.open(client, { replica: false });
  const before = page.url();
  const paths = Array.from({ length: rowsMax + 1 }, (_, i) => `emails/${i}`);
  const options = { prefix: 'emails/', onFailure: 'skip' } as const;
  await failOn(streams, 'emails', options, paths, { data: markup, error: markup });
  await page.keyboard.press('4');
  await page
    .getByRole('row', { name: /failed emails\/\* .* 101 / })
    .getByRole('link')
    .click();
  await page.getByText(`the first ${rowsMax} failures`).waitFor();
  const causes = await page.locator('.cause > div').allTextContents();
  t.equal(causes.filter((text) => text.endsWith(markup)).length, 2 * rowsMax);

  await streams.create('replies/1', { contentType: 'text/plain' });
  async function* failing(): AsyncGenerator<string> {
    yield 'partial reply';
    throw new Error('the model failed');
  }
  await t.rejects(streams.pipe('replies/1', failing(), { leaseMs: 60_000 }));
  await page.goto(before.replace(/#.*/, '#/stream?path=replies/1'));
  await page.getByText('Closed with the error writer-failed').waitFor();
  await page.locator('pre', { hasText: 'partial reply' }).waitFor();
  await page.getByLabel('Search for text').fill('reply');
  await page.keyboard.press('Enter');
  await page.getByText('searched to the end').waitFor();
  await page.goto(before);
}

t.test('the console of a development cluster', { skip }, async (t) => {
  const port = await freeBasePort(4);
  const data = await temporaryDirectory(t, async () => {
    dev.kill('SIGTERM');
    await ended;
  });
  const dev = new Shell([]).start([
    'dev',
    '--data',
    data,
    '--port',
    `${port}`,
    '--streams',
    `${port + 30}`,
  ]);
  const ended = resultOf(dev);
  const printed = new Printed(dev);
  const [, url = ''] = await printed.match(/^the console is at (\S+)$/);
  await printed.match(/Ctrl-C/);
  const client = await connect(`${localHost}:${port}`, { timeoutMs });
  t.teardown(() => client.close());
  await client.logs.create('orders', { timeoutMs });
  const orders = client.log('orders');
  const { page, errors } = await openPage(t, url);

  await t.test('shows markup as text, and works by keyboard and by link', async (t) => {
    await page.getByText('3 of 3').waitFor();
    await page.keyboard.press('2');
    await page.getByRole('link', { name: 'orders' }).waitFor();
    for (const key of ['j', 'j', 'Enter']) await page.keyboard.press(key);
    await page.getByText('Waiting for entries').waitFor();
    const { offset } = await orders.append(markup);
    await orders.cursor(markup).save(offset);
    await untilLast(page, markup);
    for (const key of ['k', 'Enter']) await page.keyboard.press(key);
    t.equal(await page.locator('aside pre').textContent(), markup);
    await page.getByLabel('Cursors').getByText(markup).waitFor();
    t.equal(await page.locator('main script, main img').count(), 0);
    await page.getByRole('link', { name: 'Hex' }).click();
    await page.reload();
    t.match(await page.locator('aside pre').textContent(), /^000000 {2}3c 73 63/);
    await page.keyboard.press('2');
    await page.getByLabel('Consumers').getByText(markup).waitFor();
    const fail = () => Promise.reject(new Error(`refused ${markup}`));
    const worker = await orders.consume('mailer', { onError() {} }, fail);
    await page.getByLabel('Consumers').getByText(`refused ${markup}`).waitFor();
    await page
      .getByLabel('Consumers')
      .getByText(`loglog cursors skip mailer --offset ${offset} --log orders`)
      .waitFor();
    t.equal(await page.locator('main script, main img').count(), 0);
    await worker.close();
    await orders.cursor('mailer').remove();
    await page.goBack();
  });

  await t.test('shows where the bytes are', async (t) => {
    // Only a log with a machine reports its space.
    await using streams = await Streams.open(client, { replica: false });
    await streams.create('first');
    await streams.delete('first');
    await page.goto(`${url}#/logs`);
    const row = page.getByLabel('Disk space').getByRole('row', { name: /^Streams, keys and jobs/ });
    await row.waitFor();
    t.match((await row.getByRole('cell').allTextContents()).join('|'), /^(\d[^|]*\|){3}\D+$/);
  });

  await t.test(
    'keeps consecutive rows and bounded memory at 10,000 entries per second',
    async (t) => {
      await page.goto(`${url}#/log?name=orders`);
      const writer = orders.writer();
      const total = 40_000;
      const startMs = performance.now();
      const writing = (async () => {
        for (let number = 1; number <= total; number += 1) {
          await writer.write(`${number} ${'.'.repeat(100)}`);
          if (number % 500 === 0)
            await sleep(Math.max(0, startMs + number / 10 - performance.now()));
        }
        await writer.close({ timeoutMs });
      })();
      await until(
        'the last entry',
        async () => {
          await sleep(200);
          const numbers = (await previews(page))
            .filter((text) => text.endsWith('...'))
            .map((text) => parseInt(text));
          const isConsecutive = numbers.every((number, index) => number - index === numbers[0]);
          if (!isConsecutive || numbers.length > rowsMax) t.fail(`rows: ${numbers.join()}`);
          return numbers.at(-1) === total;
        },
        timeoutMs,
      );
      await writing;
      const lastRow = await page.locator('.preview').last().boundingBox();
      t.ok(Number(lastRow?.y) < Number(page.viewportSize()?.height), 'the last row is in view');

      await orders.append('the end'.padStart(15 * 2 ** 20, 'x'), { timeoutMs });
      await page.getByRole('row', { name: '15 MiB' }).getByRole('link').click();
      await page.getByRole('link', { name: 'Last part' }).click();
      await page.locator('aside pre', { hasText: 'the end' }).waitFor();
      const session = await page.context().newCDPSession(page);
      await session.send('HeapProfiler.collectGarbage');
      const { usedSize } = await session.send('Runtime.getHeapUsage');
      t.ok(
        usedSize < 12 * 2 ** 20,
        `the heap, ${usedSize} bytes, is smaller than the 15 MiB entry`,
      );
    },
  );

  await t.test('finds, inspects and follows a stream', async (t) => {
    const send = async (method: string, path: string, body: string): Promise<void> => {
      const init = { method, body, headers: { 'content-type': 'text/plain' } };
      t.ok((await fetch(`http://${localHost}:${port + 30}/v1/stream/${path}`, init)).ok);
    };
    await send('PUT', 'chats/1', 'first ');
    await send('PUT', 'jobs/1', 'other');
    await page.keyboard.press('3');
    await page.getByText('jobs/1').waitFor();
    await page.getByLabel('Search by prefix').fill('chats/');
    await page.getByText('jobs/1').waitFor({ state: 'detached' });
    await page.getByRole('link', { name: 'chats/1' }).click();
    await page.locator('pre', { hasText: 'first' }).waitFor();
    await send('POST', 'chats/1', markup);
    t.equal(await page.locator('pre', { hasText: 'script' }).textContent(), `first ${markup}`);
  });

  await t.test('searches a stream and its log, and decodes records', async (t) => {
    const search = async (text: string): Promise<void> => {
      await page.getByLabel('Search for text').fill(text);
      await page.keyboard.press('Enter');
      await page.getByText('searched to the end').waitFor();
    };
    await search('FIRST <script>');
    t.same(await page.locator('mark').allTextContents(), ['first <script>']);
    await page.getByLabel('Matches').getByRole('link').click();
    t.equal(await page.locator('aside pre').textContent(), `first ${markup}`);

    await page.goto(`${url}#/log?name=_machines`);
    await page.getByText('streams: append chats/1').waitFor();
    await search('<img');
    await page.getByLabel('Matches').getByRole('link').click();
    t.equal(await page.locator('aside .summary').textContent(), 'streams: append chats/1');
    t.equal(await page.locator('aside pre').textContent(), markup);
    t.equal(await page.locator('main script, main img').count(), 0);

    await using streams = await Streams.open(client, { replica: false });
    await streams.create('reports/1');
    await streams.append('reports/1', `${'filler\n'.repeat(20_000)}the last word`);
    await search('word');
    await page.locator('.excerpt', { hasText: 'the last word' }).waitFor();
    t.ok(Number(await page.evaluate(gapBeforeMatch)) > 1, 'the space before a match stays there');
    await page.getByLabel('Matches').getByRole('link').click();
    await page.locator('aside pre', { hasText: 'the last word' }).waitFor();

    await page.goto(`${url}#/log?name=orders&find=....`);
    await page.getByRole('link', { name: 'Continue' }).click();
    await page
      .getByText(`${rowsMax + 1} ....`)
      .first()
      .waitFor();
  });

  await t.test('shows the failures of groups and writers as text', (t) =>
    showsFailures(t, page, client),
  );

  await t.test(
    'shows the death of the leader and its successor, with no gap in the tail',
    async (t) => {
      const cluster = await page.context().newPage();
      await cluster.goto(url);
      await page.goto(`${url}#/log`);
      const texts = Array.from({ length: 60 }, (_, index) => `entry ${index}`);
      for (const text of texts.slice(0, 20)) await client.append(text);
      await untilShown(page, 'entry 19');
      const { leader, nodes } = await untilLeader(client, timeoutMs);
      const appending = (async () => {
        for (const text of texts.slice(20)) await client.append(text, { timeoutMs });
      })();
      for (const node of nodes)
        if (node.reachable && node.id === leader) process.kill(node.processId, 'SIGKILL');
      await appending;
      await untilShown(page, 'entry 59');
      t.same(
        (await previews(page)).filter((text) => text.startsWith('entry')),
        texts,
      );
      await cluster.getByRole('row', { name: `${leader} unreachable` }).waitFor();
      await cluster.getByRole('row', { name: new RegExp(`^(?!${leader})n\\d leader`) }).waitFor();
      const [runbook] = await Promise.all([
        cluster.waitForEvent('popup'),
        cluster
          .getByRole('alert')
          .filter({ hasText: 'Node unreachable' })
          .getByRole('link')
          .click(),
      ]);
      t.equal(await runbook.locator(':target').textContent(), 'Unreachable node');
    },
  );
  t.same(errors, []);
});

t.test('serve --console requires the read permission, and reconnects', { skip }, async (t) => {
  const access = join(await temporaryDirectory(t), 'access.json');
  const grant = async (...rights: string[]): Promise<void> => {
    const clients = {
      operator: { rights: ['observe', 'append'], tokens: [hashOf('operator-token')] },
      reader: { rights, tokens: [hashOf('reader-token')] },
    };
    await writeFile(`${access}.new`, JSON.stringify({ clients }));
    await rename(`${access}.new`, access);
  };
  await grant('read');
  const http = `${localHost}:${await freeBasePort(1)}`;
  const cluster = await ProcessCluster.start(t, 1, [
    '--http',
    http,
    '--console',
    '--access',
    access,
  ]);
  const client = await connect(cluster.addresses, { token: 'operator-token' });
  t.teardown(() => client.close());
  await client.append('confidential');
  const { page, errors } = await openPage(t, `http://${http}/console/`);
  const signIn = async (token: string): Promise<void> => {
    await page.getByLabel('Token').fill(token);
    await page.getByRole('button', { name: 'Sign in' }).click();
  };
  await signIn('wrong');
  await page.getByRole('alert').waitFor();
  await signIn('operator-token');
  await page.getByRole('link', { name: 'Logs' }).click();
  await page.getByRole('link', { name: 'Default log' }).click();
  await page.getByText('Permission denied').waitFor();
  t.same(await previews(page), []);

  await page.getByRole('button', { name: 'Sign out' }).click();
  await signIn('reader-token');
  await untilLast(page, 'confidential');
  await cluster.killNodes(['n1']);
  await page.getByRole('alert').getByText('Disconnected').waitFor();
  t.equal(await page.locator('.toolbar .badge').textContent(), 'disconnected');
  await cluster.restart('n1');
  await client.append('later');
  await untilLast(page, 'later');
  t.same(await previews(page), ['confidential', 'later']);

  await grant('append');
  await page.getByText('Permission denied').waitFor();
  t.same(await previews(page), [], 'revocation clears the page');
  t.same(errors, []);
});

t.test('--console requires --http', async (t) => {
  const node = [
    '--id',
    'n1',
    '--cluster-name',
    'test',
    '--listen',
    `${localHost}:0`,
    '--data',
    await temporaryDirectory(t),
  ];
  t.match(await new Shell([]).run(['serve', ...node, '--console', '--check']), {
    status: 2,
    stderr: /requires --http/,
  });
});
