/** A full disk refuses appends early, and can be emptied from inside the application. */
import t from 'tap';
import type { LogLogError, Streams } from '../../../index.js';
import { churn, isIntact, KiB, MiB, put, reserveBytes, SmallCluster } from './small-cluster.js';
import { machineLog, machineStatus } from '../../support/machine-log.js';

const streamBytes = 50 * KiB;

/**
 * The number of streams that a volume of 16 MiB must hold. Beside up to 1 MiB of reserve and that of the default log, each takes its size in the log and
 * in the store, 9/8 of it for the next snapshot, and up to 1/8 for garbage and framing.
 */
const streamsMin = Math.floor((15 * MiB - reserveBytes) / ((2 + 9 / 8 + 1 / 8) * streamBytes));

/** Every gateway writes with several calls in flight, until each is refused. */
async function fill(gateways: readonly Streams[], prefix: string) {
  const paths: string[] = [];
  const writers = [...gateways, ...gateways, ...gateways].map(async (streams, writer) => {
    for (let i = 0; ; i += 1) {
      const path = `${prefix}${writer}-${i}`;
      const error = await put(streams, path, streamBytes).catch((cause: LogLogError) => cause);
      if (error !== undefined) return error;
      paths.push(path);
    }
  });
  return { errors: await Promise.all(writers), paths };
}

for (const [size, prefix, seed] of [
  [1, 's/', 1],
  [3, 's/', 1],
  [3, 'sharded/', 1],
  // The snapshots of both shards become due together, and fit only one at a time.
  [3, 'sharded/', 7],
  [3, 'sharded/', 9],
  [3, 'sharded/', 12],
  // The shards open before their leaders know the free space, and their stores lag behind the writers.
  [3, 'sharded/', 14],
  [3, 'sharded/', 22],
] as const) {
  t.test(`deletions free a full disk: ${size} nodes, ${prefix}, seed ${seed}`, async (t) => {
    const small = await SmallCluster.start({ seed, size, volumeBytes: 16 * MiB });
    const { cluster, ids } = small;
    const gateways = () => ids.map((id) => small.on(id));
    if (prefix === 'sharded/') await small.run(small.on().shard(prefix, { logs: 2 }));
    const { errors, paths } = await small.run(fill(gateways(), prefix));
    for (const error of errors)
      t.match(error, {
        code: 'RESOURCE_EXHAUSTED',
        message: /delete or trim streams, or add disk/,
      });
    t.ok(paths.length * streamBytes > 4 * MiB, `${paths.length} streams fit`);

    for (const id of ids) small.crash(id);
    await small.run(Promise.all(ids.map((id) => small.restart(id))));
    await cluster.clock.pass(10_000);
    const beganMs = cluster.clock.monotonicMs();
    await t.rejects(small.run(put(small.on(), `${prefix}large`, 2 * MiB)), {
      code: 'RESOURCE_EXHAUSTED',
    });
    t.ok(cluster.clock.monotonicMs() - beganMs < 2000, 'a refusal does not wait for a timeout');
    for (const path of paths) t.ok(await small.run(isIntact(small.on(), path, streamBytes)));

    const deleted = paths.splice(0, Math.ceil(paths.length / 4));
    for (const path of deleted) await small.run(small.on().delete(path));
    await cluster.clock.pass(10_000);
    const more = await small.run(fill(gateways(), `${prefix}more-`));
    t.ok(more.paths.length >= deleted.length / 2, `${more.paths.length} fit at once`);
    // A shard reclaims garbage with a delay when only the other shard's state makes space short.
    await cluster.clock.pass(10_000);
    const last = await small.run(fill(gateways(), `${prefix}last-`));
    // The first fill is no measure of the capacity: concurrent writers to several shards can exceed it by a seventh.
    const count = paths.length + more.paths.length + last.paths.length;
    t.ok(count >= streamsMin, `${count} fit: ${last.errors[0]?.message}`);
    t.same(
      small.logged.filter((line) => /disk is full|stopped/.test(line)),
      [],
    );
  });
}

