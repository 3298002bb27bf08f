/** `loglog console --cluster` in Chromium, while every node is down. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import t from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { withoutBrowser as skip } from '../support/browser.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Screens, serveConsole } from './console-page.js';

const program = `
  import { open } from ${JSON.stringify(new URL('../../index.js', import.meta.url).href)};
  const [directory, listen, lock] = process.argv.slice(1);
  const { client, locks, streams } = await open({ directory, listen, clusterName: 'shop' });
  if (lock === 'first-lock') {
    await client.append(Buffer.alloc(5000));
    await client.logs.create('orders');
    await streams.create('chat');
    await client.log('orders').append(Buffer.alloc(9000));
  }
  await locks.request(lock, () => new Promise(() => console.log('ready')));
`;

t.test('the console marks the last known state, and recovers', { skip }, async (t) => {
  let kill = (): Promise<unknown> => Promise.resolve();
  const directory = await temporaryDirectory(t, () => kill());
  const address = `${localHost}:${await freeBasePort(1)}`;
  const start = async (lock: string): Promise<void> => {
    const args = ['--input-type=module', '--eval', program, directory, address, lock];
    const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    const exited = once(child, 'exit');
    kill = () => (child.kill('SIGKILL'), exited);
    await Promise.race([once(child.stdout, 'data'), exited]);
  };
  await start('first-lock');
  const screens = await Screens.open(t, await serveConsole(t, '--cluster', address));
  await screens.each(async (page) =>
    t.equal(await page.locator('.brand .muted').textContent(), 'shop'),
  );

  await screens.visit('logs', (page) =>
    page.getByRole('row', { name: /^orders .* KiB/ }).waitFor(),
  );
  const tails = await screens.openTabs(['log?name=orders', 'stream?path=chat']);
  const untilTails = (state: RegExp): Promise<unknown> =>
    Promise.all(tails.map((tab) => tab.locator('.toolbar .badge').getByText(state).waitFor()));
  await untilTails(/^following$/);
  await screens.visit('locks');
  await screens.untilText('first-lock');
  await kill();

  await screens.each(async (page) => {
    await page.getByRole('alert').getByText('last known state').waitFor();
    t.equal(await page.locator('.stale').getByText('first-lock').count(), 1);
    await page.getByRole('link', { name: 'Logs', exact: true }).click();
    for (const name of [/^Default log/, /^orders/]) {
      const row = page.getByRole('row', { name }).filter({ hasText: 'as of' });
      t.match(await row.textContent(), /no leader.*\d KiB as of \d{4}-/);
    }
    await page.getByRole('link', { name: 'Locks', exact: true }).click();
    await page.locator('.stale').getByText('first-lock').waitFor();
  });

  await untilTails(/^(waiting for a leader|retrying)$/);

  await start('second-lock');
  await untilTails(/^following$/);
  await screens.untilText('second-lock');
  await screens.each((page) => page.getByText('last known state').waitFor({ state: 'detached' }));
  await screens.visit('logs', (page) => page.getByRole('row', { name: /^orders ready/ }).waitFor());
  await screens.each(async (page) => t.equal(await page.getByText('as of').count(), 0));
  t.same(screens.errors, []);
});
