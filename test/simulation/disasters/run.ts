/**
 * One disaster under load, and its recovery procedure. Afterwards, every acknowledged command that the procedure
 * promises to keep is in every replica, or the replica refuses to open and leaves its store as it is.
 */
import assert from 'node:assert/strict';
import { allLogs } from '../../../proto/logs.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import type { LogName } from './facts.js';
import { Facts } from './facts.js';
import { nodeOf } from './operator.js';
import type { Moment, Procedure } from './procedures.js';
import { procedures } from './procedures.js';
import type { App, MachineName } from './site.js';
import { Site } from './site.js';

/** A procedure may give up most of the facts. The workload then continues until there are so many to check. */
const factsMin = 20;

export const procedureNames = Object.keys(procedures);

export function procedureOf(seed: number): string {
  return procedureNames[seed % procedureNames.length] as string;
}

/** Throws for a violation. Returns how many facts were checked, and what the run has met. */
export async function runDisaster(seed: number): Promise<{ facts: number; met: Set<string> }> {
  const procedure = procedures[procedureOf(seed)] as Procedure;
  const site = await Site.start(seed, { size: 3, hasNamedLog: false, node: {}, ...procedure });
  const run = new Run(site, procedure);
  try {
    await run.all();
    return { facts: run.facts.promised.length, met: run.met };
  } catch (error) {
    throw Object.assign(error as Error, { logged: site.logged.slice(-30) });
  } finally {
    for (const app of site.everyApp) app.end();
  }
}

class Run {
  readonly facts: Facts;
  readonly met = new Set<string>();
  readonly #site: Site;
  readonly #procedure: Procedure;
  /** Earlier states of stores, which an operator may put back. */
  readonly #copies: { app: App; name: MachineName; disk: MemoryStateDisk }[] = [];

  constructor(site: Site, procedure: Procedure) {
    this.#site = site;
    this.#procedure = procedure;
    this.facts = new Facts(site);
  }

  async all(): Promise<void> {
    const { facts } = this;
    const site = this.#site;
    facts.start();
    await site.pass(1500);
    await this.#procedure.run({ site, facts, untilDisaster: (log) => this.#untilDisaster(log) });
    await site.cluster.leader();
    await this.#reopen();
    await this.#check();
    facts.start();
    if (this.#procedure.size !== 1 || site.options.archive) await facts.churn('_machines');
    if (site.hasNamedLog) await facts.churn('orders');
    await site.cluster.until('enough facts', () => facts.promised.length >= factsMin);
    const app = site.dice.pick(site.apps);
    await this.#restart(app, () => app.disks.clear());
    await this.#check();
    assert.deepEqual(
      site.logged.filter((line) => line.includes('diverged')),
      [],
    );
    assert.deepEqual(
      site.cluster.nodes.flatMap(({ failure }) => failure ?? []),
      [],
    );
  }

  async #untilDisaster(log: LogName = '_machines'): Promise<Moment> {
    const site = this.#site;
    const { dice } = site;
    const held = new Map<App, number>();
    const note = async (app: App): Promise<void> => {
      const list = await site.run(site.admin.logs.list({ linearizable: false }));
      const clusterId = allLogs(list).find(({ name }) => name === log)?.id;
      // The replica of a named log that found the disk full at its start is opened again later.
      await site.cluster.until(`the replica on ${app.name}`, async () => {
        const status = await nodeOf(app)
          .service.status({ ...(clusterId && { clusterId }) }, new AbortController().signal)
          .catch(() => undefined);
        if (status) held.set(app, Math.min(status.commitOffset, status.durableOffset));
        return status !== undefined;
      });
    };
    // After an earlier disaster, a node may still be waiting for disk space to start.
    await site.cluster.until('the nodes to start', () =>
      site.apps.every((app) => nodeOf(app).reachable !== undefined),
    );
    await site.untilOpen();
    await site.pass(dice.below(500));
    this.#copyStores();
    if (dice.below(2) === 0) this.#failWrites(dice.pick(site.apps));
    const kind = dice.pick(['any', 'snapshot', 'catching up', 'catching up']);
    const lagging =
      kind === 'catching up' && site.apps.length > 1 ? dice.pick(site.apps) : undefined;
    if (lagging !== undefined) await note(lagging);
    lagging?.end();
    if (lagging !== undefined || dice.below(2) === 0) await this.facts.churn(log);
    if (lagging !== undefined) await this.#whileCatchingUp(lagging, log);
    else if (kind === 'snapshot') await this.#whileSnapshotting(log);
    for (const app of site.apps) if (app !== lagging) await note(app);
    return { lagging, held };
  }

