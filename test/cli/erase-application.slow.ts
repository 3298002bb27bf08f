/** `loglog reclaim --erase` on the directory of an application, and what it reports. Its advice is run as written. */
import { execFile } from 'node:child_process';
import { cp, rm, writeFile } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import type { Erased } from '../../cli/commands/erase/erasure.js';
import { quiet } from '../../common/logger.js';
import type { Client } from '../../index.js';
import type { LogLog, OpenOptions } from '../../index.js';
import { open, Streams } from '../../index.js';
import { planWithTls } from '../manual/runbooks/tls-deployment.js';
import { hashOf } from '../server/access/access-fixture.js';
import { until } from '../support/embedded-cluster.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Customer } from './erased-customer.js';
import { Shell } from './shell.js';

const shell = new Shell();

async function application(
  t: Test,
  optionsIn: (root: string) => Partial<OpenOptions> = () => ({}),
) {
  const root = await temporaryDirectory(t, () => loglog.close());
  const directory = join(root, 'data');
  const start = () => open({ directory, handleSignals: false, logger: quiet, ...optionsIn(root) });
  const loglog = await start();
  const erase = async () => {
    const { status, stdout, stderr } = await shell.run(['reclaim', '--erase', '--data', directory]);
    return { status, stdout: String(stdout), stderr };
  };
  return { root, directory, loglog, start, erase };
}

/** Runs the quoted commands of a message in a shell, and returns their number. */
async function follow(message: string, flags = ''): Promise<number> {
  const commands = [...message.matchAll(/'(loglog [^']+)'/g)].map(([, command]) => command + flags);
  const script = `set -e; loglog() { "$0" "${loglogProgram}" "$@"; }; ${commands.join(';')}`;
  await promisify(execFile)('sh', ['-c', script, process.execPath]);
  return commands.length;
}

t.test('a stopped application is erased, and a new backup has no copy', async (t) => {
  const { root, directory, loglog, start, erase } = await application(t);
  const [kept, customer] = [new Customer(loglog), new Customer(loglog)];
  await loglog.streams.feed('orders/');
  for (const each of [kept, customer]) await each.write();
  await loglog.keys.set(`expired/${customer.text}`, 1, { ttlMs: 1 });
  await customer.delete();
  await loglog.close();
  t.not(customer.filesIn(directory).length, 0);
  t.match(await erase(), { status: 0, stdout: /^erased .* from n1\nbackups that were begun/ });
  t.same(customer.filesIn(directory), []);
  await shell.output(['backup', join(root, 'backup'), '--data', directory]);
  t.same(customer.filesIn(join(root, 'backup')), []);
  t.not(kept.filesIn(join(root, 'backup')).length, 0);
  await using again = await start();
  t.same((await again.keys.get(`user/${kept.text}`))?.value, { name: kept.text });
});

t.test('a fork, a dead letter and a stray store are named', async (t) => {
  const { directory, loglog, erase } = await application(t);
  const { streams } = loglog;
  const [forked, failed, other] = [newMarker(), newMarker(), newMarker()];
  for (const text of [forked, other]) await streams.create(`notes/${text}`, { content: { text } });
  await streams.create(`orders/${failed}`, { content: { failed } });
  await streams.fork(`notes/${forked}`, 'draft');
  const settings = { prefix: 'orders/', attempts: 1, onFailure: 'skip', onError() {} } as const;
  const worker = await streams.consume('billing', settings, () => Promise.reject(new Error('no')));
  await until('the dead letter', async () => (await streams.groups.list())[0]?.deadLetters === 1);
  await worker.close();
  for (const path of [`notes/${forked}`, `notes/${other}`, `orders/${failed}`])
    await streams.delete(path);
  const stray = join(directory, 'streams', 'shards', 'earlier');
  await cp(join(directory, 'identity'), join(stray, 'CURRENT'));

  const { status, stderr } = await erase();
  t.equal(status, 6);
  t.match(stderr, `the fork draft shares the data of the deleted stream notes/${forked}`);
  t.match(stderr, `group billing has dead letters of the deleted stream orders/${failed}`);
  t.match(stderr, `${stray} is a store that the node does not use`);
  t.same(filesWith(directory, other), [], 'what nothing holds is erased all the same');
  t.equal(await follow(stderr, ' --yes'), 2);
  await rm(stray, { recursive: true });
  t.has(await erase(), { status: 0, stderr: '' });
  for (const text of [forked, failed]) t.same(filesWith(directory, text), []);
});

t.test('a history that is kept is never erased', async (t) => {
  const { directory, loglog, erase } = await application(t, () => ({ keepHistory: true }));
  const text = newMarker();
  await loglog.keys.set('name', text);
  await loglog.keys.delete('name');
  await loglog.close();
  t.match(await erase(), { status: 6, stderr: /keeps its whole history; .* remove keepHistory/ });
  t.match(filesWith(directory, text).join(), /segment/);
});

const archiveIn = (root: string, name = 'archive'): string => pathToFileURL(join(root, name)).href;

t.test('with an archive, it fails until a new backup is free of the data', async (t) => {
  const { root, directory, loglog, erase } = await application(t, (root) => ({
    archive: archiveIn(root),
  }));
  const text = newMarker();
  await loglog.client.append('an entry');
  await loglog.streams.create(text, { content: { text } });
  await loglog.streams.delete(text);
  const { status, stderr } = await erase();
  t.equal(status, 6);
  t.match(
    stderr,
    /erased from n1, except that the archive file:.* has the history of log _machines/,
  );
  t.same(filesWith(directory, text), []);
  t.equal(await follow(stderr), 1);
  await shell.output(['backup', join(root, 'backup'), '--data', directory]);
  t.same(filesWith(join(root, 'backup'), text), []);
  t.not(filesWith(join(root, 'backup'), 'an entry').length, 0);
  await loglog.close();
  t.match(await erase(), { status: 6, stderr: /is stopped, .* start the application/ });
});