t.test('a disk that is nearly full of live data sustains any churn', async (t) => {
  const small = await SmallCluster.start({ size: 3, volumeBytes: 12 * MiB });
  const live = 60;
  const replace = async () => {
    for (let i = 0; i < 300; i += 1) {
      const streams = small.on(small.ids[i % 3]);
      await put(streams, `s${i}`, streamBytes);
      if (i >= live) await streams.delete(`s${i - live}`);
    }
  };
  await t.resolves(small.run(replace()));
  t.ok(small.peakBytes < 12 * MiB);
});

t.test('deletions work after another program has taken all free space', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 16 * MiB });
  const { clock } = small.cluster;
  for (let i = 0; i < 60; i += 1) await small.run(put(small.on(), `s${i}`, streamBytes));
  await clock.pass(5000);
  small.volumeBytes = small.usedBytes();
  await clock.pass(100);
  small.crash('n1');
  await small.run(small.restart('n1'));
  await t.rejects(small.run(put(small.on(), 'new', KiB)), { code: 'RESOURCE_EXHAUSTED' });
  t.ok(await small.run(isIntact(small.on(), 's0', streamBytes)));
  for (let i = 0; i < 40; i += 1) await small.run(small.on().delete(`s${i}`));
  await clock.pass(10_000);
  await t.resolves(small.run(put(small.on(), 'new', streamBytes)));
});

t.test('the refusal names what keeps the log from shrinking', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 8 * MiB, isOld: true });
  const { errors, paths } = await small.run(fill([small.on()], 's/'));
  t.match(errors[0], { message: /note that reclaiming is off.* run 'loglog reclaim'/ });
  for (const path of paths) await small.run(small.on().delete(path));
  await small.run(small.admin.reclaim());
  await small.cluster.clock.pass(10_000);
  t.ok((await small.run(fill([small.on()], 'more/'))).paths.length > 15);
});

// A node waits for a reader only while its free space exceeds the size of the log. Here the log holds up to two snapshots
// with their garbage, 13 MiB in all, and the store takes 4 MiB.
for (const [volumeBytes, isSlowed] of [
  [(2 * 13 + 4 + 1) * MiB, true],
  [Infinity, false],
] as const) {
  t.test(`a reader of a busy log is not overtaken, with volumes of ${volumeBytes}`, async (t) => {
    const small = await SmallCluster.start({ size: 3, volumeBytes });
    const { admin, cluster } = small;
    const streams = small.on();
    const test = async () => {
      await put(streams, 'kept', 1.5 * MiB);
      await put(streams, 'also', 1.5 * MiB);
      const timed = async () => {
        const startMs = cluster.clock.monotonicMs();
        await churn(streams, 16 * MiB);
        return cluster.clock.monotonicMs() - startMs;
      };
      const aloneMs = await timed();
      await cluster.sleep(2000);
      let offset = (await machineStatus(cluster.node('n2'))).firstOffset;
      let isWriting = true;
      const writing = timed().finally(() => (isWriting = false));
      // 3 MiB/s. The writer and its snapshots can add 5 MiB/s to the log.
      while (isWriting) {
        const { next } = await machineLog(admin).readPage({ offset, limit: 256 * KiB, node: 'n2' });
        await cluster.sleep((next - offset + KiB) / 3100);
        offset = next;
      }
      t.equal((await writing) > 1.2 * aloneMs, isSlowed, 'the writer waits only on a small disk');
      await cluster.sleep(10_000);
      t.ok((await timed()) < 1.2 * aloneMs, 'and not afterwards');
    };
    await small.run(test());
  });
}

