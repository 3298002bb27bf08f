/** With `archiveRetainAgeMs`, every point within the age can be restored, and deleted data still leaves the archive. */
import t from 'tap';
import { Streams } from '../../../index.js';
import type { Machine } from '../../../index.js';
import { restoreAll } from '../../../server/offline/restore-logs.js';
import { offlineEnvironment } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { queue } from '../../records/job-cluster.js';
import { Application } from '../space/application.js';
import { bytesOf } from '../space/small-cluster.js';
import { all } from '../../streams/simulated-streams.js';

const archive = 's3://bucket/shop';

/** A step of the simulation. The process is restarted for each, as a new leader knows nothing of earlier ones. */
const stepMs = 10 * 86_400_000;
const ageSteps = 3;
const archiveRetainAgeMs = ageSteps * stepMs + 3_600_000;

/** The steps at which jobs and a machine are first used, at which one is given up, and after which the logs are idle. */
const plan = { jobs: 4, late: 5, retired: 6, lastWrite: 9 };

interface Point {
  readonly timeMs: number;
  /** By log and name. */
  readonly machines: readonly (readonly [name: string, log?: string])[];
  readonly jobIds: readonly string[];
  readonly contents: unknown;
}

async function contentsOf(
  app: Application,
  { machines, jobIds }: Omit<Point, 'contents'>,
): Promise<unknown> {
  const contents: Record<string, unknown> = {};
  for (const { path } of await all(app.streams.list()))
    contents[path] = (await bytesOf(app.streams, path)).toString();
  for (const [name, log] of machines)
    contents[`${log}/${name}`] = [...(await app.openMachine(name, log)).store.entries({})];
  for (const id of jobIds) contents[id] = (await app.jobs.read('job', { queue, id }))?.data;
  return contents;
}

/** The contents of a new cluster without stores, which is restored to the point. */
async function restoredAt(original: Application, point: Point): Promise<unknown> {
  const app = new Application({ seed: 2 });
  const { cluster } = app;
  for (const [url, { objects }] of original.cluster.objectStores)
    for (const [name, bytes] of objects) cluster.objectStore(url).objects.set(name, bytes);
  const disk = (cluster.node('n1').disk = new MemoryDisk());
  const request = { source: archive, data: directory, id: 'n1', clusterName };
  const until = { timeMs: point.timeMs };
  const failures: unknown[] = [];
  const observer = { onFailure: (failure: unknown) => failures.push(failure) };
  await app.run(restoreAll(offlineEnvironment(cluster, disk), { ...request, until }, observer));
  if (failures.length > 0) return failures;
  app.jump(point.timeMs - cluster.clock.wallMs());
  await app.run(app.open());
  await cluster.clock.pass(1500);
  for (const { key } of (await app.run(app.client.logs.list())).unregistered)
    await app.run(app.client.logs.adopt(key, { replace: true }));
  return app.run(contentsOf(app, point));
}

class Shop {
  readonly app = new Application({
    node: { archive, archiveIntervalMs: 1000, archiveRetainAgeMs },
    archiveDeleteDelayMs: 1000,
  });
  readonly points: Point[] = [];
  readonly #jobIds: string[] = [];

  async begin(isTiered: boolean): Promise<void> {
    const { app } = this;
    app.hotBytes = 1;
    await app.open();
    await app.client.logs.create('orders', { retention: { archiveRetainAgeMs } });
    await app.streams.shard('chats/', { logs: 1 });
    if (isTiered) await Streams.enableTiering(app.client);
    await app.close();
  }

  async step(step: number): Promise<void> {
    const { app } = this;
    app.jump(stepMs);
    await app.open();
    const names: Point['machines'] = [
      ['own'],
      ['own', 'orders'],
      ...(step >= plan.late ? [['late'] as const] : []),
      ...(step < plan.retired ? [['retired'] as const] : []),
    ];
    if (step === plan.retired) await app.client.cursor('machine/retired').remove();
    const machines = await Promise.all(names.map(([name, log]) => app.openMachine(name, log)));
    if (step <= plan.lastWrite) await this.#write(step, machines);
    const point = { timeMs: app.nowMs, machines: names, jobIds: [...this.#jobIds] };
    if (step <= plan.lastWrite)
      this.points.push({ ...point, contents: await contentsOf(app, point) });
    await app.cluster.sleep(12_000);
    await app.close();
  }

  /** The names of the archives that contain the text. */
  archivesWith(text: string): string[] {
    const stores = [...this.app.cluster.objectStores.values()];
    return stores
      .filter(({ objects }) => [...objects.values()].some((bytes) => bytes.includes(text)))
      .map(({ url }) => url);
  }

  /** Each step replaces the secret of the one before. The first also writes data that stays. */
  async #write(step: number, machines: readonly Machine[]): Promise<void> {
    const { streams, jobs } = this.app;
    const secret = `secret of step ${step};`;
    for (const prefix of ['files/', 'chats/']) {
      for (const [path, text] of step === 0
        ? ([
            ['kept', 'kept;'],
            [0, secret],
          ] as const)
        : ([[step, secret]] as const)) {
        await streams.create(`${prefix}${path}`);
        await streams.append(`${prefix}${path}`, Buffer.from(text.repeat(2000)));
      }
      if (step > 0) await streams.delete(`${prefix}${step - 1}`);
    }
    for (const machine of machines) {
      await machine.submit(`${step}=${step}`);
      await machine.submit(`secret=${secret}`);
    }
    if (step >= plan.jobs) this.#jobIds.push(String(await jobs.add({ data: `{"n":${step}}` })));
  }
}

for (const isTiered of [false, true]) {
  t.test(`five months ${isTiered ? 'with' : 'without'} tiering`, async (t) => {
    const shop = new Shop();
    const { app } = shop;
    await app.run(shop.begin(isTiered));
    // Each wait for a snapshot, repack or trim ends at a step, and the objects are deleted at the next.
    const erasureSteps = (isTiered ? 3 : 2) * (ageSteps + 1) + 1;
    for (let step = 0; step <= plan.lastWrite + erasureSteps; step += 1) {
      await app.run(shop.step(step));
      const point = shop.points[step - ageSteps];
      if (point !== undefined)
        t.same(await restoredAt(app, point), point.contents, `step ${step - ageSteps} is restored`);
      const deleted = step - erasureSteps - 1;
      if (deleted < 0) continue;
      t.same(shop.archivesWith(`secret of step ${deleted};`), [], `secret ${deleted} is gone`);
    }
    t.equal(shop.archivesWith(`secret of step ${plan.lastWrite};`).length, 3, 'live data stays');
    t.same(app.logged, []);
  });
}
