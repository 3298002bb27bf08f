/**
 * Keys and sessions in stored-release.ts, from 0.9.0. They expire, so the node that checks them has its clock set back to
 * the time at which they were stored.
 */
import { execFile } from 'node:child_process';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client, KeyEntry, LogLog } from '../../index.js';
import { LogLogError, open } from '../../index.js';
import { Endpoint } from '../../records/service/endpoint.js';
import * as stores from '../../records/keys/stores/index.js';
import { KeySpace } from '../../records/keys/stores/key-space.js';
import { Sessions } from '../../records/keys/stores/sessions.js';
import { RelayClient } from '../../streams/routing/relay-client.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { expressStorePackages } from '../support/third-party.js';
import { application } from '../records/application.js';
import { churnUntilReclaimed } from '../records/backlog.js';
import { all, text, textOf } from '../streams/simulated-streams.js';
import type { Release, Version } from './releases.js';
import { exportUrl, recordsLog, withBullmq } from './releases.js';
import { programAt } from './shifted-program.js';

const flags = ['--streams', '127.0.0.1:0', '--segment-bytes', '256KiB'];
const options = { handleSignals: false, logger: quiet };
const hourMs = 3_600_000;

const lasting = { text: 'café', object: { list: [1, null, true] }, bytes: Buffer.of(0, 255, 10) };

interface StoredKeys {
  readonly storedMs: number;
  readonly entries: readonly ReturnType<typeof summaryOf>[];
  /** The last command of a session of the jobs, which incremented `counter`. */
  readonly command: string;
  /** The ticket of the last write of a session of the streams. */
  readonly ticket: unknown;
}

function summaryOf({ key, value, version, ttlMs }: KeyEntry) {
  const hours = ttlMs === undefined ? null : Math.round(ttlMs / hourMs);
  return { key, json: JSON.stringify(value), version, hours };
}

/** Installs express-session below the release, which only `npm run store-release` may do. */
async function writeStores(release: Release, loglog: LogLog): Promise<void> {
  // In the release's root, npm would skip the package, because it is an optional peer there.
  const install = [
    'install',
    '--prefix=dist',
    '--no-save',
    '--ignore-scripts',
    ...expressStorePackages,
  ];
  await promisify(execFile)('npm', install, { cwd: release.root });
  const released = (await import(exportUrl(release, './stores'))) as typeof stores;
  const sessions = await released.createSessionStore(loglog);
  const cookie = { originalMaxAge: 2 * hourMs, expires: new Date(Date.now() + 2 * hourMs) };
  await sessions.set('a/b', { cookie, ...{ user: 7 } });
  await sessions.set('no expiry', { cookie: {}, ...{ user: 8 } });
  await (await released.createKeyvStore(loglog)).set('keyv:cached', '{"value":1}');
}

/** The last match of the pattern in the entries of the log. */
async function lastInLog(client: Client, pattern: RegExp): Promise<string> {
  const texts = (await all(client.read())).map(({ data }) => data.toString('latin1'));
  const found = texts.flatMap((each) => pattern.exec(each)?.[0] ?? []).at(-1);
  if (found === undefined) throw new Error(`no entry of the log matches ${pattern}`);
  return found;
}

async function write(release: Release, cluster: readonly string[]): Promise<StoredKeys> {
  await using loglog = await release.library.open({ ...options, cluster });
  const { keys, streams } = loglog;
  const client = recordsLog(loglog.client, release.name as Version);
  for (const [key, value] of Object.entries(lasting)) await keys.set(key, value);
  await keys.set('expiring', 1, { ttlMs: hourMs });
  await keys.set('deleted', 1);
  await keys.delete('deleted');
  await writeStores(release, loglog);
  await keys.increment('counter', { by: 5 });
  await streams.create('orders', text);
  await streams.append('orders', 'once');
  return {
    storedMs: Date.now(),
    entries: (await all(keys.list())).map(summaryOf),
    // The replica puts its times before the fields of the caller.
    command: `{${await lastInLog(client, /"session":.*"incrementKey".*\}/)}`,
    ticket: JSON.parse(await lastInLog(client, /(?<="ticket":)\[.*?\]/)),
  };
}

