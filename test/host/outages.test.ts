/** Streams, keys, locks and jobs behave alike in an outage. */
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { quiet } from '../../common/logger.js';
import type { Streams } from '../../index.js';
import { LogLogError } from '../../index.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { Endpoint } from '../../records/service/endpoint.js';
import { callOf } from '../../records/service/record-client.js';
import { StreamService } from '../../streams/service/stream-service.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { firstSeed } from '../support/seeds.js';
import { JobCluster, queue } from '../records/job-cluster.js';
import { isIntact, KiB, put, SmallCluster } from '../simulation/space/small-cluster.js';

/** The newest store fails its next write. The one that replaces it works. */
function breakStore(small: SmallCluster): void {
  const error = Object.assign(new Error('EIO: i/o error'), { code: 'EIO', syscall: 'write' });
  Object.assign(small.stores('n1').at(-1) ?? {}, { write: () => Promise.reject(error) });
}

async function follow(streams: Streams): Promise<void> {
  for await (const _ of streams.read('s/kept', { follow: true }));
}

for (const isSharded of [false, true]) {
  t.test(`a failed stream store is reopened${isSharded ? ' in a shard' : ''}`, async (t) => {
    const small = await SmallCluster.start({ seed: firstSeed });
    const [streams, { clock }] = [small.on(), small.cluster];
    if (isSharded) await small.run(streams.shard('s/', { logs: 1 }));
    await small.run(put(streams, 's/kept', 10 * KiB));
    await small.run(streams.create('s/work/1', { contentType: 'application/json' }));
    const seen: unknown[] = [];
    const worker = await small.run(
      streams.consume('group', { prefix: 's/work/' }, ({ messages }) => seen.push(...messages)),
    );
    const following = follow(streams);
    const ended = following.catch(({ code }: LogLogError) => code);
    breakStore(small);
    await small.run(streams.append('s/work/1', [1]));
    await clock.pass(3000);
    // The machine stops at its first command after the failed write.
    await small.run(streams.create('s/other').catch(() => undefined));
    await clock.pass(5000);
    t.match(small.logged.join(), /state machine stopped.*DISK_FAILED/);
    t.equal(
      await Promise.race([ended, Promise.resolve('following')]),
      isSharded ? 'following' : 'DISK_FAILED',
    );
    t.ok(await small.run(isIntact(streams, 's/kept', 10 * KiB)));
    await small.run(streams.append('s/work/1', [2]));
    await clock.pass(5000);
    t.same(seen, [1, 2], 'the worker continues');
    await small.run(worker.close());
    await small.run(streams.close());
  });
}

t.test('a store is not reopened after its node has failed', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: firstSeed });
  const [{ clock }, failed] = [cluster, deferred<LogLogError>()];
  const node = { id: 'n1', client: () => cluster.client(), failed: failed.promise };
  let openings = 0;
  const store = () => ((openings += 1), KeyValueStore.open(null));
  const settings = { logger: quiet, hotBytes: Infinity, root: { store } };
  const service = await clock.run(StreamService.open(node, settings));
  const lost = new LogLogError('DISK_FAILED', 'the data directory was deleted or moved');
  service.gateway?.parts.machine.emit('stopped', new LogLogError('DISK_FAILED', 'EIO'));
  // The node notices the loss up to half a second later.
  await clock.pass(500);
  failed.resolve(lost);
  await clock.pass(120_000);
  t.equal(openings, 1);
  await t.rejects(service.perform('find', { path: 'a' }), lost);
  await clock.run(service.close());
});

t.test('a wait ends without any other call when its node freezes', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const [client, closing] = [jobs.cluster.client('process'), new AbortController().signal];
  const endpoint = new Endpoint(client, closing);
  await jobs.run(endpoint.read([]));
  const add = [{ key: 1, call: callOf('awaitJob', { queue, knownDueMs: 0 }), topic: queue }];
  const watching = endpoint.watch({ id: 'watch', isNew: true, add, drop: [], canWait: true });
  const message = /^node n\d does not answer: status of .* timed out/;
  const rejected = t.rejects(watching, { code: 'UNAVAILABLE', message });
  (await jobs.cluster.leader()).pause(20_000);
  const startMs = jobs.nowMs;
  await jobs.run(rejected);
  t.ok(jobs.nowMs - startMs < 3000);
});

t.test('errors name what the caller has used', async (t) => {
  const jobs = await JobCluster.start(firstSeed);
  const process = jobs.outside();
  const { keys, locks } = process;
  const calls = [
    ['keys', () => keys.set('a', 1), /await calls of keys/],
    ['keys', () => keys.get('a'), /await calls of keys/],
    ['locks', () => locks.request('a', () => {}), /^LogLog is closed$/],
    ['jobs', () => process.add({}), /close workers and queues/],
    ['jobs', () => process.claim('token', 1000), /close workers and queues/],
  ] as const;
  for (const [, call] of calls) await jobs.run<unknown>(call());
  for (const id of jobs.ids) jobs.crash(id);
  for (const [feature, call] of calls) {
    const message = new RegExp(`^${feature} are unavailable: no replica of _machines`);
    await t.rejects(jobs.run<unknown>(call()), { code: 'UNAVAILABLE', message });
  }
  await jobs.run(process.jobs.close(0));
  for (const [, call, message] of calls)
    await t.rejects(jobs.run<unknown>(call()), { code: 'CLOSED', message });
});
