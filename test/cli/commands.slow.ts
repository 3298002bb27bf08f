import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import { frameEntry } from '../../cli/shared/frames.js';
import { entryBytesMax } from '../../proto/limits.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { stableLeaderFlags } from '../support/stable-leader.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { temporaryDirectory } from '../support/temporary.js';
import { linesOf, resultOf, Shell } from './shell.js';

const cluster = await ProcessCluster.start(t, 3, stableLeaderFlags);
const shell = new Shell(cluster.addresses);
const random = seededRandom(1);

t.test('append makes each argument an entry, also one that looks like a file name', async (t) => {
  const [first] = await shell.append(['hello', 'two words', 'absent.json'], 'not read');
  const entries = await shell.lines('tail', '--from', String(first));
  t.same(entries, ['hello', 'two words', 'absent.json']);
});

t.test('append makes each line an entry and prints its offset', async (t) => {
  const offsets = await shell.append([], 'one\n\nthree');
  t.equal(offsets.length, 3);
  t.same(
    offsets,
    [...new Set(offsets)].toSorted((a, b) => a - b),
    'the offsets increase',
  );
  t.same(await shell.lines('tail', '--from', String(offsets[0])), ['one', '', 'three']);
});

t.test('append prints an offset as soon as its entry is acknowledged', async (t) => {
  const child = shell.start(['append']);
  for (const line of ['first\n', 'second\n']) {
    child.stdin.write(line);
    t.match(await new Promise((resolve) => child.stdout.once('data', resolve)), /^\d+\n$/);
  }
  child.stdin.end();
  t.equal(await new Promise((resolve) => child.once('exit', resolve)), 0);
});

t.test('every framing keeps every byte', async (t) => {
  const entries = [random.bytes(1), Buffer.alloc(0), random.bytes(70_000)];
  const framed = Buffer.concat(entries.flatMap((entry) => frameEntry(entry, 'u32')));
  const [first] = await shell.append(['--frame', 'u32'], framed);
  const cat = await shell.output(['cat', '--frame', 'u32', '--from', String(first)]);
  t.equal(cat.compare(framed), 0);

  const bytes = random.bytes(200_000);
  const whole = await shell.append(['--frame', 'whole'], bytes);
  t.equal(whole.length, 1);
  t.equal((await shell.bytesFrom(whole[0])).compare(bytes), 0);

  const split = await shell.append(['--split', '64KiB'], bytes);
  t.equal(split.length, 4);
  t.equal((await shell.bytesFrom(split[0])).compare(bytes), 0);
});

t.test('no entry spans two files', async (t) => {
  const directory = await temporaryDirectory(t);
  const files = [join(directory, 'a'), join(directory, 'b')];
  await writeFile(files[0] ?? '', 'one\ntwo');
  await writeFile(files[1] ?? '', 'three\n');
  const [first] = await shell.append(['--file', ...files], '');
  t.same(await shell.lines('tail', '--from', String(first)), ['one', 'two', 'three']);
  const missing = await shell.run(['append', '--file', join(directory, 'missing')]);
  t.equal(missing.status, 1);
  t.match(missing.stderr, /^error: ENOENT /);
  const folder = await shell.run(['append', '--file', directory]);
  t.equal(folder.status, 2);
  t.match(
    folder.stderr,
    `error: CONFIG_INVALID ${directory} is a directory; pass individual files`,
  );
});

t.test('append --expect appends all or nothing, and exits with 6 on a conflict', async (t) => {
  const before = String(await shell.end());
  const appended = await shell.output(['append', '--json', '--expect', before], 'a\nb\n');
  const after = await shell.end();
  t.match(
    linesOf(appended).map((line) => JSON.parse(line)),
    [
      { offset: Number, end: after },
      { offset: Number, end: after },
    ],
  );
  const conflict = await shell.run(['append', '--json', '--expect', before], 'c\n');
  t.equal(conflict.status, 6);
  t.equal(conflict.stdout.length, 0);
  t.match(JSON.parse(conflict.stderr), {
    error: { code: 'CONDITION_FAILED', end: after, outcome: 'none' },
  });
  const ahead = await shell.run(['append', '--expect', String(after + 1)], 'd\n');
  t.equal(ahead.status, 6);
  t.match(ahead.stderr, /^error: CONDITION_AHEAD /);
  t.equal(await shell.end(), after);
});

t.test('append rejects input without entries', async (t) => {
  const { status, stderr } = await shell.run(['append', '--frame', 'whole'], '');
  t.equal(status, 1);
  t.match(stderr, /^error: EMPTY_APPEND /);
});

