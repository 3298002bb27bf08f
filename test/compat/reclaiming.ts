/** Data of 0.3.0 on its way to reclaiming, with programs of both releases. */
import { createHash, randomBytes } from 'node:crypto';
import { readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { spaceIn } from '../../console/backend/checks/log-checks.js';
import { quiet } from '../../common/logger.js';
import type { Client, Command, Machine, Streams } from '../../index.js';
import { connect, Node, open } from '../../index.js';
import { Shell } from '../cli/shell.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { all, codeOf } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import { switchNode } from './rolling-restart.js';
import { patient } from './shop.js';

const mebibyte = 2 ** 20;

/** A leader looks for reclaimable segments every second. */
const reclaimerRoundsMs = 3000;

const digestOf = (...parts: (Uint8Array | string)[]): string =>
  parts.reduce((hash, part) => hash.update(part), createHash('sha256')).digest('hex');

async function contentOf(streams: Streams, path: string): Promise<string> {
  return digestOf(...(await all(streams.read(path))).map(({ data }) => data));
}

async function churn(streams: Streams, path: string): Promise<void> {
  await streams.create(path);
  await streams.append(path, randomBytes(mebibyte));
  await streams.delete(path);
}

/** By node. */
async function firstOffsets(log: Client): Promise<number[]> {
  return (await log.status()).nodes.map((node) => (node.reachable ? node.firstOffset : NaN));
}

async function bytesIn(directory: string): Promise<number> {
  const names = await readdir(directory, { recursive: true });
  const files = await Promise.all(names.map((name) => stat(join(directory, name)).catch(() => {})));
  return files.reduce((sum, file) => sum + (file?.size ?? 0), 0);
}

export async function reclaimsEmbedded(t: Test, previous: Release): Promise<void> {
  const directory = await temporaryDirectory(t);
  const kept = randomBytes(mebibyte);
  {
    await using old = await previous.library.open({ directory });
    await old.streams.create('kept');
    await old.streams.append('kept', kept);
    for (let round = 0; round < 140; round++) await churn(old.streams, 'scratch');
    const [cursor] = await old.client.cursors();
    t.ok((cursor?.offset ?? 0) > 65 * mebibyte, 'a snapshot supersedes the first segment');
  }
  const warnings: string[] = [];
  const logger = {
    ...quiet,
    warn(_: object, message: string) {
      if (!message.startsWith('an upgrade is pending')) warnings.push(message);
    },
  };
  for (const keepHistory of [false, true]) {
    await using log = await open({ directory, logger, ...(keepHistory && { keepHistory }) });
    await log.streams.append('kept', kept);
    await until('the warning', () => warnings.length > 0);
    await sleep(reclaimerRoundsMs);
    t.same(warnings, ['disk space is not being reclaimed'], 'once, and not with keepHistory');
    t.same(await firstOffsets(log.client), [0]);
  }
  {
    await using old = await previous.library.open({ directory });
    t.equal(await contentOf(old.streams, 'kept'), digestOf(kept, kept, kept), 'after a rollback');
  }
  await using log = await open({ directory, logger });
  await log.client.reclaim();
  const isSmall = async (): Promise<boolean> => (await bytesIn(directory)) < 64 * mebibyte;
  await until('the space to return', isSmall, patient.timeoutMs);
  t.equal(await contentOf(log.streams, 'kept'), digestOf(kept, kept, kept));
}

/** In the default log and, between them, in both shards. */
const paths = ['chat', 'rooms/1', 'rooms/2', 'rooms/3', 'rooms/4'];

/** Everything that was acknowledged. */
interface Model {
  digest: string;
  readonly appends: Buffer[];
}

function apply({ command, store }: Command): void {
  store.set('digest', digestOf(store.get<string>('digest') ?? '', command));
}

/** A gateway, and a state machine that has a log to itself. Both keep their stores in `directory`. */
class Program implements AsyncDisposable {
  readonly client: Client;
  readonly streams: Streams;
  readonly #machine: Machine<void>;

  private constructor(client: Client, streams: Streams, machine: Machine<void>) {
    this.client = client;
    this.streams = streams;
    this.#machine = machine;
  }

  static async open({ library }: Release, seeds: string[], directory: string): Promise<Program> {
    const client = await library.connect(seeds, patient);
    try {
      const streams = await library.Streams.open(client, { directory: join(directory, 'streams') });
      const options = { name: 'digest', directory: join(directory, 'digest'), apply };
      const log = client.log('stock');
      const machine = await library.Machine.open(log, { ...options, snapshotBytes: 65_536 });
      return new Program(client, streams, machine);
    } catch (error) {
      await client.close();
      throw error;
    }
  }

  async write(model: Model): Promise<void> {
    const data = randomBytes(100_000);
    const producer = { id: 'shop', epoch: 0, sequence: model.appends.length };
    await Promise.all(paths.map((path) => this.streams.append(path, data, { producer })));
    await this.#machine.submit(data);
    model.appends.push(data);
    model.digest = digestOf(model.digest, data);
  }

  async check(t: Test, { digest, appends }: Model, what: string): Promise<void> {
    await this.#machine.barrier();
    const contents = await Promise.all(paths.map((path) => contentOf(this.streams, path)));
    const expected = paths.map(() => digestOf(...appends));
    t.same([this.#machine.store.get('digest'), ...contents], [digest, ...expected], what);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.streams.close();
    await this.#machine.close();
    await this.client.close();
  }
}

/** A cluster that 0.3.0 has bootstrapped, with a named log and two shards. */
async function startOldCluster(t: Test, previous: Release) {
  const flags = ['--streams', '127.0.0.1:0', '--segment-bytes', '256KiB'];
  const cluster = await ProcessCluster.plan(t, 3, flags);
  const root = await temporaryDirectory(t, () => cluster.stop());
  await cluster.start(previous.program);
  const admin = await connect(cluster.addresses, patient);
  t.teardown(() => admin.close());
  await admin.logs.create('stock', patient);
  const run = (release: Release, name: string): Promise<Program> =>
    Program.open(release, [...cluster.addresses], join(root, name));
  await using installer = await run(previous, 'stale');
  await installer.streams.shard('rooms/', { logs: 2 });
  for (const path of paths) await installer.streams.create(path);
  const model: Model = { digest: '', appends: [] };
  for (let round = 0; round < 4; round++) await installer.write(model);
  for (let index = 0; index < 12; index++) await churn(installer.streams, `rooms/old-${index}`);
  for (let index = 0; index < 6; index++) await churn(installer.streams, 'scratch');
  const logs = [admin, ...(await admin.logs.list()).logs.map(({ name }) => admin.log(name))];
  const offsets = async (): Promise<number[]> => (await Promise.all(logs.map(firstOffsets))).flat();
  return { cluster, root, admin, run, model, offsets, shell: new Shell(cluster.addresses) };
}

type OldCluster = Awaited<ReturnType<typeof startOldCluster>>;

async function deletesNothing(t: Test, site: OldCluster, what: string): Promise<void> {
  const { shell, offsets, admin } = site;
  const [cursor] = await admin.log('stock').cursors();
  t.ok((cursor?.offset ?? 0) > 300_000, 'a snapshot supersedes a segment');
  await until('a clean status with the note', async () => {
    const { status, stdout } = await shell.run(['status']);
    return status === 0 && stdout.includes('note: reclaiming is off');
  });
  await sleep(reclaimerRoundsMs);
  t.same(await offsets(), Array(12).fill(0), `${what} deletes nothing`);
  t.same(JSON.parse((await shell.lines('status', '--json')).join()).problems, []);
}

async function restoreKeepsHistory(t: Test, { cluster, root }: OldCluster): Promise<void> {
  const [backup, directory] = [join(root, 'backup'), join(root, 'restored')];
  await loglog(current, 'backup', backup, '--cluster', cluster.addresses.join());
  await loglog(current, 'restore', backup, '--data', directory, '--id=n1', '--cluster-name=copy');
  await using node = await Node.start({ id: 'n1', clusterName: 'copy', directory, logger: quiet });
  await using copy = node.client();
  await copy.end(patient);
  t.equal(spaceIn(await copy.status())?.reclaims, false, 'a restore does not turn reclaiming on');
}

export async function reclaimsOnRequest(t: Test, previous: Release): Promise<void> {
  const site = await startOldCluster(t, previous);
  const { cluster, root, admin, run, model, offsets, shell } = site;
  await using older = await run(previous, 'older');
  {
    await using newer = await run(current, 'newer');
    for (const id of cluster.ids) {
      for (const program of [newer, older]) await program.write(model);
      await newer.check(t, model, `0.4.0 works while ${id} runs 0.3.0`);
      const { status, stderr } = await shell.run(['reclaim']);
      t.not(status, 0, stderr.trim());
      t.match(stderr, /CHANGE_REJECTED|PROTOCOL_VERSION/);
      await switchNode(cluster, admin, id, current);
    }
    await newer.write(model);
    await deletesNothing(t, site, 'the upgrade');
  }
  {
    await using rolledBack = await run(previous, 'newer');
    await rolledBack.check(t, model, '0.3.0 opens the stores that 0.4.0 has written to');
  }
  t.match(await shell.lines('upgrade', 'finalize'), [/version is 13/]);
  await deletesNothing(t, site, 'finalizing');
  await restoreKeepsHistory(t, site);

  t.same(await shell.lines('reclaim'), ['reclaiming is on']);
  const isTrimmed = async (): Promise<boolean> => (await offsets()).every((offset) => offset > 0);
  await until('every replica of every log to shrink', isTrimmed, patient.timeoutMs);
  {
    await using newer = await run(current, 'newer');
    for (const program of [older, newer, older, newer]) {
      await program.write(model);
      for (const path of ['scratch', 'scratch', 'rooms/new']) await churn(program.streams, path);
    }
  }
  await older.check(t, model, 'a running program of 0.3.0');
  await t.rejects(run(previous, 'newer'), { code: 'FORMAT_UNKNOWN' }, 'stores in the new format');
  await rm(join(root, 'newer'), { recursive: true });
  for (const name of ['stale', 'newer']) {
    await using program = await run(previous, name);
    await program.write(model);
    await program.check(t, model, `0.3.0 with ${name === 'stale' ? 'outdated' : 'empty'} stores`);
  }
  await using stateless = await previous.library.Streams.open(older.client, { replica: false });
  t.equal(await contentOf(stateless, 'rooms/1'), digestOf(...model.appends));
  await older.client.append('own', patient);
  t.ok((await all(older.client.read())).some(({ data }) => data.toString() === 'own'));
  t.equal(await codeOf(all(older.client.read({ from: 0 }))), 'OFFSET_TRIMMED');

  await using newer = await run(current, 'newer');
  const limit = (path: string) => codeOf(newer.streams.create(path, { maxBytes: 1000 }));
  t.same([await limit('recent'), await limit('rooms/recent')], Array(2).fill('PROTOCOL_VERSION'));
  t.same(await shell.lines('streams', 'upgrade'), ['the streams are upgraded']);
  t.same([await limit('recent'), await limit('rooms/recent')], ['ok', 'ok']);
  t.equal(await codeOf(older.streams.inspect('chat')), 'FORMAT_UNKNOWN');
  t.equal(await contentOf(stateless, 'chat'), digestOf(...model.appends));
  await newer.check(t, model, 'after the upgrade of the streams');
}
