/**
 * Named logs are created, moved and deleted under writes, and a fault strikes at a random step of each change. Every
 * acknowledged entry must stay at its offset, and the replicas must end up exactly where the catalogue says.
 */
import assert from 'node:assert/strict';
import t from 'tap';
import type { Client } from '../../../client/client.js';
import type { LogInfo } from '../../../proto/logs.js';
import type { DiskSnapshot } from '../../../testing/memory-disk.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { seeds } from '../../support/seeds.js';
import { LogsCluster, signal } from '../../server/logs/logs-cluster.js';

/** A replica that was moved away and back finds its disk full when it rejoins. */
const fullDiskSeed = 174;

const rounds = 12;
const patient = { timeoutMs: 120_000 };

/** A writer and a live reader of one log. */
class Workload {
  readonly acknowledged: string[] = [];
  readonly #followed: string[] = [];
  readonly #site;
  readonly #name;
  readonly #reader: Client;
  readonly #writing;
  #isStopping = false;
  #failure: unknown;

  constructor(site: LogsCluster, name: string, below: (limit: number) => number) {
    this.#site = site;
    this.#name = name;
    this.#reader = site.cluster.client(`reader of ${name}`).log(name);
    const onFailure = (error: unknown) => (this.#failure ??= error);
    this.#follow().catch(onFailure);
    this.#writing = this.#write(site.cluster.client(`writer of ${name}`).log(name), below).catch(
      onFailure,
    );
  }

  async #write(log: Client, below: (limit: number) => number) {
    while (!this.#isStopping) {
      const text = `${this.#name}-${this.acknowledged.length}`;
      const { offsets, end } = await log.append(text.padEnd(below(3000)), patient);
      this.acknowledged.push(`${text}@${offsets[0]}`);
      if (below(4) === 0) assert.ok((await this.#reader.end(patient)).end >= end, 'a stale read');
      await this.#site.cluster.sleep(below(below(4) === 0 ? 1500 : 50));
    }
    await log.close();
  }

  async #follow() {
    for await (const { data, offset } of this.#reader.read({ follow: true, verify: true })) {
      this.#followed.push(`${data.toString().trim()}@${offset}`);
    }
  }

