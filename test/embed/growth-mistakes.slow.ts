/** Mistakes while an application grows or shrinks. The advice of each message is followed as written. */
import { rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import type { OpenOptions } from '../../index.js';
import { Node } from '../../index.js';
import { TestAuthority } from '../support/certificates.js';
import { freePorts, until, untilCommandSucceeds } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';
import { loglogCommand, UserProcess } from './directory/user-process.js';

const timeout = 300_000;
t.setTimeout(2 * timeout);

/** n1 has run alone, and has stored the key `first`. */
async function stoppedApplication(t: Test) {
  const root = await temporaryDirectory(t);
  const ports = await freePorts(3);
  const peers = Object.fromEntries(ports.map((port, i) => [`n${i + 1}`, `127.0.0.1:${port}`]));
  const path = (name: string) => join(root, name);
  const start = (id: string, options: OpenOptions = {}) =>
    UserProcess.open(t, { directory: path(id), id, peers, ...options });
  const startAlone = () => UserProcess.open(t, { directory: path('n1') });
  const onN1 = async (words: string) =>
    (await loglogCommand(...words.split(' '), '--data', path('n1'))).stdout;
  const alone = await startAlone();
  await alone.call('set', 'first');
  await alone.end('close');
  return { path, start, startAlone, onN1 };
}

const failureOf = (attempt: Promise<unknown>): Promise<string> => attempt.then(() => '', String);

t.test('the data survives a start with a wrong directory', { timeout }, async (t) => {
  const { path, start, onN1 } = await stoppedApplication(t);
  const [wrong, ...others] = await Promise.all([
    start('n1', { directory: path('wrong') }),
    start('n2'),
    start('n3'),
  ]);
  await wrong.end('SIGKILL');
  const advice =
    /to keep the data of this directory.* stop the other nodes, move their data directories aside, delete (\S+) if it exists, and start all nodes/;
  t.match(await failureOf(start('n1')), advice);
  await onN1(`backup ${path('backup')}`);
  await loglogCommand('restore', path('backup'), '--data', path('copy'));
  t.match((await loglogCommand('keys', 'list', '--data', path('copy'))).stdout, 'first');

  await Promise.all(others.map((other) => other.end('SIGKILL')));
  for (const id of ['n2', 'n3']) await rename(path(id), path(`${id}-aside`));
  await rm(advice.exec(await failureOf(start('n1')))?.[1] ?? '');
  for (const node of await Promise.all([start('n1'), start('n2'), start('n3')]))
    t.strictSame(await node.call('keys'), ['first']);
});

t.test(
  'n3 serves without n2, and the cluster later returns to one node',
  { timeout },
  async (t) => {
    const { start, startAlone, onN1 } = await stoppedApplication(t);
    const n1 = await start('n1');
    await n1.call('shard', 'chat/');
    await n1.call('append', 'hello', 'chat/1');
    const n3 = await start('n3');
    await n3.call('set', 'second');
    t.match(await onN1('members'), /^n3 .* learner/m);
    await until('the warning', () => n1.log.some((line) => /^cannot grow.*n2/.test(line)));
    const n2 = await start('n2');
    const replicated = /("nodes":\[("n\d",?){3}\].*?"state":"ready".*){2}/s;
    await untilCommandSucceeds('three replicas', async () => {
      const { logs } = JSON.parse(await onN1('logs list --json')) as { logs: unknown };
      return replicated.test(JSON.stringify(logs));
    });

    const moves = (await failureOf(onN1('members voters n1'))).match(
      /(?<='loglog )logs \w+ \S+ n1/g,
    );
    t.equal(moves?.length, 2);
    for (const move of moves ?? []) await onN1(move);
    await onN1('members voters n1');
    await Promise.all([n1, n2, n3].map((node) => node.end('SIGKILL')));
    const alone = await startAlone();
    t.strictSame(await alone.call('keys'), ['first', 'second']);
    t.strictSame(await alone.call('read', 'chat/1'), ['hello']);
  },
);

t.test(
  "another node's certificate is refused, unless the node can serve",
  { timeout },
  async (t) => {
    const { start } = await stoppedApplication(t);
    const authority = await TestAuthority.create(t, 'loglog');
    const wrong = { tls: await authority.nodes('n3') };
    const refusal = { code: 'CONFIG_INVALID', message: /node\/n2; it names \S+\/n3; .*LOGLOG_ID/ };
    await t.rejects(start('n2', wrong), refusal, 'on a new node');
    const foreign = await (await TestAuthority.create(t, 'shop')).nodes('n2');
    await t.rejects(start('n2', { tls: foreign }), /'loglog certs ca loglog'/);
    const n1 = await start('n1', wrong);
    t.strictSame(await n1.call('keys'), ['first'], 'the only voter serves');
    t.match(n1.log.join(), /will reject the certificate.*lacks the URI SAN/);
    await n1.end('SIGKILL');

    const tls = await authority.nodes('n1', 'n2');
    const [, n2] = await Promise.all([start('n1', { tls }), start('n2', { tls })]);
    await n2.end('SIGKILL');
    await t.rejects(start('n2', wrong), refusal, 'on a member');
  },
);

t.test('a backup that was restored under the wrong ID is explained', { timeout }, async (t) => {
  const { path, start, onN1 } = await stoppedApplication(t);
  await onN1(`backup ${path('backup')}`);
  const restore = ['restore', path('backup'), '--data', path('n2')];
  await loglogCommand(...restore);
  const advice = /move it aside and repeat the restore with '(--id .*?)'/;
  await t.rejects(Node.start({ id: 'n2', clusterName: 'loglog', directory: path('n2') }), advice);
  const [, flags = ''] = advice.exec(await failureOf(start('n2'))) ?? [];
  await rename(path('n2'), path('aside'));
  await loglogCommand(...restore, ...flags.split(' '));
  t.strictSame(await (await start('n2')).call('keys'), ['first']);
});
