import { existsSync, readdirSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { connect, open } from '../../index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { atQuickSize } from '../support/sizes.js';
import { stableLeaderFlags } from '../support/stable-leader.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

// Commands started here leave their temporary files where no other test does.
process.env['TMPDIR'] = await temporaryDirectory(t);

const latency = { p50: Number, p90: Number, p99: Number, p999: Number, max: Number };

function benchDirectories(): string[] {
  return readdirSync(tmpdir()).filter((name) => name.startsWith('loglog-bench-'));
}

t.test('with a running cluster', async (t) => {
  const { addresses } = await ProcessCluster.start(t, 3, stableLeaderFlags);
  const shell = new Shell(addresses);

  await t.test('bench append reports throughput, latency and what the nodes used', async (t) => {
    const args = ['append', '--seconds', '3', '--size', '100', '--concurrency', '16'];
    const { check, nodes, batches, ...report } = await shell.json('bench', ...args);
    t.match(report, {
      bench: 'append',
      entryBytes: 100,
      concurrency: 16,
      seconds: 3,
      entries: Number,
      entriesPerSecond: Number,
      megabytesPerSecond: Number,
      latencyMs: latency,
    });
    t.ok(report.entries > 0);
    t.equal(report.bytes, 100 * report.entries);
    const { appended } = check;
    t.ok(appended >= report.entries);
    t.same(check, { appended, found: appended, breaks: 0, offsetsAgree: true, ok: true });
    t.match(nodes, [{ id: 'n1' }, { id: 'n2' }, { id: 'n3' }]);
    for (const node of nodes) {
      t.match(node, { role: String, stagedBatches: Number, inlinedBatches: Number });
      t.ok(node.cores > 0 && node.residentBytes > 2 ** 20, node.id);
    }
    t.ok(batches.staged + batches.inlined > 0, 'followers received batches');
  });

  await t.test(
    'bench append checks entries that are smaller than their counter',
    { skip: atQuickSize },
    async (t) => {
      const args = ['append', '--seconds', '3', '--size', '1', '--concurrency', 'max'];
      const { check, ...report } = await shell.json('bench', ...args);
      t.match(report, { concurrency: 'max', entryBytes: 1 });
      t.ok(check.appended > 256, 'one byte counts to 256');
      t.match(check, { found: check.appended, ok: true });
    },
  );

  await t.test('bench tail reads from a follower', async (t) => {
    const report = await shell.json('bench', 'tail', '--seconds', '1', '--rate', '50');
    t.match(report, {
      bench: 'tail',
      rate: 50,
      check: { ok: true },
      fromCallMs: latency,
      fromAcknowledgementMs: latency,
    });
    // One more may fall into the measured time, because entries do not arrive evenly.
    t.ok(report.entries > 0 && report.entries <= 55);
    const { role } = report.nodes.find(({ id }: { id: string }) => id === report.node);
    t.equal(role, 'follower');
  });

  await t.test(
    'bench fails if the log holds more than it has appended',
    { skip: atQuickSize },
    async (t) => {
      const client = await connect(addresses);
      t.teardown(() => client.close());
      const child = shell.start(['bench', 'append', '--size', '1', '--seconds', '1', '--json']);
      const result = resultOf(child);
      // An entry of one byte looks like one of the benchmark.
      while (child.exitCode === null) await client.append('x');
      const { status, stdout, stderr } = await result;
      t.equal(status, 1);
      t.match(JSON.parse(stdout.toString()), { entries: Number, check: { ok: false } });
      t.match(JSON.parse(stderr), { error: { code: 'DATA_CORRUPT' } });
    },
  );

  await t.test('bench read reads the log once', async (t) => {
    const first = await shell.json('bench', 'read');
    t.match(first, { bench: 'read', passes: 1, entryBytes: null, check: null });
    t.ok(first.entries > 0);
    const again = await shell.json('bench', 'read');
    t.same([again.entries, again.bytes], [first.entries, first.bytes]);
    t.equal((await shell.run(['bench', 'read', '--size', '1'])).status, 2);
  });
});

t.test('bench --nodes fills a cluster, reads it and removes it', async (t) => {
  const args = ['bench', 'read', '--nodes', '1', '--size', '1000', '--total', '1MB'];
  // --nodes outranks LOGLOG_CLUSTER, at which nothing listens here.
  const text = (await new Shell(['127.0.0.1:1']).output(args)).toString();
  t.match(text, /^bench read, entryBytes 1000, passes 1\n1,000 entries in /);
  t.match(text, /^n1 +leader +\d+ % +\d+ MiB +0 +0 +0\.00 MB$/m);
  t.match(text, /1,000 entries appended, 1,000 read back, all in order/);
  t.same(benchDirectories(), []);
});

t.test('an interrupted bench removes its cluster', { skip: atQuickSize }, async (t) => {
  const child = new Shell().start(['bench', 'append', '--seconds', '60', '--json']);
  const result = resultOf(child);
  const hasStarted = (name: string) => existsSync(join(tmpdir(), name, 'n3', 'identity'));
  while (!benchDirectories().some(hasStarted)) await sleep(50);
  child.kill('SIGINT');
  const { status, stdout, stderr } = await result;
  t.equal(status, 1);
  t.equal(stdout.length, 0);
  t.match(JSON.parse(stderr), { error: { code: 'CANCELLED' } });
  t.same(benchDirectories(), []);
});

t.test('bench appends to the default log beside the keys of an application', async (t) => {
  const directory = await temporaryDirectory(t);
  await using application = await open({ directory, handleSignals: false });
  await application.keys.set('a', 1);
  for (const [kind, flag] of [
    ['append', '--concurrency'],
    ['tail', '--rate'],
  ] as const) {
    const { status, stderr } = await new Shell().run([
      'bench',
      kind,
      flag,
      '5',
      '--seconds',
      '1',
      '--data',
      directory,
    ]);
    t.equal(status, 0, stderr);
  }
  t.ok((await application.client.end()).dataEnd > 0);
  t.same((await application.client.logs.list()).logs, []);
});
