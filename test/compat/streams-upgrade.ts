/** Streams of 0.2.0 on their way to machine version 3, with gateways of both releases. */
import type { Test } from 'tap';
import type { Streams, StreamsOptions } from '../../index.js';
import { connect } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { codeOf, json, messagesOf } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import { switchNode } from './rolling-restart.js';

const paths = ['orders/plain', 'orders/sharded/1', 'orders/sharded/2'];

/** One result for each kind of reply that a relayed write has. */
async function outcomes(streams: Streams, path: string): Promise<unknown[]> {
  const producer = { id: 'p', epoch: 1, sequence: 0 };
  return [
    await codeOf(streams.append(path, [0])),
    (await streams.create(path, json)).created,
    (await streams.create(path, json)).created,
    (await streams.append(path, [1], { producer })).duplicate,
    (await streams.append(path, [1], { producer })).duplicate,
    await codeOf(streams.append(path, [1], { producer: { ...producer, epoch: 0 } })),
    await codeOf(streams.append(path, [1], { expect: '-1' })),
    await codeOf(streams.create(path)),
    await codeOf(streams.closeStream(path).then(() => streams.append(path, [2]))),
    await codeOf(streams.fork(path, `${path}/fork`).then(() => streams.delete(path))),
    await codeOf(streams.append(path, [3])),
  ];
}

export async function upgradesStreams(t: Test, previous: Release): Promise<void> {
  const cluster = await ProcessCluster.plan(t, 3, ['--streams', '127.0.0.1:0']);
  const directory = await temporaryDirectory(t, () => cluster.stop());
  await cluster.start(previous.program);
  await using admin = await connect(cluster.addresses);
  const open = async ({ library }: Release, options: StreamsOptions): Promise<Streams> => {
    const client = await library.connect(cluster.addresses);
    t.teardown(() => client.close());
    return library.Streams.open(client, options);
  };
  await using oldReplica = await open(previous, { directory });
  await using oldStateless = await open(previous, { replica: false });
  await using stateless = await open(current, { replica: false });
  await using replica = await open(current, {});
  await oldReplica.shard('orders/sharded/', { logs: 2 });
  for (const path of paths) await oldReplica.create(path, json);
  let count = 0;
  const write = async (...gateways: Streams[]): Promise<void> => {
    for (const streams of gateways) {
      const producer = { id: 'shop', epoch: 0, sequence: count };
      await Promise.all(paths.map((path) => streams.append(path, [count], { producer })));
      count += 1;
    }
  };
  const upgrade = () =>
    loglog(current, 'streams', 'upgrade', '--cluster', cluster.addresses.join());
  const expected = await outcomes(oldStateless, 'old-to-old');
  t.same(await outcomes(stateless, 'new-to-old'), expected);
  for (const id of cluster.ids) {
    await t.rejects(upgrade(), new RegExp(`node ${id} runs LogLog 0.2.0; upgrade it first`));
    await t.rejects(
      stateless.consume('g', { prefix: '' }, () => {}),
      /loglog upgrade/,
    );
    await write(oldReplica, oldStateless, replica, stateless);
    await switchNode(cluster, admin, id, current);
  }
  await write(oldReplica, oldStateless, replica, stateless);
  t.equal(await upgrade(), 'the streams are upgraded\n');
  t.equal(await codeOf(oldReplica.inspect('orders/plain')), 'FORMAT_UNKNOWN');
  await oldReplica.close();
  t.same(await outcomes(oldStateless, 'old-to-new'), expected);
  await using reopened = await open(current, { directory });
  await write(oldStateless, reopened, replica, stateless);
  const seen = new Map<string, unknown[]>(paths.map((path) => [path, []]));
  await reopened.consume('g', { prefix: 'orders/' }, ({ path, messages }) =>
    seen.get(path)?.push(...messages),
  );
  await until('every delivery', async () =>
    [...seen.values()].every(({ length }) => length >= count),
  );
  const values = Array.from({ length: count }, (_, i) => i);
  for (const path of paths)
    t.same([seen.get(path), await messagesOf(oldStateless.read(path))], [values, values]);
}
