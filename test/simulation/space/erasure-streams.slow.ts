/** Erasures of what streams have dropped, and of archived history, on a simulated cluster. */
import t from 'tap';
import { Erasure } from '../../../cli/commands/erase/erasure.js';
import type { Orders } from '../../../cli/commands/erase/orders.js';
import { Scope } from '../../../common/call-scope.js';
import { quiet } from '../../../common/logger.js';
import { internal } from '../../../client/internal.js';
import type { NodeOptions } from '../../../index.js';
import { Streams } from '../../../index.js';
import { enableTiering } from '../../../streams/tiering/enable.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { firstSeed } from '../../support/seeds.js';
import { sized } from '../../support/sizes.js';

const archive = 's3://bucket/erased';
const secrets = ['trimmed', 'too large', 'too old', 'unshared', 'sharded'].map(
  (how) => `secret: ${how}`,
);

class Site {
  readonly cluster: SimulatedCluster;
  readonly admin;

  static async start(node: Partial<NodeOptions> = {}): Promise<Site> {
    const options = { seed: firstSeed, node: { segmentBytesMax: 65_536, ...node } };
    return new Site(await SimulatedCluster.start({ ...options, archiveDeleteDelayMs: 1000 }));
  }

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.admin = cluster.client('admin');
  }

  /** One replica on each node. */
  async openStreams(hotBytes = 2 ** 20): Promise<Streams> {
    const opened = this.cluster.nodes.map(({ id, clock, service }) => {
      const node = {
        id,
        client: () => this.cluster.client(`on ${id}`, clock),
        [internal]: service.relays,
      };
      return Streams.open(node, { logger: quiet, hotBytes });
    });
    return Promise.all(opened).then(() => opened[0] as Promise<Streams>);
  }

  erase(orders?: Orders) {
    const scope = new Scope(this.cluster.clock, 'the erasure', { timeoutMs: 300_000 });
    return new Erasure(this.admin, scope.signal, orders).run().finally(() => scope.end());
  }

  get secretsOnDisks(): string[] {
    const files = this.cluster.nodes.flatMap(({ disk }) =>
      disk.files().map(({ path }) => disk.contentOf(path)),
    );
    return secrets.filter((text) => files.some((bytes) => bytes.includes(text)));
  }

  get archivedSecrets(): string[] {
    const objects = [...this.cluster.objectStores.values()].flatMap(({ objects }) => [
      ...objects.values(),
    ]);
    return secrets.filter((text) => objects.some((bytes) => bytes.includes(text)));
  }

  /** Each secret shares its chunk with data that stays. `settle` runs before the secrets are dropped. */
  async dropSecrets(streams: Streams, settle: () => Promise<void>): Promise<void> {
    const [trimmed, tooLarge, tooOld, unshared, sharded] = secrets;
    await streams.shard('shard/', { logs: 1 });
    await streams.feed('plain/');
    await streams.create('plain/size', { maxBytes: 40, content: [tooLarge] });
    await streams.create('plain/age', { maxAgeSeconds: 60, content: [tooOld] });
    await streams.create('plain/source', { content: ['shared'] });
    await streams.fork('plain/source', 'plain/fork');
    const ends = [
      ['plain/source', await streams.append('plain/source', [unshared])],
      ['plain/trim', await streams.append('plain/trim', [trimmed], { expect: null })],
      ['shard/trim', await streams.append('shard/trim', [sharded], { expect: null })],
    ] as const;
    await this.cluster.sleep(45_000);
    for (const path of ['plain/size', 'plain/age', ...ends.map(([each]) => each)])
      await streams.append(path, ['kept']);
    await settle();
    await streams.append('plain/size', ['and some more text']);
    for (const [path, { nextOffset }] of ends) await streams.trim(path, nextOffset);
    await this.cluster.sleep(16_000);
  }
}

const kept = {
  'plain/size': ['kept', 'and some more text'],
  'plain/age': ['kept'],
  'plain/source': ['kept'],
  'plain/fork': ['shared'],
  'plain/trim': ['kept'],
  'shard/trim': ['kept'],
};

async function contentsOf(streams: Streams): Promise<Record<string, unknown[]>> {
  const contents: Record<string, unknown[]> = {};
  for (const path of Object.keys(kept)) {
    const found: unknown[] = (contents[path] = []);
    for await (const { messages } of streams.read(path)) found.push(...messages);
  }
  return contents;
}

t.test('what a trim or a limit has dropped is erased, and a fork is named', async (t) => {
  const site = await Site.start();
  const scenario = async (): Promise<void> => {
    const streams = await site.openStreams();
    await site.dropSecrets(streams, async () => undefined);
    t.same(site.secretsOnDisks, secrets);
    const { liveCopies } = await site.erase();
    t.same(site.secretsOnDisks, []);
    t.same(await contentsOf(streams), kept);
    t.equal(liveCopies.length, 1);
    t.match(
      liveCopies[0],
      'not erased: the fork plain/fork is a live stream, and still reads data that stream plain/source has dropped',
    );
  };
  await site.cluster.clock.run(scenario());
});

