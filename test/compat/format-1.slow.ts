import assert from 'node:assert/strict';
import { statSync } from 'node:fs';
import { cp, readdir, readFile, rm, truncate, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Test } from 'tap';
import t from 'tap';
import { planNodes } from '../../cli/serve/local-cluster.js';
import { systemClock } from '../../common/system.js';
import type { Entry } from '../../index.js';
import { Node } from '../../index.js';
import { HardState } from '../../server/identity/hard-state.js';
import { loadIdentity } from '../../server/identity/identity.js';
import { migrateDirectory, systemDisk, verifyDirectory } from '../../server/index.js';
import {
  positionOf,
  Preallocation,
  sectorBytes,
  segmentName,
  segmentsIn,
} from '../../server/log/segment.js';
import { listSegments } from '../../server/log/segment-files.js';
import { TruncationRecord } from '../../server/log/truncation.js';
import { openFormat1 } from '../../server/offline/format-1/reader.js';
import { MemoryDisk } from '../../testing/memory-disk.js';
import { Shell } from '../cli/shell.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { readText, repositoryRoot } from '../project/repository.js';
import { codeIn, ManualShell } from '../manual/runbooks/manual.js';

/** An entry as the format 1 release read it. Its content is `start`, repeated. */
interface Recorded {
  readonly offset: number;
  readonly end: number;
  readonly timeMs: number;
  readonly bytes: number;
  readonly start: string;
}

const fixtures = 'test/vectors/format-1';
const environment = { disk: systemDisk, clock: systemClock };
const recorded = (name: string) => JSON.parse(readText(`${fixtures}/${name}.json`)) as Recorded[];
const entryCount = recorded('single').length;

async function copyOf(t: Test, name: string): Promise<{ old: string; data: string }> {
  const root = await temporaryDirectory(t);
  await cp(join(repositoryRoot, fixtures, name), join(root, 'old'), { recursive: true });
  return { old: join(root, 'old'), data: join(root, 'new') };
}

async function filesIn(directory: string): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name);
    if (entry.isFile()) files.set(relative(directory, path), await readFile(path));
  }
  return files;
}

/** Compares content, timestamps, and the offsets that the map in `data` gives. */
async function checkEntries(
  t: Test,
  entries: AsyncIterable<Entry>,
  name: string,
  data: string,
): Promise<void> {
  const lines = (await readFile(join(data, 'offset-map.csv'), 'utf8')).trim().split('\n');
  const rows = lines.slice(1).map((line) => line.split(',').map(Number));
  const translate = (offset: number): number => {
    const [from = 0, to = 0] = rows.findLast(([old = 0]) => old <= offset) ?? [];
    return offset - from + to;
  };
  const actual: unknown[] = [];
  for await (const { offset, end, time, data } of entries)
    actual.push([offset, end, time.getTime(), data.toString('hex')]);
  t.strictSame(
    actual,
    recorded(name).map(({ offset, timeMs, bytes, start }) => [
      translate(offset),
      translate(offset + 4 + bytes),
      timeMs,
      ''.padEnd(2 * bytes, start),
    ]),
  );
}

t.test('a format 1 directory is refused with advice, and migrates completely', async (t) => {
  const { old, data } = await copyOf(t, 'single');
  const before = await filesIn(old);
  const options = { id: 'n1', clusterName: 'example', thread: false };
  const shell = new Shell();
  await t.rejects(Node.start({ ...options, directory: old }), {
    code: 'FORMAT_UNKNOWN',
    message: /loglog migrate/,
  });
  // A start protects the directory before it reads the format.
  before.set('.gitignore', Buffer.from('*\n'));
  t.match((await shell.run(['verify', old])).stderr, /FORMAT_UNKNOWN .*loglog migrate/);
  t.match(await shell.json('migrate', old, '--data', data), { entries: entryCount });
  t.equal(statSync(data).mode & 0o777, 0o700);
  t.ok(isDeepStrictEqual(await filesIn(old), before), 'the source is unchanged');
  await t.rejects(migrateDirectory(environment, old, data), { code: 'DIRECTORY_NOT_EMPTY' });
  await t.rejects(migrateDirectory(environment, data, `${data}2`), /needs no migration/);

  await using node = await Node.start({ ...options, directory: data });
  await using client = node.client();
  await checkEntries(t, client.read(), 'single', data);
  const map = await readFile(join(data, 'offset-map.csv'), 'utf8');
  const ends: number[] = [];
  for (let offset = 0; offset < (await client.end()).dataEnd; ends.push(offset)) {
    offset = (await client.readPage({ offset, limit: 1 })).next;
  }
  for (const { end } of recorded('single')) {
    t.ok(
      ends.some((each) => map.includes(`\n${end},${each}\n`)),
      `batch boundary ${end}`,
    );
  }
  await t.rejects(client.append('x', { token: 'other' }), { code: 'TOKEN_MISMATCH' });
  await t.resolves(client.append('x', { token: 'lease' }));
});

