/** The console's reads of queues, keys and locks, on a simulated cluster, and the commands that it suggests. */
import { spawnSync } from 'node:child_process';
import t from 'tap';
import type { ListPage } from '../../console/backend/console-messages.js';
import { rowsMax, sliceBytesMax } from '../../console/backend/console-messages.js';
import { LogBrowser } from '../../console/backend/log-browser.js';
import { RecordBrowser } from '../../console/backend/record-browser.js';
import { queueName } from '../../common/wording.js';
import { commandLine } from '../../common/shell-commands.js';
import { Inspector } from '../../records/inspector.js';
import { JobCluster } from '../records/job-cluster.js';

const namesOf = (count: number, prefix: string): string[] =>
  Array.from({ length: count }, (_, index) => `${prefix}${String(index).padStart(4, '0')}`);

async function start() {
  const site = await JobCluster.start(1);
  const inspector = new Inspector(site.admin);
  return { site, keys: inspector.keys, browser: new RecordBrowser(inspector) };
}

/** Passes each position through a URL, as the page does. */
async function pagesOf<Item>(
  read: (after?: string) => Promise<ListPage<Item>>,
): Promise<(readonly Item[])[]> {
  const pages = [await read()];
  for (let next; (next = pages.at(-1)?.next) !== undefined;)
    pages.push(
      await read(new URLSearchParams(String(new URLSearchParams({ next }))).get('next') ?? ''),
    );
  return pages.map(({ items }) => items);
}

t.test('a log without keys, locks and jobs has empty lists, and gets no machine', async (t) => {
  const { site, browser } = await start();
  const { end } = await site.run(site.admin.end());
  for (const list of ['queues', 'keys', 'locks'] as const)
    t.same((await site.run<ListPage<unknown>>(browser[list]({ prefix: '' }))).items, []);
  t.equal(await site.run(browser.key({ key: 'a' })), null);
  t.equal(await site.run(browser.job({ queue: 'bull:a', id: '1' })), null);
  t.equal((await site.run(site.admin.end())).end, end);
});

t.test('pages are bounded, and together list everything once', async (t) => {
  const { site, keys, browser } = await start();
  const process = site.outside();
  const names = namesOf(230, 'a/');
  await site.run(Promise.all([...names, 'b'].map((name) => keys.set(name, 1))));
  await site.run(
    Promise.all(
      [...names, 'b'].map((name) => process.write('requestLock', { name, leaseMs: 600_000 })),
    ),
  );
  await site.run(process.add(...names.map((name) => ({ queue: `bull:${name}` }))));
  await site.run(process.add(...names.map(() => ({ queue: 'other:work' }))));
  const check = async <Item>(
    read: (after?: string) => Promise<ListPage<Item>>,
    nameOf: (item: Item) => string,
    wanted = names,
  ) => {
    const pages = await site.run(pagesOf(read));
    t.same(pages.flat().map(nameOf), wanted);
    t.ok(pages.every(({ length }) => length <= rowsMax));
  };
  await check(
    (after) => browser.keys({ prefix: 'a/', after }),
    ({ key }) => key,
  );
  await check(
    (after) => browser.locks({ prefix: 'a/', after }),
    ({ name }) => name,
  );
  await check(
    (after) => browser.queues({ prefix: 'a/', after }),
    ({ name }) => queueName(name),
  );
  await check(
    (after) => browser.queues({ prefix: 'other:', after }),
    ({ name }) => queueName(name),
    ['other:work'],
  );
  const ids = names.map((_, index) => String(index + 1));
  await check(
    (after) => browser.jobs({ queue: 'other:work', state: 'waiting', after }),
    ({ id }) => id,
    ids,
  );
  const invalid = { code: 'INVALID_ARGUMENT' };
  await t.rejects(browser.jobs({ queue: 'other:work', state: 'lost' }), invalid);
  await t.rejects(
    browser.jobValue({ queue: 'other:work', id: '1', field: 'options', at: 0 }),
    invalid,
  );
});

t.test('a prefix matches the names of queues as they are shown', async (t) => {
  const { site, browser } = await start();
  const stored = ['bull:mail', 'bull:orders', 'bull:eu:mail', 'other:work', 'bank:fees'];
  await site.run(site.outside().add(...stored.map((queue) => ({ queue }))));
  for (const prefix of ['', 'b', 'bull:', 'bull:m', 'e', 'm', 'o', 'other:', 'x']) {
    const pages = await site.run(pagesOf((after) => browser.queues({ prefix, after })));
    t.same(
      pages.map((page) => page.map(({ name }) => queueName(name)).sort()),
      [
        stored
          .map(queueName)
          .filter((name) => name.startsWith(prefix))
          .sort(),
      ],
      `prefix '${prefix}'`,
    );
  }
});

t.test('a value is sent only when it is opened, also from the log', async (t) => {
  const { site, keys, browser } = await start();
  await site.run(keys.set('session', 'needle-secret'));
  await site.run(keys.set('large', Buffer.alloc(sliceBytesMax + 3)));
  const log = new LogBrowser(
    site.admin.log('_machines'),
    new AbortController().signal,
    '_machines',
  );
  const { value: range } = await site.run(log.ranges({ from: 0 }).next());
  const { value: found } = await site.run(log.search('needle', 0).next());
  const listed = [
    await site.run(browser.keys({ prefix: '' })),
    await site.run(browser.key({ key: 'session' })),
  ];
  t.notMatch(JSON.stringify([listed, found]), 'secret');
  const [match] = found?.matches ?? [];
  t.hasStrict(
    range.entries.find(({ offset }: { offset: number }) => offset === match?.offset),
    { isConcealed: true, preview: '', record: { operations: [{ data: '' }] } },
  );
  t.match(atob((await site.run(log.entry(match?.offset ?? 0, 0))).data), 'needle-secret');
  t.equal(
    atob((await site.run(browser.keyValue({ key: 'session', at: 0 })))?.data ?? ''),
    '"needle-secret"',
  );
  t.same(await site.run(browser.keyValue({ key: 'large', at: sliceBytesMax })), {
    at: sliceBytesMax,
    kind: 'binary',
    bytes: sliceBytesMax + 3,
    data: 'AAAA',
  });
});

t.test('a suggested command passes any name unchanged', async (t) => {
  t.same(['bull:mail', 'shop:mail', 'bull:a:mail'].map(queueName), [
    'mail',
    'shop:mail',
    'bull:a:mail',
  ]);
  t.equal(commandLine('jobs retry', ['mail'], ['--failed']), 'loglog jobs retry mail --failed');
  t.equal(commandLine('jobs retry', ['-q'], ['--failed']), 'loglog jobs retry --failed -- -q');
  for (const name of ['a\0', '\ud800']) t.equal(commandLine('keys delete', [name]), undefined);
  const names = [
    "it's",
    'a  b',
    '$(echo x)`echo y`;*',
    '~',
    '=ls',
    '#{a,b}!',
    '\\n"',
    "a\n'1\u202e\\é😀",
  ];
  const command = commandLine('keys delete', names) ?? '';
  t.notMatch(command, /[\n\u202e]/);
  for (const shell of ['bash', 'zsh']) {
    const { stdout, error } = spawnSync(
      shell,
      ['-c', `loglog() { printf '%s\\0' "$@"; }; ${command}`],
      { encoding: 'utf8' },
    );
    if (error === undefined) t.same(stdout.split('\0'), ['keys', 'delete', ...names, ''], shell);
  }
});
