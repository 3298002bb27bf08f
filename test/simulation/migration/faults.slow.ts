/** Power cuts, kills, partitions, full disks and lost nodes while the machines leave the default log. */
import t from 'tap';
import type { LogLogError } from '../../../proto/errors.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { seeds } from '../../support/seeds.js';
import { MigrationSite, patient } from './migration-site.js';
import type { MixedLog } from './mixed-log.js';

const machines = ['one', 'two'];
const archive = 's3://bucket/old';

async function fillAtRandom(log: MixedLog, below: (limit: number) => number): Promise<void> {
  const firstEntry = below(150);
  for (const machine of machines) log.command(machine, 'first');
  for (let step = 0; step < 120; step += 1) {
    const machine = machines[below(2)] ?? '';
    if (below(25) === 0) await log.snapshot(machine);
    else if (step >= firstEntry && below(3) === 0) log.entry(`entry ${step}`, below(4000));
    else log.command(machine, `command ${step}`, below(6000));
  }
  log.cursor('mailer', log.end);
}

/** Each fault lasts for a random time. They follow each other faster than a step of the migration takes. */
async function disturb(site: MigrationSite, below: (limit: number) => number): Promise<void> {
  const { cluster } = site;
  const { founders } = cluster;
  const ids = founders.map(({ id }) => id);
  const watch = async (durationMs: number): Promise<void> => {
    for (let passedMs = 0; passedMs < durationMs; passedMs += 20) {
      await site.pass(20);
      await site.checkServedByQuorum();
    }
  };
  const isBuilder = ({ disk }: SimulatedNode): boolean =>
    disk.files().some(({ path }) => path.includes('/logs/'));
  for (let waitedMs = 0; !founders.some(isBuilder) && below(400) > 0 && waitedMs < 20_000;)
    await watch(20).then(() => (waitedMs += 20));
  for (let round = 0; round < 6; round += 1) {
    await watch(below(600));
    const node = (round === 0 && founders.find(isBuilder)) || founders[below(founders.length)];
    if (node === undefined) return;
    const fault = below(5);
    if (fault === 0) for (const each of founders) each.crash(below(1000));
    else if (fault === 1) node.crash(below(1000));
    else if (fault === 2) node.kill();
    else if (fault === 3) cluster.peers.isolate(node.id, ids);
    else node.disk.roomBytes = node.disk.usedBytes + below(100_000);
    await watch(below(4) === 0 ? 18_000 : below(3000));
    cluster.peers.heal();
    node.disk.roomBytes = Infinity;
    site.start();
  }
}

for (const seed of seeds(24, 400)) {
  const size = [3, 3, 1, 5][seed % 4] ?? 3;
  t.test(`seed ${seed}: ${size} nodes keep every entry and state`, async (t) => {
    const random = seededRandom(seed);
    const below = (limit: number): number => Math.floor(random.fraction() * limit);
    const node = seed % 3 === 0 ? { archive } : {};
    const options = { seed, size, node, diskDelayMs: () => below(8) };
    const site = await MigrationSite.ofLastRelease(options, (log) => fillAtRandom(log, below));
    const { admin, old } = site;
    t.teardown(() => site.cluster.close());
    site.start();

    const acknowledged: string[] = [];
    const appended: string[] = [];
    let isOver = false;
    const submit = async (): Promise<void> => {
      const machine = await site.open('one').catch(() => undefined);
      while (machine !== undefined && !isOver) {
        const text = `new ${acknowledged.length}`;
        await machine.submit(text, patient).then(
          () => acknowledged.push(text),
          ({ code, outcome }: LogLogError) =>
            t.same([code, outcome], ['RESOURCE_EXHAUSTED', 'none']),
        );
        await site.cluster.sleep(200);
      }
      await (machine?.close() ?? (isOver ? undefined : submit()));
    };
    const append = async (): Promise<void> => {
      for (await site.cluster.sleep(below(8000)); !isOver; await site.cluster.sleep(700)) {
        const text = `later ${appended.length}`;
        appended.push(`${(await admin.append(text, patient)).offset} ${text}`);
      }
    };
    const load = Promise.all([submit(), append()]);
    await disturb(site, below);
    await site.pass(40_000);
    isOver = true;
    await site.run(load);

    t.same(await site.run(site.entries()), [...old.entries, ...appended]);
    t.same(await site.run(site.linesOf('two')), old.lines.get('two'));
    const lines = (await site.run(site.linesOf('one'))) as string[];
    const before = old.lines.get('one') ?? [];
    t.same(lines.slice(0, before.length), before);
    t.same(
      lines.slice(before.length).map((line) => line.split(' at ')[0]),
      acknowledged,
    );
    t.ok(acknowledged.length > 0);
    const reserved = admin.log('_machines');
    t.same(await site.run(site.cursorNames()), ['mailer']);
    t.same(await site.run(site.cursorNames(reserved)), ['machine/one', 'machine/two']);
    await site.run(site.checkOneKind(admin, 'entries'));
    await site.run(site.checkOneKind(reserved, 'records'));
    for (const { id, disk, failure } of site.cluster.founders) {
      const labels = disk.files().filter(({ path }) => path.endsWith('/label'));
      t.same([failure, labels.length], [null, 1], `${id} runs, and has no abandoned copy`);
    }
  });
}
