/**
 * What a release has stored, kept in test/vectors/releases, and the checks that the current code opens all of it. The data
 * is never regenerated: `npm run store-release -- VERSION` adds that of a new release.
 */
import { execFile } from 'node:child_process';
import { cp, readdir, readFile, stat, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Test } from 'tap';
import { connect } from '../../index.js';
import { largeWriteBytesDefault, largeWritesMin } from '../../server/log/write-mode.js';
import { entriesOf, fingerprint, untilArchived } from '../server/archive/archive-processes.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { repositoryRoot } from '../project/repository.js';
import { messagesOf, openApplication } from './application.js';
import { allLogs, restored, restoreInto, startSite, streamFlags } from './archived-shop.js';
import type { Release, Version } from './releases.js';
import { current, isAtLeast, lastVersion, loglog } from './releases.js';
import { programAt } from './shifted-program.js';
import type { Contents } from './shop.js';
import { emptyContents, patient, Shop } from './shop.js';
import { checkBookmarks, storeBookmarks, storeErased, storeRestored } from './stored-bookmarks.js';
import { checkEmbedded, storeEmbedded } from './stored-embedded.js';
import { checkKeys, storeKeys } from './stored-keys.js';

export const vectorsDirectory = join(repositoryRoot, 'test', 'vectors', 'releases');

const tar = (...args: string[]): Promise<unknown> => promisify(execFile)('tar', args);

/** One kind of deployment. `store` fills a directory, and returns JSON that `check` receives. */
interface Part {
  readonly name: string;
  readonly isIn: (version: Version) => boolean;
  readonly store: (t: Test, release: Release, directory: string) => Promise<unknown>;
  readonly check: (t: Test, version: Version, directory: string, expected: never) => Promise<void>;
}

const parts: readonly Part[] = [
  { name: 'plain', isIn: (version) => version === '0.1.0', store: storePlain, check: checkPlain },
  {
    name: 'archived',
    isIn: (version) => isAtLeast(version, '0.2.0'),
    store: storeArchived,
    check: checkArchived,
  },
  {
    name: 'embedded',
    isIn: (version) => isAtLeast(version, '0.3.0'),
    store: storeEmbedded,
    check: checkEmbedded,
  },
  {
    name: 'keys',
    isIn: (version) => isAtLeast(version, '0.9.0'),
    store: storeKeys,
    check: checkKeys,
  },
  {
    name: 'bookmarks',
    isIn: (version) => isAtLeast(version, '0.13.0'),
    store: storeBookmarks,
    check: checkBookmarks,
  },
  {
    name: 'erased',
    isIn: (version) => isAtLeast(version, '0.13.0'),
    store: storeErased,
    check: checkBookmarks,
  },
  {
    name: 'restored',
    isIn: (version) => isAtLeast(version, '0.13.0'),
    store: storeRestored,
    check: checkBookmarks,
  },
];

export async function storeRelease(t: Test, release: Release): Promise<void> {
  const root = await temporaryDirectory(t);
  for (const { name, store } of parts.filter(({ isIn }) => isIn(release.name as Version))) {
    const expected = await store(t, release, join(root, name));
    await writeFile(join(root, `${name}.json`), JSON.stringify(expected));
  }
  await pack(root, release.name);
}

/** Stores a directory as `NAME.tgz`. */
export async function pack(root: string, name: string): Promise<void> {
  await zeroFillers(root);
  const anonymous = ['--owner=0', '--group=0', '--numeric-owner', '--sort=name'];
  await tar(...anonymous, '-czf', join(vectorsDirectory, `${name}.tgz`), '-C', root, '.');
}

/** These files only occupy space, and their content does not compress. */
async function zeroFillers(root: string): Promise<void> {
  for (const name of await readdir(root, { recursive: true })) {
    const path = join(root, name);
    if (['ballast', 'reserve'].includes(basename(path)))
      await writeFile(path, Buffer.alloc((await stat(path)).size));
  }
}

/** Extracts `NAME.tgz` into a temporary directory, and returns that directory. */
export async function unpack(t: Test, name: string): Promise<string> {
  const root = await temporaryDirectory(t);
  await tar('-xzf', join(vectorsDirectory, `${name}.tgz`), '-C', root);
  return root;
}

/** Reads `NAME.json`, which describes what the release wrote, from an unpacked fixture. */
export async function expectedIn<Expected>(root: string, name = 'expected'): Promise<Expected> {
  return JSON.parse(await readFile(join(root, `${name}.json`), 'utf8')) as Expected;
}

export async function checkRelease(t: Test, version: Version): Promise<void> {
  const root = await unpack(t, version);
  for (const { name, check } of parts.filter(({ isIn }) => isIn(version))) {
    const expected = await expectedIn<never>(root, name);
    await t.test(name, (t) => check(t, version, join(root, name), expected));
  }
}

/** Kills the node, so that its directory needs recovery, and copies that. */
async function keepData(cluster: ProcessCluster, directory: string): Promise<void> {
  await cluster.killNodes(['n1']);
  await cp(cluster.process('n1').plan.directory, join(directory, 'data'), { recursive: true });
}