t.test('every prefix of an archive that still has the data is named', async (t) => {
  const root = await temporaryDirectory(t);
  const options = (archive: string) => ({
    archive,
    archiveIntervalMs: 1000,
    handleSignals: false,
    logger: quiet,
  });
  const start = (name: string, archive: string) =>
    open({ ...options(archive), directory: join(root, name) });
  const untilArchived = ({ client }: LogLog, url: string) =>
    until(`the upload to ${url}`, async () => {
      const [node] = (await client.log('_machines').status()).nodes;
      return (
        node?.reachable === true &&
        node.archive?.url.startsWith(url) === true &&
        node.archive.lagBytes === 0
      );
    });
  const [first, second] = [archiveIn(root, 'archives/first'), archiveIn(root, 'archives/second')];
  const text = newMarker();
  const original = await start('original', first);
  await original.keys.set('name', text);
  await untilArchived(original, first);
  await original.close();
  const data = join(root, 'restored');
  await shell.output(['restore', first, '--data', data]);
  const restored = await start('restored', first);
  await restored.keys.delete('name');
  await untilArchived(restored, first);
  await restored.close();
  await using moved = await start('restored', second);
  await untilArchived(moved, second);
  const own = await deleteStreamInOwnLog(moved.client);
  await until(
    'the upload of the named log',
    () => filesWith(join(root, 'archives'), own).length > 0,
  );
  await moved.client.logs.delete('own');
  const { stderr } = await shell.run(['reclaim', '--erase', '--data', data]);
  await rm(/(\S+) has a deleted copy/.exec(stderr)?.[1] ?? '', { recursive: true });
  await using other = await open({
    ...options(second),
    directory: join(root, 'other'),
    clusterName: 'other',
  });
  await other.keys.set('name', 'of another cluster');
  await untilArchived(other, second);

  const output = await shell.output([
    'reclaim',
    '--erase',
    '--trim-archive',
    '--json',
    '--data',
    data,
  ]);
  const { archives } = JSON.parse(String(output)) as Erased;
  const kindsOf = (wanted: string): string[] => {
    const kinds = filesWith(join(root, 'archives'), wanted).map((path) => {
      const found = archives.find(({ url }) => archiveIn(root, `archives/${path}`).startsWith(url));
      return `${path.split(sep)[0]} ${found?.kind ?? 'not named'}`;
    });
    return [...new Set(kinds)].sort();
  };
  t.same(kindsOf(text), ['first unused', 'second trimmed']);
  t.same(kindsOf(own), ['second unused']);
  t.same(kindsOf('of another cluster'), ['second not named']);
  t.equal(archives.filter(({ url }) => url.startsWith(second)).length, 2, 'no other prefix in use');
});

/** Creates and deletes a stream in the log `own`. Returns the text that it had. */
async function deleteStreamInOwnLog(client: Client): Promise<string> {
  const text = newMarker();
  await client.logs.create('own');
  const streams = await Streams.open(client.log('own'));
  await streams.create(text, { content: { text } });
  await streams.delete(text);
  await streams.close();
  return text;
}

t.test('streams that only a client runs in a named log are erased', async (t) => {
  const { directory, loglog, erase } = await application(t);
  const text = await deleteStreamInOwnLog(loglog.client);
  t.not(filesWith(directory, text).length, 0);
  t.has(await erase(), { status: 0, stderr: '' });
  t.same(filesWith(directory, text), []);
});

t.test('the files of a deleted log are named', async (t) => {
  const { directory, loglog, erase } = await application(t);
  const text = await deleteStreamInOwnLog(loglog.client);
  await loglog.client.logs.delete('own');
  const { status, stderr } = await erase();
  t.equal(status, 6);
  const [, path = ''] = /(\S+) has a deleted copy of log own; delete the dir/.exec(stderr) ?? [];
  await rm(path, { recursive: true });
  t.has(await erase(), { status: 0, stderr: '' });
  t.same(filesWith(directory, text), []);
});

t.test('it requires read, and admin for every log', async (t) => {
  const site = await planWithTls(t, 1);
  const rules = {
    writer: { rights: ['read', 'append'] },
    blind: { rights: ['admin'] },
    limited: { rights: ['read', 'admin'], logs: ['_default'] },
    operator: { rights: ['read', 'admin'] },
  };
  const entries = Object.entries(rules).map(([name, each]) => [
    name,
    { ...each, tokens: [hashOf(name)] },
  ]);
  await writeFile(
    site.path('access.yml'),
    JSON.stringify({ clients: Object.fromEntries(entries) }),
  );
  site.node('n1').flags['access'] = site.path('access.yml');
  await site.start('n1');
  const as = (name: string, command: string) =>
    site.attempt(`unset LOGLOG_TLS_CERT LOGLOG_TLS_KEY; export LOGLOG_TOKEN=${name}; ${command}`);
  const text = newMarker();
  t.has(await as('writer', `loglog keys set ${text} 1 && loglog keys delete ${text}`), {
    status: 0,
  });
  for (const name of ['writer', 'blind', 'limited'])
    t.match(await as(name, 'loglog reclaim --erase'), { stderr: /PERMISSION_DENIED/ }, name);
  t.not(filesWith(site.path('.'), text).length, 0);
  t.has(await as('operator', 'loglog reclaim --erase'), { status: 0, stderr: '' });
  t.same(filesWith(site.path('.'), text), []);
});
