import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import t from 'tap';
import type { Client } from '../../../index.js';
import { connect, verifyDirectory } from '../../../index.js';
import { until } from '../../support/embedded-cluster.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { runs } from '../../support/seeds.js';

/** Appends numbered entries until told to stop; remembers which were acknowledged, and where. */
class Load {
  readonly acknowledged = new Map<number, number>();
  count = 0;
  #running = true;
  readonly #done: Promise<void>;

  constructor(client: Client) {
    this.#done = this.#run(client);
  }

  /** Waits for enough further acknowledgements to fill a segment. */
  advanced(): Promise<void> {
    const wanted = this.acknowledged.size + 3000;
    return until('acknowledgements', () => this.acknowledged.size >= wanted);
  }

  async stop(): Promise<void> {
    this.#running = false;
    await this.#done;
  }

  async #run(client: Client): Promise<void> {
    const writer = client.writer({ batchBytes: 4096 });
    const padding = 'padding '.repeat(50);
    while (this.#running) {
      const number = this.count++;
      const ticket = await writer.write(`${number} ${padding}`);
      ticket.durable.then(
        ({ offset }) => this.acknowledged.set(number, offset),
        () => undefined, // close() tells of it
      );
      if (number % 50 === 0) await sleep(1);
    }
    await writer.close({ timeoutMs: 120_000 });
  }
}

async function threeProcesses(test: Pick<typeof t, 'teardown'>, flags: readonly string[] = []) {
  const cluster = await ProcessCluster.start(test, 3, flags);
  const client = await connect(cluster.addresses);
  test.teardown(() => client.close({ timeoutMs: 1000 }));
  return { cluster, client, leader: await cluster.leader(client) };
}

async function numbersOn(client: Client, node: string): Promise<Map<number, number>> {
  const numbers = new Map<number, number>();
  let last = -1;
  for await (const { offset, data } of client.read({ node })) {
    const number = Number.parseInt(data.toString('latin1', 0, 20), 10);
    if (number !== last + 1) assert.fail(`${number} follows ${last} on ${node}`);
    numbers.set(number, offset);
    last = number;
  }
  return numbers;
}

t.test('every acknowledged entry survives the death of all nodes at once', async (t) => {
  const { cluster, client } = await threeProcesses(t, ['--segment-bytes', '1MiB']);
  const load = new Load(client);
  for (let round = runs(1, 3); round > 0; round -= 1) {
    await load.advanced();
    await cluster.killNodes(cluster.ids);
    await Promise.all(cluster.ids.map((id) => cluster.restart(id)));
  }
  await load.advanced();
  await load.stop();
  await cluster.settled(client);
  t.equal(load.acknowledged.size, load.count, 'in the end all were acknowledged');
  t.ok(load.count > 100, `${load.count} entries`);
  for (const id of cluster.ids) {
    const numbers = await numbersOn(client, id);
    t.equal(numbers.size, load.count, `${id} has each entry once`);
    const moved = [...load.acknowledged].find(([number, offset]) => numbers.get(number) !== offset);
    t.equal(moved, undefined, `${id} has each entry where it was acknowledged`);
  }
  await cluster.killNodes(cluster.ids);
  for (const { id, directory } of cluster.nodes) {
    const report = await verifyDirectory(directory);
    t.same(report.problems, [], `${id} verifies`);
    t.equal(report.ok, true);
  }
});

// `npm run bench -- pauses --only leader-killed` measures how long that takes.
t.test('appends go on by themselves after the death of the leader', async (t) => {
  const { cluster, client } = await threeProcesses(t);
  const { term } = await client.status();
  const kills = runs(1, 10);
  for (let round = 0; round < kills; round += 1) {
    const leader = await cluster.leader(client);
    await cluster.killNodes([leader]);
    await client.append('after', { timeoutMs: 60_000 });
    await cluster.restart(leader);
    await cluster.settled(client);
  }
  const elections = (await client.status()).term - term;
  t.ok(elections >= kills && elections <= 2 * kills, `${elections} elections for ${kills} kills`);
});

t.test('a stopped follower holds nobody up and catches up when it goes on', async (t) => {
  const { cluster, client, leader } = await threeProcesses(t);
  const stopped = cluster.ids.find((id) => id !== leader) ?? '';
  cluster.process(stopped).signal('SIGSTOP');
  const writer = client.writer();
  const entry = Buffer.alloc(64 * 1024, 'entry');
  // Over twice the usual peak. The full size appends 800 MiB, so that buffering them would exceed it.
  const mebibytesMax = 640;
  const count = runs(800, 12_800);
  for (let i = 0; i < count; i += 1) await writer.write(entry);
  await writer.flush();
  const running = cluster.ids.filter((id) => id !== stopped);
  for (const id of running) {
    const mebibytes = Math.round((await cluster.residentBytesPeak(id)) / 2 ** 20);
    t.ok(
      mebibytes < mebibytesMax,
      `${id} took at most ${mebibytes} MiB for ${count / 16} MiB past a stopped node`,
    );
  }
  const own = Math.round(process.memoryUsage().rss / 2 ** 20);
  t.ok(own < mebibytesMax, `the client takes ${own} MiB`);
  cluster.process(stopped).signal('SIGCONT');
  await writer.write('the last');
  await writer.flush();
  await writer.close();
  await cluster.settled(client);
});

t.test('a stopped leader is replaced, and follows when it goes on', async (t) => {
  const { cluster, client, leader } = await threeProcesses(t);
  cluster.process(leader).signal('SIGSTOP');
  await client.append('after', { timeoutMs: 60_000 });
  cluster.process(leader).signal('SIGCONT');
  await cluster.settled(client);
  t.not(await cluster.leader(client), leader);
});

t.test('a process that is killed while it writes continues without gap or duplicate', async (t) => {
  const { cluster, client } = await threeProcesses(t);
  const program = fileURLToPath(new URL('counting.js', import.meta.url));
  const start = (limit: number) => {
    const args = [program, cluster.addresses.join(), 'counter', String(limit)];
    return spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] });
  };
  let end = 0;
  for (let round = runs(3, 15); round > 0; round -= 1) {
    const child = start(Infinity);
    const ended = once(child, 'exit');
    const before = end;
    // Somewhere in the middle of its work, and never where it has sent nothing.
    while (end <= before + round * 1000) ({ dataEnd: end } = await client.end());
    child.kill('SIGKILL');
    t.strictSame(await ended, [null, 'SIGKILL']);
    ({ dataEnd: end } = await client.end());
  }
  // This fences the killed process, whose last batches may still be on their way into the log.
  const last = Number((await client.writer({ producer: 'counter' }).last())?.data);
  const [code] = (await once(start(last + 100), 'exit')) as [number];
  if (code !== 0) throw new Error(`the last process has exited with ${code}`);
  let count = 0;
  for await (const { data } of client.read()) {
    count += 1;
    if (Number(data) !== count) assert.fail(`${data.toString()} follows ${count - 1}`);
  }
  t.equal(count, last + 100, 'it stops at its limit');
});
