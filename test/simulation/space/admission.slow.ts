/** Every machine of a log is admitted against free space. */
import t from 'tap';
import { internal } from '../../../client/internal.js';
import type { LogLogError } from '../../../index.js';
import { Machine } from '../../../index.js';
import { apply, openOwn, valueOf } from './own-machine.js';
import { KiB, MiB, put, SmallCluster } from './small-cluster.js';

const noSpace = { code: 'RESOURCE_EXHAUSTED', message: /not enough disk space/ };

/** Returns how many values were stored, and the refusal. */
async function fill(machine: Machine<string>): Promise<[number, unknown]> {
  for (let count = 0; ; count += 1) {
    const error: unknown = await machine.submit(valueOf(`k${count}`), { timeoutMs: 20_000 }).then(
      () => undefined,
      (reason: unknown) => reason,
    );
    if (error !== undefined) return [count, error];
  }
}

t.test("a disk that is full of an application's state can be emptied", async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 8 * MiB });
  const machine = await small.run(openOwn(small));
  const [count, refusal] = await small.run(fill(machine));
  t.match(refusal, { ...noSpace, outcome: 'none' });
  t.match(refusal, { message: /submit\(command, \{ frees: true \}\)/ });
  t.ok(count > 30, `${count} values fit`);
  for (let i = 0; i < count; i += 1) await small.run(machine.submit(`-k${i}`, { frees: true }));
  await small.cluster.clock.pass(10_000);
  t.ok((await small.run(fill(machine)))[0] > count / 2);
  t.same(
    small.logged.filter((line) => line.startsWith('disk is full')),
    [],
  );
});

t.test('commands that wait keep their order, bytes, timeouts and signals', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 8 * MiB });
  const machine = await small.run(openOwn(small));
  const { clock } = small.cluster;
  // It exceeds the credit, so it waits for an answer of the leader, which is paused.
  const large = Buffer.alloc(MiB, 'large ');
  small.cluster.node('n1').pause(1000);
  const applied: string[] = [];
  const settled: string[] = [];
  const abort = new AbortController();
  const calls = [
    machine.submit(large),
    machine.submit('late', { timeoutMs: 100 }),
    machine.submit('cancelled', { signal: abort.signal }),
    machine.submit('-large', { frees: true }),
    machine.submit('last'),
  ].map((call) =>
    call.then(
      (key) => applied.push(key),
      ({ code, outcome }: LogLogError) => settled.push(`${code} ${outcome}`),
    ),
  );
  large.fill(0);
  abort.abort();
  await clock.pass(200);
  t.same(settled, ['CANCELLED none', 'DEADLINE none']);
  await small.run(Promise.all(calls));
  t.same(applied, ['large', '-large', 'last']);
  t.same(
    [...machine.store.entries()].map(([key]) => key),
    ['last'],
  );

  const waiting = machine.submit(Buffer.alloc(MiB));
  const rejected = t.rejects(waiting, { code: 'CLOSED', outcome: 'none' });
  await small.run(machine.close());
  await rejected;
});

t.test('a command is sent without a round trip while space is ample', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 1024 * MiB });
  const client = small.cluster.client('own');
  const machine = await small.run(Machine.open(client, { name: 'own', apply }));
  const calls = client[internal];
  const reports = t.capture(calls, 'reportState', calls.reportState.bind(calls));
  await small.run(Promise.all(Array.from({ length: 100 }, (_, i) => machine.submit(`k${i}`))));
  t.equal(reports().length, 0);
});

t.test('a snapshot that does not fit is reported once, and written when it does', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 64 * MiB });
  const { clock } = small.cluster;
  const machine = await small.run(openOwn(small));
  const warnings: string[] = [];
  machine.on('warning', ({ message }) => warnings.push(message));
  for (let i = 0; i < 32; i += 1) await small.run(machine.submit(valueOf(`k${i}`)));
  await clock.pass(10_000);
  small.volumeBytes = small.usedBytes() + 1.25 * MiB;
  await clock.pass(100);
  for (let i = 0; i < 8; i += 1) await small.run(machine.submit(`-k${i}`, { frees: true }));
  await clock.pass(30_000);
  t.equal(warnings.length, 1);
  t.match(warnings[0], /disk space for a snapshot of machine own: it needs .* MiB/);
  await t.rejects(small.run(machine.snapshot()), noSpace);
  small.volumeBytes += MiB;
  await clock.pass(10_000);
  t.ok(Number(await small.run(small.admin.cursor('machine/own').position())) > 2 * MiB);
});

t.test('on a full disk, streams refuse whatever enlarges them, and nothing else', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 64 * MiB });
  const { cluster } = small;
  const streams = small.on();
  const handled: string[] = [];
  const consume = (name: string) =>
    streams.consume(name, { prefix: 'work/', onFailure: 'skip', attempts: 1 }, ({ path }) => {
      handled.push(path);
      if (path === 'work/bad') throw new Error('cannot be handled');
    });
  const test = async (): Promise<void> => {
    await (await consume('old')).close();
    for (const path of ['s', 'work/good', 'work/bad']) await put(streams, path, KiB);
    await streams.consumer('s', 'known').save('-1');
    small.volumeBytes = small.usedBytes() + 400 * KiB;
    await cluster.sleep(3000);
    // The first command uses up the credit that was granted before, and asks for a new one.
    await streams.create('first').catch(() => undefined);
    await cluster.sleep(100);

    await t.rejects(streams.create('new'), noSpace, 'a stream');
    const appends = ['s', 'new'].map((path) => ({
      path,
      data: Buffer.alloc(1),
      ...(path === 'new' && { expect: null }),
    }));
    await t.rejects(streams.appendAll(appends), noSpace, 'several appends');
    await t.rejects(
      streams.update('new', () => [1]),
      noSpace,
      'an update',
    );
    t.same(await streams.load('new'), { messages: [], nextOffset: null });
    await t.rejects(streams.fork('s', 'fork'), noSpace, 'a fork');
    await t.rejects(streams.consumer('s', 'new').save('-1'), noSpace, 'a consumer');
    await t.rejects(consume('new'), noSpace, 'a group');
    await t.rejects(
      streams.schedule('new', '* * * * *', () => {}),
      noSpace,
      'a schedule',
    );

    await t.resolves(streams.consumer('s', 'known').save('now'), 'the position of a consumer');
    await consume('old');
    await cluster.sleep(3000);
    t.same(handled.toSorted(), ['work/bad', 'work/good']);
    t.match(await streams.groups.list(), [{ parked: 1, deadLetters: 0 }]);
    await t.resolves(streams.closeStream('s'));
    await t.resolves(streams.delete('s'));
    await t.resolves(streams.groups.delete('old'));
  };
  await small.run(test());
});