  async finish() {
    const site = this.#site;
    this.#isStopping = true;
    await site.run(this.#writing);
    await site.cluster.until('the reader', () => {
      assert.ifError(this.#failure);
      return this.#followed.length >= this.acknowledged.length;
    });
    assert.deepEqual(this.#followed, this.acknowledged);
    assert.deepEqual(
      (await site.read(this.#name)).map((text) => text.trim()),
      this.acknowledged.map((text) => text.split('@')[0]),
    );
    await site.run(this.#reader.close());
  }
}

class Run {
  readonly #site;
  readonly #dice;
  readonly #workloads = new Map<string, Workload>();
  readonly #oldDisks = new Map<string, DiskSnapshot>();

  constructor(site: LogsCluster, seed: number) {
    this.#site = site;
    this.#dice = diceOf(seededRandom(seed));
  }

  async all() {
    const site = this.#site;
    const { below, pick } = this.#dice;
    await site.run(site.admin.changeMembers({ type: 'finalize' }));
    for (const node of site.cluster.nodes) node.diskDelayMs = () => below(4);
    for (let round = 0; round < rounds; round += 1) {
      const name = pick(['a', 'b', 'c']);
      const deletes = this.#workloads.has(name) && below(6) === 0;
      if (deletes) await this.#workloads.get(name)?.finish();
      const changing = deletes ? this.#delete(name) : this.#createOrMove(name);
      await site.run(Promise.all([changing, this.#fault(pick(site.cluster.nodes))]));
      // Retention trims the default log, so a new disk receives the catalogue in a base.
      await site.run(site.admin.append(Buffer.alloc(40_000), patient));
      await this.#settle();
      const { id, disk } = pick(site.cluster.nodes);
      this.#oldDisks.set(id, disk.snapshot());
    }
    for (const workload of this.#workloads.values()) await workload.finish();
    await site.cluster.close();
  }

  async #delete(name: string) {
    this.#workloads.delete(name);
    await this.#site.admin.logs.delete(name, patient);
  }

  async #createOrMove(name: string) {
    const site = this.#site;
    const { below, pick } = this.#dice;
    if (!this.#workloads.has(name)) {
      await site.admin.logs.create(name, patient);
      this.#workloads.set(name, new Workload(site, name, below));
      return;
    }
    const move = () => {
      const nodes = site.cluster.nodes.map(({ id }) => id);
      const count = pick([3, 3, 3, 5]);
      while (nodes.length > count) nodes.splice(below(nodes.length), 1);
      return site.admin.logs.move(name, nodes, patient).catch((error: Error) => {
        assert.match(error.message, /superseded/);
      });
    };
    // Of two concurrent moves, either one may supersede the other.
    const moves = [move(), ...(below(3) === 0 ? [site.cluster.sleep(below(400)).then(move)] : [])];
    await Promise.all(moves);
  }

  async #fault(node: SimulatedNode) {
    const { cluster } = this.#site;
    const { below, pick } = this.#dice;
    const ids = cluster.nodes.map(({ id }) => id);
    const crash = (...nodes: SimulatedNode[]) =>
      nodes.forEach((each) => each.crash(below(2 ** 30)));
    const faults: (() => unknown)[] = [
      () => crash(node),
      () => crash(...cluster.nodes),
      () => crash(...cluster.founders),
      () => node.kill(),
      () => node.stop(),
      () => node.pause(below(4000)),
      () => cluster.peers.isolate(node.id, ids),
      () => cluster.peers.partition(ids, () => below(4) > 0),
      () => Object.assign(cluster.peers, { lossRate: 0.2, repeatRate: 0.1 }),
      () => (node.disk.full = true),
      () => {
        crash(node);
        node.disk.wipe();
      },
      async () => {
        crash(node);
        // An outdated disk is safe only once the others have elected leaders without it.
        await cluster.sleep(8000);
        const old = this.#oldDisks.get(node.id);
        if (old !== undefined) node.disk.restore(old);
      },
    ];
    await cluster.sleep(below(pick([30, 400, 800])));
    await pick(faults)();
    await cluster.sleep(below(4000));
    cluster.peers.heal();
    node.disk.full = false;
    await Promise.all(cluster.nodes.filter((each) => !each.isRunning).map((each) => each.start()));
  }

  /** Waits until every log has its full redundancy again. */
  async #settle() {
    const site = this.#site;
    for (let attempt = 0; ; attempt += 1) {
      await site.pass(1000);
      assert.deepEqual(
        site.cluster.nodes.flatMap(({ failure }) => failure ?? []),
        [],
      );
      try {
        const { logs, unregistered } = await site.list();
        assert.deepEqual(
          logs.map(({ name }) => name),
          [...this.#workloads.keys()].toSorted(),
        );
        assert.deepEqual(unregistered, []);
        for (const log of logs) await this.#checkReplicas(log);
        for (const node of site.cluster.nodes) assert.ok((await node.status()).admitted);
        return;
      } catch (error) {
        if (attempt === 60) throw error;
      }
    }
  }

  async #checkReplicas({ key, id: clusterId = '', state, nodes, replicas }: LogInfo) {
    assert.equal(state, 'ready', JSON.stringify(replicas));
    assert.deepEqual(this.#site.storedOn(key), nodes);
    for (const id of nodes) {
      const status = await this.#site.cluster.node(id).service.status({ clusterId }, signal);
      assert.ok(status.admitted && status.leader.leader !== undefined, `${id} has no leader`);
      assert.deepEqual(
        status.nodes.map((node) => node.votes && node.id),
        nodes,
      );
    }
  }
}

t.test('logs keep their entries while they are created, moved and deleted', async (t) => {
  for (const seed of [fullDiskSeed, ...seeds(1, 8)]) {
    const site = await LogsCluster.start(6, { seed, node: { retainBytes: 65_536 } });
    await t.resolves(new Run(site, seed).all(), `seed ${seed}`);
  }
});
