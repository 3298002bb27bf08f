/** The archive retention age of sharded streams. */
import t from 'tap';
import { Streams } from '../../../index.js';
import { Application } from '../space/application.js';

const archive = 's3://bucket/shop';
const hourMs = 3_600_000;
const aged = { archiveRetainAgeMs: hourMs };

/** A deleted stream below a prefix that was sharded with these options. */
async function start(options: object) {
  const node = { archive, archiveIntervalMs: 1000 };
  const app = new Application({ node, archiveDeleteDelayMs: 1000 });
  app.hotBytes = 1;
  await app.run(app.open(options));
  await app.run(Streams.enableTiering(app.client));
  const [shard = ''] = await app.run(app.streams.shard('chats/', { logs: 1 }));
  await app.run(app.streams.create('chats/1'));
  await app.run(app.streams.append('chats/1', Buffer.from('secret')));
  await app.cluster.clock.pass(3000);
  await app.run(app.streams.delete('chats/1'));
  await app.run(app.close());
  const { objects } = app.cluster.objectStore(`${archive}/logs/${shard}`);
  return {
    app,
    shard,
    problem: async () => (await (await app.cluster.leader()).status()).retentionProblem,
    /** Whether the archive has the data after five hours with the age. */
    keepsSecret: async (): Promise<boolean> => {
      for (let hour = 0; hour < 5; hour += 1) {
        app.jump(hourMs);
        await app.run(app.open(aged));
        await app.cluster.clock.pass(12_000);
        await app.run(app.close());
      }
      return [...objects.values()].some((bytes) => bytes.includes('secret'));
    },
  };
}

t.test('a new shard has the age of the default log', async (t) => {
  const { app, keepsSecret } = await start(aged);
  t.equal(await keepsSecret(), false);
  t.same(app.logged, []);
});

t.test('an existing shard keeps its archive until the reported remedy is applied', async (t) => {
  const { app, shard, problem, keepsSecret } = await start({});
  t.equal(await keepsSecret(), true);
  const remedy = `run 'loglog logs retain ${shard} --archive-retain-age 1h'`;
  t.match(app.logged[0], remedy);
  await app.run(app.open(aged));
  t.match(await problem(), remedy);
  await app.run(app.client.logs.retain(shard, aged));
  t.equal(await problem(), undefined);
  await app.run(app.close());
  t.equal(await keepsSecret(), false);

  await app.run(app.open({ archiveRetainAgeMs: 48 * hourMs }));
  t.match(await problem(), '--archive-retain-age 2d', 'a shard also lacks a longer age');
});
