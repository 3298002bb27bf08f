/** The warning about held disk space suggests removing a cursor, so it must not name a machine that is working. */
import t from 'tap';
import { seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { Application } from './application.js';
import { KiB, MiB, put } from './small-cluster.js';
import { machineLog } from '../../support/machine-log.js';

const node = { segmentBytesMax: 256 * KiB };

async function openAll(app: Application): Promise<void> {
  await app.open();
  await app.jobs.add({});
  await (await app.openMachine('own')).submit('key=value');
}

/** Writes and deletes 512 KiB in each step. */
async function churn(app: Application, steps: number, pauseMs = 0): Promise<void> {
  for (let step = 0; step < steps; step += 1) {
    await put(app.streams, 'scratch', 512 * KiB);
    await app.streams.delete('scratch');
    await app.cluster.sleep(pauseMs);
  }
}

/** Leaves 12 MiB of garbage that only the cursor `reader` holds. The machine `own` has the oldest snapshot. */
async function withBacklog(): Promise<Application> {
  const app = new Application({ node, diskDelayMs: () => 1 });
  await app.run(app.open());
  const machine = await app.run(app.openMachine('own'));
  await app.run(machineLog(app.client).cursor('reader').save(0));
  await app.run(churn(app, 24));
  await app.run(machine.snapshot());
  return app;
}

t.test('garbage that waits for a trim at a start is not attributed to a machine', async (t) => {
  const app = await withBacklog();
  const { client, cluster } = app;
  const { end } = await app.run(machineLog(client).end());
  await app.run(machineLog(client).cursor('reader').remove());
  while (((await app.run(client.cursor('machine/streams').position())) ?? 0) < end)
    await cluster.clock.pass(1);
  app.kill();
  t.ok(app.logBytes > 10 * MiB, 'the trim was interrupted');
  await app.run(app.open());
  await cluster.clock.pass(5000);
  t.ok(app.logBytes < MiB);
  t.same(app.logged, []);
});

t.test('garbage that a slow reader delays is not attributed to a machine', async (t) => {
  const app = await withBacklog();
  await app.run(machineLog(app.client).cursor('reader').remove());
  for (let second = 0; second < 60; second += 1) {
    await app.run(machineLog(app.client).readPage({ offset: 0, limit: 1 }));
    await app.cluster.clock.pass(1000);
  }
  t.ok(app.logBytes > 10 * MiB, 'the trim is waiting');
  t.same(app.logged, []);
});

t.test('closing completes several trims, including the deletion of their files', async (t) => {
  const app = await withBacklog();
  await app.run(machineLog(app.client).cursor('reader').remove());
  await app.run(app.close());
  t.ok(app.logBytes < MiB, `the log has ${app.logBytes} bytes`);
  t.same(app.logged, []);
});

for (const seed of seeds(3, 20)) {
  t.test(`runs that open and close every machine cause no warning, seed ${seed}`, async (t) => {
    const random = seededRandom(seed);
    const upTo = (max: number) => Math.ceil(random.fraction() * max);
    const app = new Application({ seed, node, diskDelayMs: () => upTo(2) });
    for (let run = 0; run < 6; run += 1) {
      await app.run(openAll(app));
      await app.run(churn(app, upTo(24), upTo(600)));
      await app.run(app.close());
    }
    t.same(app.logged, []);
  });
}

t.test('a large machine that is closed before its turn causes no warning', async (t) => {
  const app = new Application({ node });
  await app.run(app.open());
  const [first, large] = await app.run(
    Promise.all([app.openMachine('first'), app.openMachine('large')]),
  );
  for (let i = 0; i < 4; i += 1) await app.run(large.submit(`${i}=${'x'.repeat(MiB)}`));
  await app.run(first.close());
  await app.run(large.snapshot());
  await app.run(churn(app, 26));
  await app.run(large.close());
  await app.run(app.client.cursor('machine/first').remove());
  await app.run(app.close());
  t.ok(app.logBytes > 16 * MiB, 'it holds the log');
  t.same(app.logged, []);

  await app.run(app.open());
  await app.run(app.close());
  t.match(app.logged, [/not being reclaimed.*machine\/large/], 'a run without it names it');
});

t.test('machines that take turns at holding a busy log cause no warning', async (t) => {
  const app = new Application({ node, diskDelayMs: () => 1 });
  await app.run(openAll(app));
  await app.run(churn(app, 200, 300));
  t.same(app.logged, []);
});
