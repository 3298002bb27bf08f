/** What `loglog status` and the log of a node say about disk space, on a simulated cluster. */
import type { Test } from 'tap';
import t from 'tap';
import { checkLogs } from '../../cli/commands/status/cluster-check.js';
import { problemIn, statusJson, statusLines } from '../../cli/commands/status/status-report.js';
import { internal } from '../../client/internal.js';
import { spaceIn } from '../../client/checks/log-checks.js';
import { quiet } from '../../common/logger.js';
import type { NodeOptions } from '../../index.js';
import { Streams } from '../../index.js';
import type { SpaceStatus } from '../../proto/space.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { codeOf } from '../streams/simulated-streams.js';

const mebibyte = 2 ** 20;

interface StatusJson {
  readonly space: SpaceStatus | null;
  readonly logs: readonly { readonly space: SpaceStatus | null }[];
  readonly problems: readonly string[];
}

async function start(node: Partial<NodeOptions>, diskRoomBytes: number) {
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (_: object, message: string) => void warnings.push(message) };
  const options = { size: 1, diskRoomBytes, node: { segmentBytesMax: 65_536, logger, ...node } };
  const cluster = await SimulatedCluster.start(options);
  const client = cluster.client();
  const { relays } = cluster.node('n1').service;
  const host = {
    id: 'n1',
    client: () => cluster.client('gateway'),
    [internal]: { register: relays.register.bind(relays) },
  };
  const streams = await cluster.clock.run(Streams.open(host));
  return {
    cluster,
    client,
    streams,
    warnings,
    status: async () => {
      const status = await client.status();
      const logs = await checkLogs(client, status, 3000);
      const isClean = problemIn(status, logs) === undefined;
      const text = statusLines(status, logs).join('\n');
      return { ...(statusJson(status, logs) as StatusJson), isClean, text };
    },
    store: async (path: string, bytes: number): Promise<void> => {
      await streams.create(path);
      await streams.append(path, Buffer.alloc(bytes));
    },
  };
}

type Site = Awaited<ReturnType<typeof start>>;

function onSite(
  node: Partial<NodeOptions>,
  diskRoomBytes: number,
  body: (t: Test, site: Site) => Promise<void>,
): (t: Test) => Promise<void> {
  return async (t) => {
    const site = await start(node, diskRoomBytes);
    await site.cluster.clock.run(body(t, site));
  };
}

async function churn({ store, streams, cluster }: Site, mebibytes: number): Promise<void> {
  for (let index = 0; index < mebibytes; index++) {
    await store('scratch', mebibyte);
    await streams.delete('scratch');
  }
  await cluster.sleep(45_000);
}

for (const shards of [0, 3]) {
  t.test(
    `low and exhausted spare space are reported, with ${shards} shards`,
    onSite({}, 8 * mebibyte, async (t, { cluster, streams, store, status, warnings }) => {
      if (shards > 0) await streams.shard('files/', { logs: shards });
      const lowWarnings = () => warnings.filter((each) => each.startsWith('spare disk')).length;
      let count = 0;
      const add = async (): Promise<string> => {
        const code = await codeOf(store(`files/${count++}`, mebibyte / 16));
        await cluster.sleep(200);
        return code;
      };
      while (!(await status()).text.includes('note: ') && (await add()) === 'ok');
      await cluster.sleep(30_000);
      t.equal(lowWarnings(), 0, 'no warning for half a minute');
      for (let more = 0; more < 2; more++) t.equal(await add(), 'ok', 'appends still succeed');
      await cluster.sleep(45_000);
      const low = await status();
      t.match(low.text, /^space of streams, keys and jobs: .* live, .* reclaimable, .* spare$/m);
      t.match(low.text, /^note: .*spare disk space is low/m);
      t.same([low.isClean, low.problems], [true, []]);
      const spaces = [low.space, ...low.logs.map(({ space }) => space)];
      const liveBytes = spaces.reduce((sum, space) => sum + (space?.liveBytes ?? NaN), 0);
      t.ok(Math.abs(liveBytes / ((count * mebibyte) / 16) - 1) < 0.1, `${liveBytes} are live`);
      if (shards > 0) t.match(low.text, /^log .* live +reclaimable +spare$/m);
      t.ok(lowWarnings() >= 1 && lowWarnings() <= shards + 1, 'at most one warning per log');

      while ((await add()) === 'ok');
      const full = await status();
      t.equal(full.isClean, false);
      t.match(full.problems.join(), 'no spare disk space, so streams refuse appends');

      while (count > 0) await codeOf(streams.delete(`files/${--count}`));
      await cluster.sleep(45_000);
      const emptied = await status();
      t.notMatch(emptied.text, 'spare disk space');
      t.same([emptied.isClean, await add()], [true, 'ok']);
    }),
  );
}

t.test(
  'a hold is a notice at first, and a problem once it is significant',
  onSite({ segmentBytesMax: mebibyte }, Infinity, async (t, site) => {
    const { client, cluster, status } = site;
    await client.log('_machines').cursor('abandoned').save(0);
    await churn(site, 8);
    const small = await status();
    t.match(small.text, /^note: log _machines: cursor "abandoned" at offset 0 holds the log/m);
    t.same([small.isClean, small.problems], [true, []]);
    await churn(site, 60);
    const large = await status();
    t.equal(large.isClean, false);
    t.match(
      large.problems.join(),
      /^log _machines: disk space is not being reclaimed: cursor "abandoned"/,
    );
    await client.log('_machines').cursor('abandoned').remove();
    await cluster.sleep(70_000);
    t.hasStrict(await status(), { isClean: true, space: { heldBy: null } });
  }),
);

t.test(
  'keepHistory is only a notice, however much it keeps',
  onSite({ segmentBytesMax: mebibyte, keepHistory: true }, Infinity, async (t, site) => {
    await churn(site, 66);
    const { isClean, problems, text, space } = await site.status();
    t.same([isClean, problems, site.warnings], [true, [], []]);
    t.match(text, /^note: log _machines: the cluster keeps its whole history/m);
    t.ok((space?.reclaimableBytes ?? 0) >= 64 * mebibyte);
  }),
);

t.test(
  'neither an entry nor a consumer of the default log holds the streams',
  onSite({ segmentBytesMax: mebibyte }, Infinity, async (t, site) => {
    await site.client.append('own');
    await site.client.cursor('abandoned').save(0);
    await churn(site, 8);
    const { space, text } = await site.status();
    t.notMatch(text, 'note:');
    t.ok((space?.logBytes ?? Infinity) < 4 * mebibyte, `${space?.logBytes} bytes remain`);
  }),
);

t.test('spare space does not depend on how many logs each node has', async (t) => {
  const cluster = await SimulatedCluster.start({ diskRoomBytes: 2 ** 30 });
  const client = cluster.client();
  const { id: leader } = await cluster.leader();
  const run = async (): Promise<void> => {
    for (const { id } of cluster.nodes.filter(({ id }) => id !== leader))
      for (const name of ['a', 'b']) await client.logs.create(`${id}-${name}`, { nodes: [id] });
    await cluster.sleep(15_000);
    await using streams = await Streams.open(cluster.client('gateway'));
    await streams.create('first');
    // The followers of the new reserved log report their free space within a second.
    await cluster.sleep(2000);
    t.equal(await codeOf(streams.append('first', Buffer.alloc(1000))), 'ok');
    const { spareBytes = 0 } = spaceIn(await client.log('_machines').status()) ?? {};
    t.ok(spareBytes > 900 * mebibyte, `${spareBytes} are spare`);
  };
  await cluster.clock.run(run());
});
