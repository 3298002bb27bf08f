/**
 * Random commands on three tiered gateways while nodes, gateways and the bucket fail and retention trims the log. The
 * streams must equal those of an untiered model, also after a restore from the bucket alone.
 */
import assert from 'node:assert/strict';
import t from 'tap';
import { storedIdOf } from '../../../proto/machine-log.js';
import { internal } from '../../../client/internal.js';
import type { Entry } from '../../../proto/entries.js';
import { LogLogError } from '../../../proto/errors.js';
import { machineLogName } from '../../../proto/machine-log.js';
import { chooseCut, restoreAll } from '../../../server/offline/restore-logs.js';
import type { Gateway } from '../../../streams/service/gateway.js';
import { Rejected } from '../../../streams/state/rejected.js';
import { enableTiering } from '../../../streams/tiering/enable.js';
import { offlineEnvironment, startAlone } from '../../../testing/disaster-recovery.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { clusterName, directory } from '../../../testing/simulated-cluster.js';
import { seeds } from '../../support/seeds.js';
import { randomCommands } from '../../streams/random-commands.js';
import {
  archive,
  contentOf,
  extentsIn,
  replay,
  tieredCluster,
} from '../../streams/tiered-cluster.js';

const rounds = 20;
const commandsPerRound = 25;

class Run {
  extents = 0;
  readonly #parts;
  readonly #dice;
  readonly #next;
  readonly #gateways: Gateway[] = [];
  #entries: Entry[] = [];

  constructor(seed: number, parts: Awaited<ReturnType<typeof tieredCluster>>) {
    this.#parts = parts;
    this.#dice = diceOf(seededRandom(seed));
    this.#next = randomCommands(this.#dice);
  }

  async all() {
    const { run, admin, cluster, failures } = this.#parts;
    await this.#record();
    for (const replica of [0, 1, 2]) await this.#open(replica);
    for (let round = 0; round < rounds; round += 1) {
      if (round === 2) await run(enableTiering(admin));
      await this.#round();
      if (round % 5 === 4) await this.#compare(this.#dice.pick(this.#gateways));
    }
    await this.#restore();
    await this.#open(3);
    for (const gateway of this.#gateways) await this.#compare(gateway);
    assert.deepEqual(failures, []);
    await cluster.close();
  }

  async #open(replica: number) {
    this.#gateways[replica] = await this.#parts.open(
      `g${replica}`,
      this.#dice.pick([1, 1, 20_000]),
    );
  }

  async #round() {
    const { cluster, bucket, run, failures } = this.#parts;
    const { below, pick } = this.#dice;
    const node = pick(cluster.nodes);
    const faults: (() => unknown)[] = [
      () => node.crash(below(2 ** 30)),
      () =>
        cluster.peers.isolate(
          node.id,
          cluster.nodes.map(({ id }) => id),
        ),
      () => (bucket.faults = pick([{ outage: 1 }, { lostReply: 0.3 }, { corruptBody: 0.3 }])),
      () => this.#open(below(3)),
    ];
    const faultAt = below(commandsPerRound);
    for (let step = 0; step < commandsPerRound; step += 1) {
      if (step === faultAt) await pick(faults)();
      const gateway = pick(this.#gateways);
      gateway.submit(...this.#next(gateway.store)).catch((error: unknown) => {
        if (!(error instanceof LogLogError || error instanceof Rejected)) failures.push(error);
      });
      await cluster.clock.pass(below(pick([5, 600])));
    }
    bucket.faults = {};
    cluster.peers.heal();
    if (!node.isRunning) await run(node.start());
    await this.#record();
  }

  /** Copies the log for the model. A cursor keeps what has not been copied. */
  async #record() {
    const { cluster, run } = this.#parts;
    const client = cluster.client('model');
    const copy = async () => {
      const log = await client[internal].machineClient();
      const { end: to } = await log.end();
      const from = this.#entries.at(-1)?.end ?? 0;
      for await (const entry of log.read({ from, to, follow: true })) this.#entries.push(entry);
      await client.cursor('machine/model').save(this.#entries.at(-1)?.offset ?? 0);
      await client.close();
    };
    await run(copy());
  }

  async #compare(gateway: Gateway) {
    const { run } = this.#parts;
    const { cold, machine } = gateway.parts;
    await run(gateway.barrier());
    const [content, applied] = await run(
      cold.read((data) => [contentOf(data), machine.applied] as const),
    );
    await this.#record();
    const logId = storedIdOf(gateway.parts.client[internal].view.identity().clusterId ?? '');
    const model = await replay(
      this.#entries.filter(({ offset }) => offset < applied),
      logId,
    );
    assert.deepEqual(content, contentOf(model));
    this.extents += extentsIn(gateway).length;
  }

  /** The gateways keep running, with stores that may be ahead of the bucket. */
  async #restore() {
    const { cluster, run } = this.#parts;
    const { clock } = cluster;
    await clock.pass(30_000);
    await this.#round();
    await cluster.close();
    await clock.pass(1000);
    const node = cluster.node('n1');
    node.disk = new MemoryDisk();
    const environment = offlineEnvironment(cluster, node.disk);
    const request = { source: archive, data: directory, id: node.id, clusterName };
    await run(
      restoreAll(environment, request, { onFailure: ({ error }) => assert.ifError(error) }),
    );
    const cut = await run(chooseCut(environment, request, {}));
    const endOffset = cut?.logs.find(({ name }) => name === machineLogName)?.end ?? assert.fail();
    this.#entries = this.#entries.filter(({ offset }) => offset < endOffset);
    await startAlone(cluster, node);
    await clock.pass(20_000);
  }
}

t.test('tiered streams equal untiered ones', async (t) => {
  let extents = 0;
  for (const seed of seeds(1, 6)) {
    const run = new Run(seed, await tieredCluster(seed, { archiveRetainAgeMs: 10_000 }));
    await t.resolves(run.all(), `seed ${seed}`);
    extents += run.extents;
  }
  t.ok(extents > 0, `${extents} extents were compared`);
});
