/** Stream tiering on a simulated cluster, one behaviour at a time. */
import t from 'tap';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { restoreArchive } from '../support/one-log.js';
import { livePacks } from '../../streams/state/extents.js';
import type { Gateway } from '../../streams/service/gateway.js';
import { applyCommand } from '../../streams/state/apply.js';
import { hasCode } from '../../streams/state/rejected.js';
import { existingStream } from '../../streams/state/stream-changes.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { issuedOffset, pointOf } from '../../streams/state/stream-offsets.js';
import { readPage } from '../../streams/state/stream-page.js';
import { offsetToken, tailOf } from '../../streams/state/stream-record.js';
import { enableTiering } from '../../streams/tiering/enable.js';
import { backlogBytesMax } from '../../streams/tiering/hot-data.js';
import { hotItems } from '../../streams/tiering/pack-items.js';
import type { PackedChunk } from '../../streams/tiering/pack-writer.js';
import { MemoryDisk } from '../../testing/memory-disk.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { all } from './simulated-streams.js';
import { extentsIn, pagesOf, tieredCluster } from './tiered-cluster.js';
import { appendRecord, machineLog } from '../support/machine-log.js';

const contentType = 'application/json';
const create = (path: string) => ({ op: 'create', path, contentType, isClosed: false }) as const;
const append = (path: string) => ({ op: 'append', path, contentType, closes: false }) as const;
const read = async (gateway: Gateway, path: string) => (await gateway.read(path, pagesOf)).join('');

async function enabled(options = {}) {
  const parts = await tieredCluster(1, options);
  const { open, run, admin, cluster } = parts;
  const gateway = await open('a');
  await run(gateway.submit(create('s'), Buffer.from('10,20,')));
  await run(gateway.submit(append('s'), Buffer.from('30,')));
  await run(enableTiering(admin));
  await cluster.clock.pass(1000);
  /** Moves the log on, past snapshots and evictions. */
  const age = async (rounds: number) => {
    for (let round = 0; round < rounds; round += 1) {
      await run(appendRecord(admin, Buffer.alloc(70_000)));
      await cluster.clock.pass(3000);
    }
  };
  return { ...parts, gateway, age };
}

t.test('tiering requires an archive', async (t) => {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client('admin');
  await t.rejects(cluster.clock.run(enableTiering(client)), { code: 'CONFIG_INVALID' });
  t.equal((await cluster.clock.run(client.logs.list())).machines, undefined, 'no log is created');
});

t.test('existing data is packed, and forks and trims find their positions in it', async (t) => {
  const { gateway, run } = await enabled();
  t.match(extentsIn(gateway), [{ streamBytes: 9 }]);
  const token = (position: number) =>
    run(gateway.read('s', (data, stream) => issuedOffset(data, stream, position)));
  const [first, second, third] = [await token(0), await token(4), await token(6)];
  await run(
    gateway.submit({ ...create('f'), source: 's', anchor: '-1', skip: 1 }, Buffer.from('7,')),
  );
  t.equal(await run(read(gateway, 'f')), '10,7,');
  await t.rejects(run(gateway.submit({ ...append('s'), trimBefore: second })), /inside a message/);
  await run(gateway.submit({ ...append('s'), trimBefore: third }, Buffer.from('40,')));
  t.equal(await run(read(gateway, 's')), '30,40,');
  const resolved = { id: existingStream(gateway.store, 's').id, start: 0, position: 0 };
  const stale = gateway.submit({ ...append('s'), trimBefore: first, resolved });
  const error = await run(stale.catch((rejection: unknown) => rejection));
  t.ok(hasCode(error, 'OFFSET_TRIMMED'), 'a position from before a trim is not used');
});

t.test('a small cold stream costs two GETs, and an outage is an error', async (t) => {
  const { open, run, bucket, age, admin, gateway } = await enabled();
  await age(4);
  const fresh = await open('b');
  const before = bucket.calls.get;
  t.equal(await run(read(fresh, 's')), '10,20,30,');
  t.equal(bucket.calls.get - before, 2);
  await t.rejects(
    run(machineLog(admin).trim((await run(machineLog(admin).end())).end)),
    /archive\/streams/,
  );

  await run(gateway.submit(create('later'), Buffer.from('1,')));
  await age(5);
  bucket.faults = { outage: 1 };
  await t.rejects(run(read(fresh, 'later')), /503/);
  const idle = existingStream(fresh.store, 'later');
  t.equal((await run(fresh.submit(append('later'), Buffer.from('2,')))).code, 'DONE');
  const resumed = fresh.read('later', (data, stream) =>
    readPage(data, stream, pointOf(data, stream, offsetToken(idle, tailOf(idle))).position),
  );
  t.equal(String((await run(resumed)).bytes), '2,', 'a reader that was up to date continues');
  bucket.faults = {};
  t.equal(await run(read(fresh, 'later')), '1,2,');
});

