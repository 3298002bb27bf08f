import type { ChildProcess, ChildProcessWithoutNullStreams } from 'node:child_process';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { cp, mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import t from 'tap';
import { localHost, mainFile } from '../../cli/serve/local-cluster.js';
import { open } from '../../index.js';
import { createSlots } from '../../server/disk/slot-file.js';
import { systemDisk } from '../../server/disk/system-disk.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Printed, resultOf, Shell } from './shell.js';

const port = await freeBasePort(3);
const address = (index: number) => `${localHost}:${port + index}`;
const shell = new Shell([address(0)]);

/** The data of n1, used by one test after another. */
const data = join(await temporaryDirectory(t), 'n1');
// As on a new ext4 file system.
await mkdir(join(data, 'lost+found'), { recursive: true });

const serve = (directory: string, ...args: string[]) => [
  'serve',
  '--id',
  'n1',
  '--cluster-name',
  'one',
  '--data',
  directory,
  '--listen',
  address(0),
  ...args,
];

/** Resolves when the node serves. The test ends it. */
async function started(t: Test, args: readonly string[]): Promise<ChildProcessWithoutNullStreams> {
  const child = shell.start(args);
  t.teardown(() => void child.kill('SIGKILL'));
  const serving = new Printed(child).match(/^n1 serves clients on 127\.0\.0\.1:\d+$/);
  const ended = once(child, 'exit').then(() => 'ended' as const);
  if ((await Promise.race([serving, ended])) === 'ended') throw new Error('the node ended');
  return child;
}

async function copyOfData(t: Test): Promise<string> {
  const copy = await temporaryDirectory(t);
  await cp(data, copy, { recursive: true });
  return copy;
}

async function rejects(t: Test, args: readonly string[], status: number, pattern: RegExp) {
  const result = await shell.run([...args, '--log-level', 'silent']);
  t.equal(result.status, status);
  t.match(result.stderr, pattern);
}

t.test('a node logs JSON and stops cleanly at a signal', async (t) => {
  const node = await started(t, serve(data));
  const result = resultOf(node);
  await shell.append([], 'a\nb\nc\n');
  node.kill('SIGINT');
  const { status, stderr } = await result;
  t.equal(status, 0);
  const lines = stderr.trim().split('\n');
  const records = lines.map((line) => JSON.parse(line));
  t.match(records[0], { level: 'info', node: 'n1', time: String, msg: String });
  t.match(records.at(-1), { msg: 'stopped' });
});

t.test('a restarted node has its data, and shares neither directory nor port', async (t) => {
  const node = await started(t, serve(data));
  t.same(await shell.lines('tail'), ['a', 'b', 'c']);
  const elsewhere = serve(data, '--listen', address(10));
  const inUse = new RegExp(`^error: DIRECTORY_IN_USE .* process ${node.pid}; stop that first`);
  await rejects(t, elsewhere, 1, inUse);
  const verify = await shell.run(['verify', data]);
  t.equal(verify.status, 1);
  t.match(verify.stderr, inUse);
  t.equal(verify.stdout.length, 0);
  const samePort = serve(await temporaryDirectory(t));
  await rejects(t, samePort, 1, new RegExp(`^error: ADDRESS_IN_USE .*:${port}`));
  node.kill('SIGTERM');
  t.same(await once(node, 'exit'), [0, null]);
});

t.test('a node serves streams to programs on its machine only', async (t) => {
  const streams = ['--streams', address(1)];
  const node = shell.start(serve(await temporaryDirectory(t), ...streams));
  t.teardown(() => void node.kill('SIGKILL'));
  const [, url = ''] = await new Printed(node).match(/^n1 serves streams below (http:.*)$/);
  await fetch(`${url}a`, { method: 'PUT', body: 'hello' });
  t.equal(await (await fetch(`${url}a`)).text(), 'hello');
  node.kill('SIGTERM');
  t.same(await once(node, 'exit'), [0, null]);
  await rejects(
    t,
    serve(data, '--streams', '0.0.0.0:4437'),
    2,
    /other machines can reach this node at 0.0.0.0:4437/,
  );
});

t.test('a node serves every call of open without --streams', async (t) => {
  const directory = await temporaryDirectory(t);
  const args = serve(directory);
  const node = await started(t, args);
  {
    await using loglog = await open({ cluster: address(0), handleSignals: false });
    await loglog.client.append('entry');
    t.equal(await loglog.streams.inspect('orders'), undefined);
    t.equal((await loglog.client.logs.list()).machines, undefined, 'unused streams have no log');
    t.equal(existsSync(join(directory, 'streams')), false, 'and no store');
    await loglog.streams.append('orders', { item: 'tea' }, { expect: null });
    await loglog.locks.request('lock', () => loglog.keys.set('k', 'kept'));
  }
  node.kill('SIGTERM');
  t.same(await once(node, 'exit'), [0, null]);
  const again = await started(t, args);
  t.same(await shell.lines('keys', 'get', 'k'), ['"kept"']);
  t.same(await shell.lines('streams', 'tail', 'orders', '--no-follow'), ['{"item":"tea"}']);
  again.kill('SIGTERM');
  await once(again, 'exit');
});

t.test('a directory of another node, cluster or format is rejected', async (t) => {
  await rejects(t, serve(data, '--cluster-name', 'two'), 7, /^error: WRONG_CLUSTER /);
  await rejects(t, serve(data, '--id', 'n2'), 7, /^error: WRONG_NODE /);
  await rejects(t, serve(data, '--id', 'n2', '--check'), 2, /belongs to node n1, but this is n2/);

  const newer = await copyOfData(t);
  const format = { fileName: 'identity', magic: 'LLid', version: 99 };
  await createSlots(systemDisk, newer, format, { anything: 'else' });
  const identity = await readFile(join(newer, 'identity'));
  await rejects(t, serve(newer), 1, /^error: FORMAT_UNKNOWN .*99/);
  t.equal((await readFile(join(newer, 'identity'))).equals(identity), true, 'and left as it is');
});

t.test('a cluster of one node does not grow because --peers is longer, and says so', async (t) => {
  const peers = [1, 2, 3].map((n) => `n${n}=${address(n)}`).join(',');
  const node = await started(t, serve(data, '--peers', peers));
  const result = resultOf(node);
  node.kill('SIGTERM');
  t.match((await result).stderr, /"strangers":\["n2","n3"\].*loglog members add/);
});

t.test('--peers must include the node itself', async (t) => {
  const peers = `n2=${address(1)},n3=${address(11)}`;
  const args = serve(await temporaryDirectory(t), '--peers', peers);
  await rejects(t, args, 2, /^error: CONFIG_INVALID .*n1/);
});

t.test('verify accepts the data of a stopped node and finds a flipped bit', async (t) => {
  const copy = await copyOfData(t);
  const report = await shell.json('verify', copy);
  t.match(report, { ok: true, nodeId: 'n1', entries: 3 });
  t.same(report.problems, []);
  t.equal((await shell.lines('verify', copy)).at(-1), 'no problems found');

  const [name = ''] = await readdir(join(copy, 'log'));
  const segment = join(copy, 'log', name);
  const bytes = await readFile(segment);
  const at = 4096 + Math.floor(report.endOffset / 2);
  bytes.writeUInt8(bytes.readUInt8(at) ^ 1, at);
  await writeFile(segment, bytes);
  const { status, stdout, stderr } = await shell.run(['verify', copy, '--json']);
  t.equal(status, 1);
  const [problem] = JSON.parse(stdout.toString()).problems;
  t.match(problem, { file: join('log', name), offset: Number, reason: String });
  t.match(JSON.parse(stderr), { error: { code: 'DATA_CORRUPT' } });
  await rejects(t, serve(copy), 1, /^error: DATA_CORRUPT .*segment, offset \d+/);

  const missing = await shell.run(['verify', join(copy, 'missing')]);
  t.equal(missing.status, 1);
  t.match(missing.stderr, /^error: ENOENT /);
});

/** Of three nodes, the only one that is started. */
async function waitingNode(t: Test): Promise<ChildProcess> {
  const peers = [1, 2, 3].map((n) => `n${n}=${address(n)}`).join(',');
  const args = serve(await temporaryDirectory(t), '--peers', peers);
  const child = spawn(process.execPath, [mainFile, ...args], {
    stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
  });
  t.teardown(() => void child.kill('SIGKILL'));
  await new Promise<void>((resolve) => {
    child.stderr?.on('data', (text) => {
      if (String(text).includes('waiting for the other nodes')) resolve();
    });
  });
  return child;
}

t.test('a node that still waits for its peers ends with its parent process', async (t) => {
  const child = await waitingNode(t);
  child.disconnect();
  t.same(await once(child, 'exit'), [1, null]);
});

// Not by the signal itself: the kernel keeps that from the first process of a container.
t.test('a node that still waits for its peers exits when it is told to stop', async (t) => {
  const child = await waitingNode(t);
  child.kill('SIGTERM');
  t.same(await once(child, 'exit'), [0, null]);
});