for (const [volumeBytes, isSlowed] of [
  [36 * MiB, true],
  [Infinity, false],
] as const) {
  t.test(`writes wait for an interrupted snapshot, with volumes of ${volumeBytes}`, async (t) => {
    const small = await SmallCluster.start({ volumeBytes });
    const { cluster } = small;
    const end = async () => (await machineStatus(cluster.node('n1'))).commitOffset;
    const timed = async () => {
      const startMs = cluster.clock.monotonicMs();
      await churn(small.on(), 512 * KiB);
      return cluster.clock.monotonicMs() - startMs;
    };
    const test = async () => {
      for (let i = 0; i < 5; i += 1) await put(small.on(), `kept${i}`, MiB);
      await put(small.on(), 'garbage', MiB);
      for (let i = 0; i < 5; i += 1) await small.on().append('garbage', Buffer.alloc(MiB));
      const before = await end();
      await small.on().delete('garbage');
      while ((await end()) < before + 2 * MiB) await cluster.sleep(1);
      small.crash('n1');
      await small.restart('n1');
      await cluster.sleep(300);
      t.equal((await timed()) > 250, isSlowed, 'the writer waits only on a small disk');
      await cluster.sleep(10_000);
      t.ok((await timed()) < 250, 'and not afterwards');
      t.ok(await isIntact(small.on(), 'kept4', MiB));
    };
    await small.run(test());
  });
}

t.test('a write waits for the snapshot of a shard that is about to begin', async (t) => {
  const small = await SmallCluster.start({ volumeBytes: 16 * MiB });
  const streams = small.on();
  const test = async () => {
    await streams.shard('sharded/', { logs: 2 });
    const { paths } = await fill([streams], 'sharded/');
    for (const path of paths.slice(0, paths.length / 8)) await streams.delete(path);
    await small.cluster.sleep(10_000);
    for (let i = 0; i < 30; i += 1) {
      await put(streams, `sharded/scratch${i}`, streamBytes);
      await streams.delete(`sharded/scratch${i}`);
      await small.cluster.sleep(300);
    }
  };
  await t.resolves(small.run(test()));
});

for (const [size, prefix] of [
  [3, 's/'],
  [1, 'sharded/'],
] as const) {
  t.test(`deleting half helps after a crash in a snapshot: ${size} nodes, ${prefix}`, async (t) => {
    const small = await SmallCluster.start({ size, volumeBytes: 16 * MiB });
    const { cluster, ids } = small;
    const test = async () => {
      if (prefix === 'sharded/') await small.on().shard(prefix, { logs: 2 });
      const { paths } = await fill([small.on()], prefix);
      const remove = (share: number) => {
        const deleted = paths.splice(0, Math.ceil(share * paths.length));
        return Promise.all(deleted.map((path) => small.on().delete(path)));
      };
      await remove(1 / 10);
      await cluster.sleep(10_000);
      // Only a snapshot adds this much to the disk between two small writes.
      const { disk } = cluster.node('n1');
      const isInSnapshot = async (i: number) => {
        const crashBytes = disk.usedBytes + (prefix === 's/' ? 3 : 1.5) * MiB;
        const path = `${prefix}scratch${i}`;
        put(small.on(), path, streamBytes)
          .then(() => small.on().delete(path))
          .catch(() => undefined);
        for (let ms = 0; disk.usedBytes < crashBytes && ms < 1000; ms += 1) await cluster.sleep(1);
        return disk.usedBytes >= crashBytes;
      };
      let writes = 0;
      while (writes < 60 && !(await isInSnapshot(writes))) writes += 1;
      t.ok(writes < 60, 'a snapshot is being written');
      for (const id of ids) small.crash(id);
      await Promise.all(ids.map((id) => small.restart(id)));
      await cluster.sleep(20_000);
      const isRefused = await put(small.on(), `${prefix}first`, streamBytes).then(
        () => false,
        () => true,
      );
      const hasWarned = small.logged.some((line) => /space for a snapshot.*delete data/.test(line));
      t.ok(!isRefused || hasWarned, 'a snapshot that no longer fits is reported');

      await remove(1 / 2);
      await cluster.sleep(20_000);
      for (const path of paths) t.ok(await isIntact(small.on(), path, streamBytes));
      const more = await fill([small.on()], `${prefix}more-`);
      t.ok(more.paths.length > paths.length, `${more.paths.length} streams fit again`);
    };
    await small.run(test());
  });
}
