/** `loglog cursors`, `status` and `streams feeds` with the consumers of feeds, and with checkpoints. */
import { spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import type { FeedDelivery } from '../../index.js';
import { Node, open, Streams } from '../../index.js';
import type { Transaction } from '../client/memory-checkpoint.js';
import { MemoryDatabase } from '../client/memory-checkpoint.js';
import { freePorts, until } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

t.setTimeout(300_000);

const directory = join(await temporaryDirectory(t), 'data');
const app = await open({ directory });
t.teardown(() => app.close());
const { streams } = app;
const quiet = { backoffMs: 10, onError(): void {} };
const isNew = { expect: null };

async function loglog(words: string): Promise<{ status: number | null; text: string }> {
  const env = {
    ...process.env,
    NODE: process.execPath,
    PROGRAM: loglogProgram,
    LOGLOG_DATA: directory,
  };
  const { status, stdout, stderr } = await resultOf(
    spawn('bash', ['-c', `"$NODE" "$PROGRAM" ${words}`], { env }),
  );
  return { status, text: `${String(stdout)}${stderr}` };
}

const json = async (words: string) => JSON.parse((await loglog(`${words} --json`)).text);

/** Runs the suggested command with this verb, as written. */
function follow(text: string, verb: string): ReturnType<typeof loglog> {
  return loglog(
    new RegExp(`'loglog (cursors ${verb} .*?)'(?: before|$)`, 'm').exec(text)?.[1] ?? 'none',
  );
}

async function refused(t: Test, words: string, message: RegExp): Promise<void> {
  const { status, text } = await loglog(words);
  t.ok(status !== 0 && message.test(text), `${words}: ${text}`);
}

t.test('listing does not start the streams', async (t) => {
  const logs = async () =>
    JSON.stringify([(await app.client.logs.list()).machines?.name, await app.client.cursors()]);
  const before = await logs();
  t.same([(await json('cursors')).consumers, await json('streams feeds')], [[], { feeds: [] }]);
  await refused(t, 'cursors set c start --feed o/', /'o\/' has no feed/);
  t.equal(await logs(), before);
});

t.test('a stuck consumer of a feed is a problem, and is repaired as advised', async (t) => {
  const [prefix, flag] = ['my $(orders)/', "--feed 'my $(orders)/'"];
  const seen: unknown[] = [];
  const worker = await (
    await streams.feed(prefix)
  ).consume('mailer', quiet, ({ messages }) => {
    if (messages[0] === 'bad') throw new Error('cannot send');
    seen.push(...messages);
  });
  for (const name of ['a', 'bad', 'c']) await streams.append(prefix + name, [name], isNew);
  await until(
    'five attempts',
    async () => (await json('cursors')).consumers[0].failure?.attempts >= 5,
  );
  const status = await loglog('status');
  t.equal(status.status, 3);
  t.match(
    status.text,
    /'mailer' of feed .* has failed at an append to .*bad in attempt \d+: Error: cannot/,
  );
  t.match(status.text, /^consumer +feed +next stream.*\nmailer +my.*bad /m);
  t.match(await json(`cursors show mailer ${flag}`), {
    holder: { process: `process ${process.pid}` },
    next: { path: /bad$/, data: btoa('["bad"]') },
  });
  for (const words of ['skip mailer', 'set mailer start'])
    await refused(t, `cursors ${words}`, /but a feed has; add --feed/);
  await refused(t, `cursors set mailer 17 ${flag}`, /not a position of a feed/);

  const skipped = await follow(status.text, 'skip');
  await worker.caughtUp();
  t.same(seen, ['a', 'c']);
  await refused(t, `cursors skip mailer ${flag}`, /nothing was skipped/);
  await follow(skipped.text, 'set');
  await until(
    'the failure',
    async () => (await json('cursors')).consumers[0].failure !== undefined,
  );
  await worker.close();
  t.equal((await loglog(`cursors skip mailer ${flag}`)).status, 0);
  await refused(t, `cursors skip mailer ${flag}`, /reports no error/);
  t.match((await loglog(`cursors set mailer start --forward ${flag}`)).text, /stays at/);

  const removed = await loglog(`cursors remove mailer ${flag}`);
  t.match((await follow(removed.text, 'set')).text, /^created/);
  t.match(await json('streams feeds'), {
    feeds: [{ consumers: [{ name: 'mailer', next: { path: /c$/ } }] }],
  });
});

t.test('skip continues after a gap, and the checkpoint follows', async (t) => {
  const checkpoint = new MemoryDatabase();
  const feed = await streams.feed('');
  const insert = ({ messages, transaction }: FeedDelivery<unknown, Transaction>) =>
    transaction.insert(messages[0]);
  const first = await feed.consume('table', { checkpoint, from: 'end' }, insert);
  await until('the checkpoint', () => checkpoint.positions.size > 0);
  await first.close();
  await streams.create('small', { contentType: 'application/json', maxBytes: 2, content: [1] });
  await streams.append('small', [2]);
  const { status, text } = await loglog('status');
  t.equal(status, 3);
  t.match((await loglog('cursors show table --feed ""')).text, /^next entry +no longer retained$/m);
  t.match((await follow(text, 'skip')).text, /only its running consumer can move/);
  const worker = await feed.consume('table', { checkpoint, ...quiet }, insert);
  await until(
    'the report',
    async () =>
      'failure' in
      (await json('cursors')).consumers.find((row: { feed?: string }) => row.feed === ''),
  );
  t.match((await follow(text, 'skip')).text, /continues after/);
  await worker.caughtUp();
  t.same(checkpoint.rows, [2]);
  await worker.close();
  t.match(
    (await loglog('cursors remove table --feed ""')).text,
    /its checkpoint stays in the database/,
  );
});

for (const flag of ['', '--feed p/']) {
  t.test(`with a checkpoint, only an entry at fault is skipped: ${flag || 'log'}`, async (t) => {
    const checkpoint = new MemoryDatabase();
    const options = { checkpoint, ...quiet };
    const insert = (transaction: Transaction, text: string): void => {
      if (text === 'bad') throw new Error('poison');
      transaction.insert(text);
    };
    const feed = await streams.feed<string>('p/');
    const worker = await (flag
      ? feed.consume('table', options, ({ transaction, messages }) =>
          insert(transaction, messages.join()),
        )
      : app.client.consume('table', options, ({ transaction, data }) =>
          insert(transaction, String(data)),
        ));
    const write = (text: string) =>
      flag ? streams.append(`p/${text}`, [text], isNew) : app.client.append(text);
    const failure = async () => (await json(`cursors show table ${flag}`)).failure;
    await worker.caughtUp();
    checkpoint.isDown = true;
    for (const text of ['a', 'bad', 'c']) await write(text);
    await until('the outage', async () => (await failure())?.isGeneral === true);
    await refused(t, `cursors skip table ${flag}`, /no entry is at fault/);
    const shown = (await loglog(`cursors show table ${flag}`)).text;
    t.match(shown, /^checkpoint +in the application's database/m);
    t.notMatch(shown + (await loglog('status')).text, /cursors skip/);

    checkpoint.isDown = false;
    await until('the poison', async () => /poison/.test((await failure())?.error));
    t.match((await loglog(`cursors skip table ${flag}`)).text, /the checkpoint has passed it/);
    await worker.caughtUp();
    t.same(checkpoint.rows, ['a', 'c']);
    await worker.close();
    await refused(t, `cursors set table start ${flag}`, /start the consumer/);
  });
}

t.test('the consumers of a stopped application are listed and repaired', async (t) => {
  await app.close();
  t.match((await loglog('cursors')).text, /^table +p\/ +- +0 B/m);
  t.match((await loglog('streams feeds')).text, /^p\/ +ready .* 1$/m);
  t.match((await loglog('cursors remove table --feed p/')).text, /^removed/);
});

t.test('a caller who may not read feeds gets the rest of the list', async (t) => {
  const root = await temporaryDirectory(t);
  const [token, access] = ['operator', join(root, 'access.yml')];
  const hash = createHash('sha256').update(token).digest('hex');
  await writeFile(access, `clients: { operator: { rights: [admin], tokens: ['sha256:${hash}'] } }`);
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const node = await Node.start({
    id: 'n1',
    clusterName: 'list',
    directory: join(root, 'n1'),
    listen,
    access,
  });
  t.teardown(() => node.stop());
  await using served = await Streams.open(node);
  await (await served.feed('o/')).consume('secret', { follow: false }, () => {});
  const { status, stdout, stderr } = await new Shell([listen]).run(['cursors', '--token', token]);
  t.same([status, stderr], [0, '']);
  t.match(String(stdout), 'machine/streams');
  t.notMatch(String(stdout), /secret|unknown/);
});