t.test('separately migrated nodes form the same cluster again', async (t) => {
  const { old, data } = await copyOf(t, 'cluster');
  const plans = planNodes(data, await freeBasePort(3), 3);
  const peers = Object.fromEntries(plans.map(({ id, peerAddress }) => [id, peerAddress]));
  const counts: number[] = [];
  for (const { id, directory } of plans) {
    counts.push((await migrateDirectory(environment, join(old, id), directory)).entries);
    t.same(
      await HardState.peek(systemDisk, directory),
      await HardState.peek(systemDisk, join(old, id)),
    );
  }
  t.same(counts, [3, 3, 2], 'n3 was lagging');
  const start = (id: string) =>
    Node.start({ id, clusterName: 'orders', directory: join(data, id), peers, thread: false });
  // This majority only exists if the replaced disk of n2 is still admitted.
  await using n2 = await start('n2');
  await using n3 = await start('n3');
  await using client = n3.client();
  await client.end();
  await using n1 = await start('n1');
  for (const { id } of [n1, n2, n3]) {
    await checkEntries(t, client.read({ node: id }), 'cluster', join(data, 'n1'));
  }
});

t.test('a torn tail is dropped, and corruption stops the migration', async (t) => {
  const source = await openFormat1(systemDisk, join(repositoryRoot, fixtures, 'single'));
  const base = (await listSegments(systemDisk, segmentsIn(source.path))).at(-1) ?? 0;
  const [previousEnd = 0, end = 0] = recorded('single')
    .slice(-2)
    .map((entry) => entry.end);
  const sector = (Math.floor(positionOf(base, end) / sectorBytes) - 1) * sectorBytes;
  const segment = (old: string, at = base) => join(segmentsIn(old), segmentName(at));
  type Damage = (old: string) => Promise<void>;
  const overwrite =
    (bytes: Buffer, position: number): Damage =>
    async (old) => {
      const content = await readFile(segment(old));
      content.set(bytes, position);
      await writeFile(segment(old), content);
    };
  const pattern = new Preallocation(source.identity.clusterId, base);
  const tear = overwrite(Buffer.concat(pattern.parts(0, sectorBytes)), sector);
  const uncommit: Damage = (old) => rm(join(old, `checkpoint-${String(end).padStart(16, '0')}`));
  const beginTruncation: Damage = async (old) => {
    const record = await TruncationRecord.open(systemDisk, old);
    await record.write({ offset: previousEnd, endOffset: end });
    await record.close();
  };
  const migrated = async (...damages: Damage[]): Promise<number> => {
    const { old, data } = await copyOf(t, 'single');
    for (const damage of damages) await damage(old);
    return (await migrateDirectory(environment, old, data)).entries;
  };
  t.equal(await migrated(uncommit), entryCount, 'entries after the checkpoint are kept');
  t.equal(await migrated(uncommit, tear), entryCount - 1);
  t.equal(await migrated(uncommit, beginTruncation), entryCount - 1);
  await t.rejects(migrated(tear), /is known to extend/);
  await t.rejects(migrated(uncommit, overwrite(Buffer.of(1), sector)), /body checksum/);
  await t.rejects(
    migrated(uncommit, overwrite(Buffer.of(1), positionOf(base, previousEnd))),
    /header checksum/,
  );
  await t.rejects(
    migrated(uncommit, (old) => truncate(segment(old), sector)),
    /truncated/,
  );
  await t.rejects(
    migrated((old) => rm(segment(old, 0))),
    /preceding log ends at 0/,
  );
});

t.test('the commands of the manual migrate a directory, and translate an offset', async (t) => {
  const { old, data } = await copyOf(t, 'single');
  const last = recorded('single').at(-1);
  const shell = await ManualShell.create(t, dirname(old), (script) =>
    script
      .replace('/var/lib/loglog-old', old)
      .replace('/var/lib/loglog', data)
      .replace('OLD_OFFSET', String(last?.offset)),
  );
  const [migrate, translate] = codeIn('upgrades.md: Migrate from disk format 1', 2);
  await shell.run(migrate);
  const from = Number(await shell.run(translate));
  await using node = await Node.start({ id: 'n1', clusterName: 'example', directory: data });
  await using client = node.client();
  const times: number[] = [];
  for await (const { time } of client.read({ from })) times.push(time.getTime());
  t.strictSame(times, [last?.timeMs]);
});

t.test('after a crash at any point, no partial log opens and a rerun completes', async (t) => {
  const original = new MemoryDisk();
  for (const [name, bytes] of await filesIn(join(repositoryRoot, fixtures, 'single'))) {
    const path = join('/old', name);
    await original.makeDirectory(dirname(path));
    await (await original.open(path, 'create')).write([bytes], 0);
  }
  original.writeBack();
  const migrate = (disk: MemoryDisk) => migrateDirectory({ ...environment, disk }, '/old', '/new');
  const outcomes = new Set<string>();
  for (let nth = 1, isFinished = false; !isFinished; nth++) {
    const disk = original.kill();
    disk.cutPowerAt(nth);
    isFinished = (await Promise.race([migrate(disk), disk.powerCut])) !== undefined;
    for (const survivor of [disk.kill(), disk.crash(nth)]) {
      const identity = await loadIdentity(survivor, '/new').catch(String);
      if (typeof identity === 'string') assert.match(identity, /did not finish/);
      if (identity === undefined) assert.deepEqual(await survivor.list('/new/log'), []);
      if (typeof identity !== 'object') await migrate(survivor);
      const { ok, entries, chain } = await verifyDirectory(survivor, '/new');
      outcomes.add([ok, entries, chain, survivor.contentOf('/new/offset-map.csv')].join(' '));
    }
  }
  t.equal(outcomes.size, 1);
  t.match([...outcomes], [`true ${entryCount} `]);
});