t.test('entries before malformed input are appended and acknowledged', async (t) => {
  const framed = Buffer.concat(frameEntry(Buffer.from('kept'), 'u32'));
  const truncated = Buffer.concat([framed, framed.subarray(0, 6)]);
  const tooLong = Buffer.concat([Buffer.from('kept\n'), Buffer.alloc(entryBytesMax + 1, 'x')]);
  for (const [args, input, code] of [
    [['append', '--frame', 'u32'], truncated, 'BAD_FRAMING'],
    [['append'], tooLong, 'ENTRY_TOO_LARGE'],
  ] as const) {
    const { status, stdout, stderr } = await shell.run(args, input);
    t.equal(status, 1);
    t.match(stderr, new RegExp(`^error: ${code} `));
    t.match(stdout.toString(), /^\d+\n$/);
    t.equal((await shell.bytesFrom(Number(stdout))).toString(), 'kept');
  }
});

t.test('tail --json prints the offset, the time and the data in base64', async (t) => {
  const [offset] = await shell.append([], 'json\n');
  const { time, ...rest } = await shell.json('tail', '--from', String(offset));
  const { position } = await shell.json('end');
  t.same(rest, {
    offset,
    end: await shell.end(),
    position,
    data: Buffer.from('json').toString('base64'),
  });
  t.ok(Math.abs(Date.parse(time) - Date.now()) < 60_000);
});

t.test('tail stops at --limit, and --from end skips the past', async (t) => {
  const [from] = await shell.append([], 'a\nb\nc\n');
  t.same(await shell.lines('tail', '--from', String(from), '--limit', '2'), ['a', 'b']);
  t.same(await shell.lines('tail', '--from', 'end'), []);
});

t.test('tail begins with the last entries, or with those of an age or a date', async (t) => {
  await shell.append(['--split', '1KiB'], Buffer.alloc(3 * 2 ** 20, 'long ago'));
  // The leader dates entries to the millisecond.
  await sleep(10);
  const between = new Date().toISOString();
  await sleep(10);
  await shell.append([], 'a\nb\nc\n');
  t.same(await shell.lines('tail', '-n', '2'), ['b', 'c']);
  t.same(await shell.lines('tail', '--last', '2', '--limit', '1'), ['b']);
  t.same(await shell.lines('tail', '--since', between), ['a', 'b', 'c']);
  const all = await shell.output(['tail']);
  t.equal(
    all.compare(await shell.output(['tail', '--since', '1h'])),
    0,
    'the whole log is younger',
  );
  t.equal(all.compare(await shell.output(['tail', '-n', '1000000'])), 0, 'and has less entries');
});

t.test('tail --follow prints new entries until its time is up', async (t) => {
  const from = String(await shell.end());
  const args = ['tail', '--follow', '--from', from, '--limit', '2', '--node', 'n2'];
  const following = resultOf(shell.start(args));
  await shell.append([], 'first\n');
  await shell.append([], 'second\n');
  const { status, stdout } = await following;
  t.equal(status, 0);
  t.equal(stdout.toString(), 'first\nsecond\n');
  const late = await shell.run(['tail', '--follow', '--timeout', '3s']);
  t.match(late, { status: 4, stderr: /^error: DEADLINE / });
});

t.test('every node returns the same bytes of a range', async (t) => {
  const offsets = await shell.append([], 'in\nside\nbeyond\n');
  const range = ['--from', String(offsets[0]), '--to', String(offsets[2])];
  const cats = ['n1', 'n2', 'n3'].map((node) =>
    shell.output(['cat', '--frame', 'line', '--node', node, ...range]),
  );
  for (const stdout of await Promise.all(cats)) t.equal(stdout.toString(), 'in\nside\n');
});

t.test('--lineage accepts the current history and no other', async (t) => {
  const { lineage, end } = await shell.json('end');
  for (const command of ['tail', 'cat']) {
    const run = (value: number) =>
      shell.run([command, '--from', `${end}`, '--lineage', `${value}`]);
    t.match(await run(lineage), { status: 0 });
    t.match(await run(lineage + 1), { status: 6, stderr: /restored or recovered/ });
  }
});

t.test('offsets beyond the end and unknown nodes are rejected', async (t) => {
  const beyond = String((await shell.end()) + 1_000_000);
  for (const [args, status, code] of [
    [['tail', '--from', beyond], 1, 'OFFSET_BEYOND_END'],
    [['cat', '--from', beyond], 1, 'OFFSET_BEYOND_END'],
    [['cat', '--from', beyond, '--to', '5'], 2, 'CONFIG_INVALID'],
    [['cat', '--node', 'n9'], 2, 'UNKNOWN_NODE'],
    [['transfer', 'n9'], 2, 'UNKNOWN_NODE'],
  ] as const) {
    const result = await shell.run(args);
    t.equal(result.status, status);
    t.match(result.stderr, new RegExp(`^error: ${code} `));
  }
});