t.test('deleted data leaves the bucket, while older live data stays readable', async (t) => {
  const { gateway, open, run, bucket, age } = await enabled({ archiveRetainAgeMs: 10_000 });
  const isStored = () => [...bucket.objects.values()].some((bytes) => bytes.includes('secret'));
  await run(gateway.submit(create('gone'), Buffer.from('"secret",')));
  await age(2);
  t.ok(isStored());
  await run(gateway.submit({ op: 'delete', path: 'gone' }));
  for (let round = 0; round < 100 && isStored(); round += 1) await age(1);
  t.notOk(isStored());
  t.equal([...livePacks(gateway.store)].length, 1);
  t.equal(await run(read(await open('b'), 's')), '10,20,30,');
});

t.test('a point in time whose packs were deleted is not restored silently', async (t) => {
  const { run, admin, cluster, bucket, age } = await enabled({ archiveRetainAgeMs: 30_000 });
  await age(6);
  const { end } = await run(machineLog(admin).end());
  await age(1);
  // What a later trim of the first segment deletes.
  for (const name of bucket.objects.keys())
    if (/(base-|log\/)0{16}/.test(name)) bucket.objects.delete(name);
  const { clock, random } = cluster;
  const restore = (more = {}) =>
    run(
      restoreArchive({ disk: new MemoryDisk(), clock, random }, bucket, '/data', {
        id: 'n1',
        clusterName: 'drill',
        until: { offset: end },
        ...more,
      }),
    );
  const message = await restore().then(() => 'restored', String);
  t.match(message, /cursor archive\/streams needs/);
  t.match(await restore({ from: Number(/--from (\d+)/.exec(message)?.[1]) }), { endOffset: end });
});

t.test('a slow stream keeps few extents, and an idle cluster stops writing', async (t) => {
  const { gateway, run, cluster, admin } = await enabled();
  for (let round = 0; round < 64; round += 1) {
    await run(gateway.submit(append('s'), Buffer.from('1,')));
    await cluster.clock.pass(400);
  }
  await cluster.clock.pass(25_000);
  t.ok(extentsIn(gateway).length <= 6);
  t.equal(await run(read(gateway, 's')), `10,20,30,${'1,'.repeat(64)}`);
  const { end } = await run(machineLog(admin).end());
  await cluster.clock.pass(20_000);
  t.equal((await run(machineLog(admin).end())).end, end);
});

t.test('of gateways that start together, only one packs', async (t) => {
  const { gateway, open, run, admin, cluster } = await enabled();
  const gateways = [gateway, await open('b'), await open('c')];
  await cluster.clock.pass(3000);
  const { end } = await run(machineLog(admin).end());
  await run(gateway.submit({ ...create('big'), isClosed: true }, Buffer.alloc(20_000, '1,')));
  await run(Promise.all(gateways.map((each) => each.barrier())));
  await run(Promise.all(gateways.map(({ parts }) => parts.packer.pack())));
  await cluster.clock.pass(3000);
  // The winner's own loop may run beside the call above, so packers are counted, not packs.
  const large = (await run(all(machineLog(admin).read({ from: end })))).filter(
    ({ data }) => data.length > 20_000,
  );
  const packers = large.flatMap(({ data }) => /"packer":(\d+)/.exec(data.toString())?.[1] ?? []);
  t.equal(new Set(packers).size, 1);
});

t.test('appends wait while the backlog is too large', async (t) => {
  const { gateway, run } = await enabled();
  const { packer } = gateway.parts;
  packer.hot.add(2 * backlogBytesMax);
  t.ok(packer.hot.isThrottled);
  await run(gateway.submit(append('s'), Buffer.from('1,')));
  t.notOk(packer.hot.isThrottled, 'until a scan has corrected the count');
});

t.test('stale, repeated and premature items are ignored', async (t) => {
  const storeOf = async (text: string, version = 2) => {
    const store = await KeyValueStore.open(null);
    const apply = (command: Buffer) =>
      store.transact(() => applyCommand({ command, store, version, offset: 1, time: new Date(0) }));
    const pack = ({ item, chunk }: PackedChunk) =>
      apply(encodeCommand({ op: 'pack', packer: 1, items: [item] }, chunk)).addedBytes < 0;
    apply(encodeCommand({ op: 'tier' }, Buffer.alloc(0)));
    apply(encodeCommand(create('s'), Buffer.alloc(4 * 2 ** 16 + 10, text)));
    return {
      apply,
      pack,
      items: [...hotItems(store, 's', Infinity)] as [PackedChunk, PackedChunk],
    };
  };
  const { apply, pack, items } = await storeOf('1,');
  t.notOk(pack((await storeOf('2,')).items[0]), 'from the history before a restore');
  t.notOk((await storeOf('1,', 1)).pack(items[0]), 'before tiering is enabled');
  t.notOk(pack(items[1]), 'after hot data');
  t.ok(pack(items[0]));
  t.notOk(pack(items[0]), 'repeated');
  apply(encodeCommand(append('s'), Buffer.from('3,')));
  t.notOk(pack(items[1]), 'its last chunk has grown');
});
