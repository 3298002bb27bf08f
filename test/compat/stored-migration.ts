/** The small deployments of 0.12.0, the last release before the machines moved to logs of their own, that the migration tests start from. */
import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client } from '../../index.js';
import { add } from '../machine/machine-fixture.js';
import { untilArchived } from '../server/archive/archive-processes.js';
import { until } from '../support/embedded-cluster.js';
import { newMarker } from '../support/file-search.js';
import { ProcessCluster } from '../support/process-cluster.js';
import type { Release } from './releases.js';
import { loglog } from './releases.js';
import { patient } from './shop.js';
import { keepNodes } from './stored-cluster-nodes.js';
import { openPeople, rowsOf } from './stored-cluster-sqlite.js';

export const embedded = { handleSignals: false, logger: quiet };
export const counter = { name: 'counter', apply: add, logger: quiet };

/** Small segments keep the fixture small. */
const segmentBytesMax = 256 * 1024;
const flags = ['--segment-bytes', '256KiB'];

export interface StoredMigration {
  /** The rows of the SQLite store in `people`, as JSON. */
  readonly rows: string;
  /** A time between the writes `first` and `second` in `archived`. */
  readonly betweenMs: number;
  /** The text that was deleted in each directory below `deleted`. */
  readonly deleted: string;
}

/** Appends `text`, and sets the key `latest` to it. Returns a time between these writes and any later ones. */
export async function write(
  release: Release,
  options: object,
  text: string,
  untilUploaded: (client: Client) => Promise<unknown> = untilArchived,
): Promise<number> {
  await using app = await release.library.open({ ...embedded, ...options });
  await app.client.append(text);
  await app.keys.set('latest', text);
  await sleep(20);
  const timeMs = Date.now();
  await sleep(20);
  if ('archive' in options) await untilUploaded(app.client);
  return timeMs;
}

/** The default log drops the cursor of a machine once its move is complete. */
export async function untilMoved(client: Client, cursor: string): Promise<void> {
  const hasMoved = async () => !(await client.cursors(patient)).some(({ name }) => name === cursor);
  await until(`the move of ${cursor}`, hasMoved, patient.timeoutMs);
}

/** Three killed nodes, and the SQLite store of a machine with one command. */
async function storePeople(t: Test, release: Release, directory: string): Promise<string> {
  const cluster = await ProcessCluster.plan(t, 3, flags);
  await cluster.start(release.program);
  await using client = await release.library.connect(cluster.addresses, patient);
  await client.append('entry', patient);
  await mkdir(directory);
  const { machine } = await openPeople(release, client, directory);
  await machine.submit('Ada', patient);
  const rows = JSON.stringify(await rowsOf(machine));
  await machine.close();
  await keepNodes(cluster, directory);
  return rows;
}

/** One node with an entry, and a machine whose sum is 1. */
async function storeCounter(t: Test, release: Release, directory: string): Promise<void> {
  const cluster = await ProcessCluster.plan(t, 1, flags);
  await cluster.start(release.program);
  await using client = await release.library.connect(cluster.addresses, patient);
  const machine = await release.library.Machine.open(client, counter);
  await client.append('entry');
  await machine.submit('1');
  await machine.close();
  await keepNodes(cluster, directory);
}

async function storeArchived(release: Release, root: string): Promise<number> {
  const archive = pathToFileURL(join(root, 'archive')).href;
  const options = {
    directory: join(root, 'data'),
    archive,
    archiveIntervalMs: 1000,
    segmentBytesMax,
  };
  const betweenMs = await write(release, options, 'first');
  await write(release, options, 'second');
  return betweenMs;
}

/** `data` and its `backup` have the first write. `later` is the same directory after a second one. */
async function storeBackedUp(release: Release, root: string): Promise<void> {
  const [directory, later] = [join(root, 'data'), join(root, 'later')];
  await write(release, { directory, segmentBytesMax }, 'first');
  await loglog(release, 'backup', join(root, 'backup'), '--data', directory);
  await cp(directory, later, { recursive: true });
  await write(release, { directory: later, segmentBytesMax }, 'second');
}

/** A key and a stream with `text` are deleted. The default log has `entries` between its records. */
async function storeDeleted(
  { library }: Release,
  directory: string,
  text: string,
  entries: readonly string[],
): Promise<void> {
  await using app = await library.open({ ...embedded, directory, segmentBytesMax });
  await app.keys.set('kept', 1);
  for (const entry of entries) await app.client.append(entry);
  await app.keys.set(text, text);
  await app.streams.create(text, { content: { text } });
  await app.keys.delete(text);
  await app.streams.delete(text);
  await app.client.logs.create('ledger');
  await app.client.log('ledger').append('booking');
  await using machine = await library.Machine.open(app.client.log('ledger'), counter);
  await machine.submit('1');
}

/** Needs a SQLite library, such as that of Node.js 24. */
export async function storeMigration(
  t: Test,
  release: Release,
  root: string,
): Promise<StoredMigration> {
  const rows = await storePeople(t, release, join(root, 'people'));
  await storeCounter(t, release, join(root, 'counter'));
  const betweenMs = await storeArchived(release, join(root, 'archived'));
  await storeBackedUp(release, join(root, 'backed-up'));
  const deleted = newMarker();
  await storeDeleted(release, join(root, 'deleted', 'records'), deleted, []);
  await storeDeleted(release, join(root, 'deleted', 'mixed'), deleted, ['old entry']);
  return { rows, betweenMs, deleted };
}