/** The log is reclaimed afterward, so that the snapshots have everything too. */
export async function storeKeys(t: Test, release: Release, directory: string): Promise<StoredKeys> {
  const cluster = await ProcessCluster.plan(t, 1, flags);
  await cluster.start(release.program);
  const stored = await write(release, cluster.addresses);
  const parts = await withBullmq(release);
  const app = await application(t, { ...options, cluster: cluster.addresses }, parts);
  const { client } = app.loglog;
  await churnUntilReclaimed(
    client,
    app.queue('scratch'),
    recordsLog(client, release.name as Version),
  );
  await app.close();
  await cluster.process('n1').stop();
  await cp(cluster.process('n1').plan.directory, directory, { recursive: true });
  return stored;
}

/** Serves a copy of the directory at the wall-clock time `nowMs`. */
async function serveAt(t: Test, directory: string, omitted: readonly string[], nowMs: number) {
  const { program, setClock } = await programAt(t, nowMs);
  const cluster = await ProcessCluster.plan(t, 1, flags);
  const copy = cluster.nodes[0]?.directory ?? '';
  await cp(directory, copy, { recursive: true });
  for (const name of omitted) await rm(join(copy, name), { recursive: true });
  await setClock(nowMs);
  await cluster.start(program);
  return { cluster: cluster.addresses, setClock };
}

/** Repeats the last request of each stored session, as its process does if the reply was lost. */
async function checkSessions(t: Test, loglog: LogLog, stored: StoredKeys): Promise<void> {
  const { client, keys, streams } = loglog;
  const closing = new AbortController();
  const jobs = new Endpoint(client, closing.signal);
  const reply = await jobs.write(Buffer.from(stored.command), undefined, 30_000);
  t.match(reply, { outcomes: [{ value: { json: '5' } }] }, 'the stored outcome of the command');
  t.equal((await keys.get('counter'))?.value, 5);
  t.equal(await textOf(streams.read('orders')), 'once');
  const target = { log: undefined, node: 'n1', timeoutMs: 60_000 };
  const relay = new RelayClient(client, closing.signal);
  const revoked = await relay.send(target, 'revoke', { ticket: stored.ticket });
  t.match(revoked, { results: [{ stream: { tail: 4 } }] }, 'the stored result of the append');
  closing.abort(new LogLogError('CLOSED', 'the check is over'));
}

async function checkCopy(
  t: Test,
  directory: string,
  omitted: readonly string[],
  stored: StoredKeys,
): Promise<void> {
  const { cluster, setClock } = await serveAt(t, directory, omitted, stored.storedMs + 60_000);
  await using loglog = await open({ ...options, cluster });
  const { keys } = loglog;
  t.strictSame((await all(keys.list())).map(summaryOf), stored.entries);
  for (const [key, value] of Object.entries(lasting))
    t.strictSame((await keys.get(key))?.value, value);
  await checkSessions(t, loglog, stored);
  // `createSessionStore` would need express-session.
  const space = new KeySpace(keys, 'session/');
  const sessions = new Sessions(space, loglog.client.environment.clock, hourMs);
  t.match(await sessions.get('a/b'), { user: 7, cookie: { originalMaxAge: 2 * hourMs } });
  t.equal(await (await stores.createKeyvStore(loglog)).get('keyv:cached'), '{"value":1}');
  const { version } = await keys.set('new', 1, { expect: null });
  t.ok(stored.entries.every((entry) => entry.version < version));

  await setClock(stored.storedMs + 3 * hourMs);
  await until('the expiry', async () => (await sessions.get('a/b')) === null);
  t.equal(await keys.get('expiring'), undefined);
  t.match(await sessions.all(), { length: 1, 0: { id: 'no expiry', user: 8 } });
  t.strictSame((await keys.get('text'))?.value, lasting.text);
}

export async function checkKeys(
  t: Test,
  _: Version,
  directory: string,
  stored: StoredKeys,
): Promise<void> {
  await t.test('from the stores', (t) => checkCopy(t, directory, [], stored));
  await t.test('from the snapshots', (t) => checkCopy(t, directory, ['jobs', 'streams'], stored));
}