t.test('a reader that closes the pipe early gets no error', async (t) => {
  await shell.append(['--split', '1KiB'], Buffer.alloc(2 ** 20, 'bytes'));
  for (const args of [['cat'], ['tail', '--follow']]) {
    const child = shell.start(args);
    child.stdout.once('data', () => child.stdout.destroy());
    const { status, stderr } = await resultOf(child);
    t.equal(status, 0, args.join(' '));
    t.equal(stderr, '');
  }
});

t.test('tail --follow ends at the first entry that it cannot write', async (t) => {
  const [first] = await shell.append(['the last line'], '');
  const child = shell.start(['tail', '--follow', '--from', String(first)]);
  t.teardown(() => void child.kill());
  const result = resultOf(child);
  await once(child.stdout, 'data');
  child.stdout.destroy();
  await shell.append(['unread'], '');
  const { status, stderr } = await result;
  t.same({ status, stderr }, { status: 0, stderr: '' });
});

t.test('transfer makes the given node the leader', async (t) => {
  for (const id of ['n1', 'n3']) {
    const { leader, term } = await shell.json('transfer', id);
    t.equal(leader, id);
    t.match(await shell.json('status'), { leader: id, term });
  }
  t.match(await shell.lines('status'), [/^cluster /, /^n3 leads/]);
});

t.test('status --json keeps its names', async (t) => {
  await shell.append([], 'something\n');
  const { nodes, ...rest } = await shell.json('status');
  t.match(rest, { clusterId: /^[0-9a-f]{64}$/, leader: 'n3', term: Number });
  t.equal(rest.upgradePending, false, 'the first start completes every upgrade');
  t.equal(nodes.length, cluster.nodes.length);
  for (const [index, { id, address }] of cluster.nodes.entries()) {
    t.match(nodes[index], {
      id,
      address,
      pid: cluster.processes.get(id)?.processId,
      reachable: true,
      role: id === 'n3' ? 'leader' : 'follower',
      term: rest.term,
      firstOffset: 0,
      durableOffset: Number,
      commitOffset: Number,
      chain: /^[0-9a-f]{64}$/,
      residentBytes: Number,
      cpuMicros: Number,
      peerBytesSent: Number,
      lineage: Number,
      removed: false,
      archive: null,
      error: null,
      staged: {
        matchedBatches: Number,
        matchedBytes: Number,
        inlinedBatches: Number,
        inlinedBytes: Number,
        missing: Number,
        mismatched: Number,
        expired: Number,
      },
    });
  }
});

t.test('health says which nodes are ready', async (t) => {
  t.same(await shell.lines('health'), ['n1 ready', 'n2 ready', 'n3 ready']);
  t.same(await shell.json('health', '--node', 'n2'), { id: 'n2', ready: true, problems: [] });
  t.equal((await shell.run(['health', '--node', 'n9'])).status, 2);
});

t.test('without a majority the log can be read, and other commands end in time', async (t) => {
  const [first = 0] = await shell.append([], 'still\nthere\n');
  const from = ['--from', String(first)];
  // The other two nodes are a quorum, so n1 may not have the entries yet.
  await shell.output(['tail', '--follow', '--node', 'n1', ...from, '--limit', '2']);
  for (const id of ['n2', 'n3']) cluster.processes.get(id)?.signal('SIGKILL');
  const lone = new Shell(cluster.addresses.slice(0, 1));
  const timeout = ['--timeout', '2s'];
  const [end, tail, one, cat, append] = await Promise.all([
    shell.run(['end', ...timeout]),
    lone.run(['tail', ...from]),
    lone.lines('tail', ...from, '--limit', '1'),
    lone.run(['cat', ...from]),
    shell.run(['append', ...timeout], 'lost?\n'),
  ]);
  t.ok(end.status === 4, end.stderr);
  t.same([tail.status, String(tail.stdout)], [3, 'still\nthere\n']);
  t.same(one, ['still']);
  t.same([cat.status, String(cat.stdout)], [3, 'stillthere']);
  // 5 if the entry reached a leader, which could not commit it.
  t.ok(append.status === 4 || append.status === 5, append.stderr);
  const { status, stdout } = await shell.run(['status', '--json']);
  t.equal(status, 3, 'a script sees that something is wrong');
  const { nodes } = JSON.parse(stdout.toString()) as { nodes: unknown };
  t.match(nodes, [
    { id: 'n1', reachable: true },
    { id: 'n2', reachable: false, pid: null, role: null, chain: null, error: String },
    { id: 'n3', reachable: false },
  ]);
  const health = await shell.run(['health', '--node', 'n1']);
  // On a slow host, the probe can time out instead.
  t.match(
    [health.status, String(health.stdout)],
    [3, /^n1 not ready: this node has no known leader\n$/],
  );
  t.match(await shell.run(['health']), { status: 3, stderr: /not ready: n1, n2, n3/ });
});