  async #whileCatchingUp(app: App, log: LogName): Promise<void> {
    const site = this.#site;
    const { dice } = site;
    const list = await site.run(site.admin.logs.list({ linearizable: false }));
    const root = `/data/logs/${allLogs(list).find(({ name }) => name === log)?.key}/`;
    const exists = (name: string) =>
      nodeOf(app)
        .disk.files()
        .some(({ path }) => new RegExp(root + name).test(path));
    await site.pass(100);
    void app.start().then(() => app.open());
    for (let ms = 0; ms < 3000 && !exists('base-install'); ms += 2) await site.pass(2);
    if (exists('base-install')) this.met.add('catching up');
    const waitsForInstall = dice.below(3) > 0;
    for (let ms = 0; waitsForInstall && ms < 3000 && exists('base-install'); ms += 2)
      await site.pass(2);
    await site.pass(dice.below(dice.pick([20, 40, 200])));
    if (dice.below(4) > 0) return;
    // The node is interrupted, and overtaken again.
    app.end();
    await this.facts.churn(log);
    await this.#whileCatchingUp(app, log);
  }

  async #whileSnapshotting(log: LogName): Promise<void> {
    const site = this.#site;
    const names = log === '_machines' ? (['streams', 'jobs', 'ledger'] as const) : [log];
    for (const name of names) {
      const replicas = site.replicasOf(name);
      if (replicas.length > 0)
        site.dice
          .pick(replicas)
          .machine()
          .then((machine) => machine.snapshot())
          .catch(() => undefined);
    }
    this.met.add('snapshot');
    await site.pass(site.dice.below(25));
  }

  /** Some kinds of write fail once with ENOSPC. Each costs the node a second, so one run does not fail them all. */
  #failWrites(app: App): void {
    const { dice } = this.#site;
    const operation = dice.pick([
      'create',
      'extend',
      'overwrite',
      'truncate|rename',
      'remove|makeDirectory',
    ]);
    const pattern = new RegExp(`^(${operation}) `);
    for (const { spaceFaults } of [nodeOf(app).disk, ...app.disks.values()])
      spaceFaults.failOnce(pattern, dice.below(2));
  }

  #copyStores(): void {
    const { apps, cluster } = this.#site;
    for (const app of apps) {
      for (const [name, disk] of app.disks)
        this.#copies.push({ app, name, disk: new MemoryStateDisk(cluster.clock, disk) });
    }
  }

  /** Some stores are reverted, and some are opened only when the log has passed their offset. */
  async #reopen(): Promise<void> {
    const site = this.#site;
    const { dice } = site;
    const isSalvaged = site.apps.every(({ disks }) => disks.size === 0);
    for (const { app, name, disk } of this.#copies)
      if (!isSalvaged && !app.replicas.has(name) && dice.below(6) === 0) app.disks.set(name, disk);
    const { end } = await site.run(site.admin.log('_machines').end());
    const ahead = site.apps.flatMap((app) =>
      [...app.disks]
        .filter(([, { applied }]) => applied > end)
        .map(([name, disk]) => ({ app, name, disk })),
    );
    const early = ahead.filter(
      ({ disk }) =>
        this.#procedure.keepsLineage && disk.applied > end + 4000 && dice.below(3) === 0,
    );
    this.facts.stop();
    for (const { app, name } of early) app.open([name]);
    await site.cluster.until('stores that are ahead', () =>
      early.every(({ app, name }) => app.refusals.has(name) || app.replicas.has(name)),
    );
    for (const { app, name } of early)
      assert.ok(app.refusals.has(name), `${name} on ${app.name} is ahead, and is kept`);
    if (ahead.length > 0) await this.#overtake(Math.max(...ahead.map(({ disk }) => disk.applied)));
    this.facts.start();
    for (const app of site.everyApp) app.open();
    await site.untilOpen();
    await site.pass(500);
  }

  /** Writes through a new replica until the log has passed the offset, unless that is far. */
  async #overtake(offset: number): Promise<void> {
    const site = this.#site;
    const { end } = await site.run(site.admin.log('_machines').end());
    if (offset - end > 200_000) return;
    if (site.dice.below(2) === 0 || !site.remote.replicas.has('ledger'))
      await this.#restart(site.remote);
    this.facts.start();
    await site.pass(500);
    await site.run(
      site.remote.replicas
        .get('ledger')
        ?.write(' '.repeat(Math.max(0, offset - end)))
        .catch(() => undefined) ?? Promise.resolve(),
    );
    this.facts.stop();
    this.met.add('overtaken');
  }

  /** A store that is ahead of its log is unchanged, and the remedy is to move it aside. */
  async #check(): Promise<void> {
    const site = this.#site;
    this.facts.stop();
    for (const app of site.apps) {
      for (const { spaceFaults } of [nodeOf(app).disk, ...app.disks.values()]) {
        for (const kind of spaceFaults.failed) this.met.add(kind);
        spaceFaults.clear();
      }
    }
    await site.pass(2500);
    await site.untilOpen();
    for (const app of site.everyApp.filter(({ refusals }) => refusals.size > 0)) {
      const names = [...app.refusals].map(([name, error]) => {
        if (!this.#procedure.keepsLineage || !/last copy/.test(error.message)) throw error;
        assert.notEqual(app.disks.get(name)?.applied, 0, 'the store is kept');
        this.met.add('refusal');
        return name;
      });
      await this.#restart(app, () => names.forEach((name) => app.disks.delete(name)));
    }
    await site.untilOpen();
    assert.deepEqual(
      site.everyApp.flatMap(({ refusals }) => [...refusals]),
      [],
    );
    await this.facts.check();
  }

  async #restart(app: App, meanwhile = (): void => {}): Promise<void> {
    const site = this.#site;
    app.end();
    meanwhile();
    await site.run(app.start());
    app.open();
    await site.cluster.until(
      `${app.name} to open`,
      () => app.replicas.size + app.refusals.size >= site.machinesOf(app).length,
    );
  }
}