for (const isTiered of sized([true], [false, true])) {
  t.test(
    `an archive is trimmed only on order, ${isTiered ? 'with' : 'without'} tiering`,
    async (t) => {
      const site = await Site.start({ archive, archiveIntervalMs: 1000 });
      const scenario = async (): Promise<void> => {
        if (isTiered) await enableTiering(site.admin);
        const streams = await site.openStreams(1);
        await site.admin.append('an entry');
        await site.dropSecrets(streams, () => site.cluster.sleep(6000));
        await t.rejects(site.erase(), {
          code: 'CONDITION_FAILED',
          message:
            /log _machines .* from the archive after 24 hours.* run 'loglog reclaim --erase --trim-archive'$/,
        });
        t.same(site.secretsOnDisks, []);
        await site.cluster.sleep(70_000);
        t.same(site.archivedSecrets, secrets);
        await streams.append('plain/age', ['kept']);

        await site.erase({ trimArchive: true });
        t.same(await contentsOf(streams), kept);
        await site.cluster.sleep(130_000);
        t.same([site.secretsOnDisks, site.archivedSecrets], [[], []]);
        t.same(await contentsOf(streams), { ...kept, 'plain/age': [] });
        for await (const { data } of site.admin.read()) t.equal(String(data), 'an entry');
      };
      await site.cluster.clock.run(scenario());
    },
  );
}

t.test('a parked failure that quotes dropped data fails the erasure', async (t) => {
  const site = await Site.start();
  const scenario = async (): Promise<void> => {
    const streams = await site.openStreams();
    await streams.create('p/1', { content: [secrets[0]] });
    const options = { prefix: 'p/', attempts: 1, onError: () => undefined };
    const worker = await streams.consume('g', options, ({ messages }) => {
      throw new Error(`invalid ${String(messages[0])}`);
    });
    await site.cluster.sleep(2000);
    await worker.close();
    t.same((await site.erase()).liveCopies, [], 'the stream still has the data');
    await streams.trim('p/1', 'end');
    await t.rejects(site.erase(), {
      code: 'CONDITION_FAILED',
      message:
        /^deleted data remains: group g has a failure .* run 'loglog groups discard g p\/1'; then/,
    });
    await streams.groups.discard('g', { path: 'p/1' });
    t.same([(await site.erase()).liveCopies, site.secretsOnDisks], [[], []]);
  };
  await site.cluster.clock.run(scenario());
});

t.test('a dead letter with dropped data fails the erasure', async (t) => {
  const site = await Site.start();
  const scenario = async (): Promise<void> => {
    const streams = await site.openStreams();
    await streams.create('p/1', { content: [secrets[0]] });
    const options = { prefix: 'p/', attempts: 1, onFailure: 'skip', onError() {} } as const;
    const worker = await streams.consume('g', options, () => Promise.reject(new Error('invalid')));
    await site.cluster.sleep(2000);
    await worker.close();
    await streams.trim('p/1', 'end');
    await t.rejects(site.erase(), { message: /^deleted data remains: group g has dead letters/ });
    await streams.groups.discard('g', { path: 'p/1' });
    await site.erase();
    t.same(site.secretsOnDisks, []);
  };
  await site.cluster.clock.run(scenario());
});

t.test(
  'an erasure names the consumer of a feed that delays a trim, or quotes deleted data',
  async (t) => {
    const site = await Site.start();
    const scenario = async (): Promise<void> => {
      const streams = await site.openStreams();
      const feed = await streams.feed('p/');
      const run = (handler: (delivery: { data: Buffer }) => unknown) =>
        feed.consume('c', { follow: false, onError() {} }, handler);
      await run(() => {});
      await streams.create('p/1', { content: [secrets[0]] });
      await streams.trim('p/1', 'end');
      await t.rejects(site.erase(), { message: /cursor 'c' of feed 'p\/' has not passed a trim/ });
      await run(() => {});
      await streams.create('p/2', { content: [secrets[1]] });
      await t.rejects(run(({ data }) => Promise.reject(new Error(String(data)))));
      await streams.delete('p/2');
      await t.rejects(site.erase(), {
        message: /has stopped at a removed append; let its consumer run/,
      });
      await run(() => {});
      await site.erase();
      t.same(site.secretsOnDisks, []);
    };
    await site.cluster.clock.run(scenario());
  },
);

t.test("a client's last append leaves no trace of a deleted stream", async (t) => {
  const site = await Site.start();
  const scenario = async (): Promise<void> => {
    await site.openStreams();
    const remote = await Streams.open(site.cluster.client('remote'), {
      logger: quiet,
      replica: false,
    });
    await remote.create('gone', { content: [0] });
    await remote.append('gone', [1], { sequence: String(secrets[0]) });
    await (await Streams.open(site.cluster.client('other'), { logger: quiet })).delete('gone');
    await site.erase();
    t.same(site.secretsOnDisks, []);
  };
  await site.cluster.clock.run(scenario());
});