/** Starts a node on a copy of `data` in `directory`. Changes to `flags` apply from its next start. */
export async function serveData(
  t: Test,
  directory: string,
  flags: string[],
  program?: string,
): Promise<ProcessCluster> {
  const cluster = await ProcessCluster.plan(t, 1, flags);
  await cp(join(directory, 'data'), cluster.nodes[0]?.directory ?? '', { recursive: true });
  await cluster.start(program);
  return cluster;
}

interface Plain {
  readonly entries: string[];
  readonly end: number;
  readonly state: string;
}

/** A log with entries, a stream and a machine, their stores, and a backup. */
async function storePlain(t: Test, release: Release, directory: string): Promise<Plain> {
  const cluster = await ProcessCluster.plan(t, 1, ['--segment-bytes', '64KiB']);
  await cluster.start(release.program);
  const app = await openApplication(release, cluster.addresses, join(directory, 'stores'));
  await app.request('PUT', 'caf%C3%A9', ['one']);
  await app.client.append('kept', { key: 'once' });
  for (let count = 0; count < 20; count++) await app.machine.submit('command'.repeat(1000));
  await app.request('POST', 'caf%C3%A9', ['two']);
  const state = JSON.stringify(await app.state());
  await app[Symbol.asyncDispose]();
  await using client = await connect(cluster.addresses);
  const { end } = await client.end();
  const entries = await entriesOf(client, { to: end });
  await loglog(release, 'backup', join(directory, 'backup'), '--cluster', cluster.addresses.join());
  await keepData(cluster, directory);
  return { entries, end, state };
}

async function checkPlain(t: Test, _: Version, directory: string, expected: Plain): Promise<void> {
  const check = async ({ addresses }: ProcessCluster, stores: string): Promise<number> => {
    await using app = await openApplication(current, addresses, stores);
    // The stored list also has the records of machines, which readers skip.
    const isOwn = (entry: string): boolean =>
      entry === fingerprint(Number.parseInt(entry, 10), Buffer.from('kept'));
    const own = expected.entries.find(isOwn);
    t.same(await entriesOf(app.client, { to: expected.end, verify: true }), [own]);
    t.match(await app.client.append('kept', { key: 'once' }), { existing: true });
    t.equal(JSON.stringify(await app.state()), expected.state);
    t.same(await messagesOf(app, 'caf%C3%A9'), ['one', 'two']);
    return app.applyCalls();
  };
  const applied = await check(await serveData(t, directory, []), join(directory, 'stores'));
  t.equal(applied, 0, 'the store is reused');
  const copy = await ProcessCluster.plan(t, 1);
  const target = ['--data', copy.nodes[0]?.directory ?? '', '--id=n1', '--cluster-name=test'];
  await loglog(current, 'restore', join(directory, 'backup'), ...target);
  await copy.start();
  await check(copy, await temporaryDirectory(t));
}

/** Named logs, tiered and sharded streams and a machine, their stores, a backup and an archive. */
async function storeArchived(t: Test, release: Release, directory: string): Promise<Contents> {
  const { cluster, root } = await startSite(t, release, 1, ...streamFlags);
  const written = emptyContents();
  await Shop.install(release, cluster.addresses);
  {
    await using shop = await Shop.open(release, cluster.addresses, join(directory, 'stores'));
    // More would be evicted, and the data directory would depend on the path of the archive.
    while (written.commands < 5) await shop.write('older', written);
    for (let count = 0; count < largeWritesMin + 4; count++) {
      const data = Buffer.alloc(largeWriteBytesDefault, `older ${count} `);
      written.entries['']?.push(
        fingerprint((await shop.client.append(data, patient)).offset, data),
      );
    }
    const backup = ['backup', join(directory, 'backup'), '--all'];
    await loglog(release, ...backup, '--cluster', cluster.addresses.join());
    for (const log of await allLogs(shop.client)) await untilArchived(log);
  }
  await keepData(cluster, directory);
  await cp(join(root, 'archive'), join(directory, 'archive'), { recursive: true });
  return written;
}

async function checkArchived(t: Test, version: Version, directory: string, written: Contents) {
  const url = pathToFileURL(join(directory, 'archive')).href;
  // Every copy is verified and restored. At quick size, a node serves only those of the oldest and the last release.
  const isServed = sized(version === '0.2.0' || version === lastVersion, true);
  for (const [name, source] of Object.entries({
    archive: url,
    backup: join(directory, 'backup'),
  })) {
    if (isServed) t.same(await restored(t, current, source, ['older']), [written], name);
    else await t.resolves(restoreInto(join(directory, `from-${name}`), current, source), name);
  }
  // The producer continues its sequence.
  const { program } = await programAt(
    t,
    Math.ceil((await stat(`${directory}.json`)).mtimeMs) + 60_000,
  );
  const { addresses } = await serveData(t, directory, [...streamFlags, '--archive', url], program);
  await using shop = await Shop.open(current, addresses, join(directory, 'stores'));
  t.same(await shop.read('older'), written, 'data directory and stores');
  await shop.write('older', written);
  t.same(await shop.read('older'), written, 'they accept writes');
}
