/**
 * Replicas of a consumer under random faults, deployments and operators. The log records every move of the cursor, so
 * the invariants are checked against it:
 *
 * - Only an operator or a restore moves the cursor back.
 * - A consumer passes only entries that were processed since the last command of an operator.
 * - A consumer that finds its cursor missing on its first call after a restore creates it again, because the restore may
 *   have lost it. It passes neither the restore nor the furthest position of the lost history.
 * - Once the faults end, the cursor reaches the end of the log.
 */
import assert from 'node:assert/strict';
import t from 'tap';
import type { LogDelivery, LogWorker } from '../../../client/consume/consume-options.js';
import { internal } from '../../../client/internal.js';
import { verifyPage } from '../../../client/read/pages.js';
import type { Batch } from '../../../proto/batch.js';
import { entriesOf } from '../../../proto/entries.js';
import { backUp, restore, startAlone } from '../../../testing/disaster-recovery.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { ConsumerReplica, cursor } from '../../client/consumer-replica.js';
import { seeds } from '../../support/seeds.js';

/** A command of an operator. Its batch, if it has one, lies after `logEnd`, and has this offset. */
interface Command {
  readonly offset: number | undefined;
  readonly logEnd: number;
  readonly atMs: number;
  /** The end of the log after the command. */
  logEndAfter: number;
}

interface Running {
  readonly replica: ConsumerReplica;
  readonly worker: Promise<LogWorker>;
}

class Run {
  readonly #cluster: SimulatedCluster;
  readonly #admin: ConsumerReplica;
  readonly #running: Running[] = [];
  readonly #commands: Command[] = [];
  /** By the text of an entry, which is unique: when its last successful attempt began, and its ID. */
  readonly #handled = new Map<string, { atMs: number; id: string }>();
  readonly #textsById = new Map<string, string>();
  readonly #violations: string[] = [];
  #nodes: readonly SimulatedNode[];
  #count = 0;
  /** The furthest position before the restore. */
  #furthest = 0;
  #hasFaults = true;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
    this.#nodes = cluster.nodes;
    this.#admin = new ConsumerReplica(cluster, 'admin');
  }

  async run(): Promise<void> {
    const cluster = this.#cluster;
    await cluster.clock.run(this.#admin.client.cursor(cursor).save(0));
    for (let i = 0; i < 3; i += 1) this.#running.push(this.#start());
    await this.#steps(10);
    // The backup asks one node, once, so the faults of the last steps must be over.
    await cluster.clock.run(cluster.sleep(12_000));
    const node = await cluster.leader();
    const backup = await backUp(cluster, node);
    await this.#steps(30);
    await this.#check();
    await restore(cluster, node, backup);
    await startAlone(cluster, node);
    this.#nodes = [node];
    await this.#steps(10);
    this.#hasFaults = false;
    await cluster.clock.run(this.#deploy(0));
    await cluster.clock.run(cluster.sleep(120_000));
    await this.#check();
    const [last] = await cluster.clock.run(this.#admin.client.cursors());
    assert.equal(last?.lagBytes, 0, 'the consumer catches up');
    assert.deepEqual(this.#violations, []);
  }

  #below(count: number): number {
    return Math.floor(this.#cluster.random.fraction() * count);
  }

  #pick<Item>(items: readonly Item[]): Item {
    return items[this.#below(items.length)] as Item;
  }

  #start(): Running {
    const replica = new ConsumerReplica(this.#cluster, `replica ${(this.#count += 1)}`);
    replica.clock.drift(this.#pick([1, 1, 0.5, 2]));
    const options = { leaseMs: this.#pick([1000, 3000, 10_000]), backoffMs: 100 };
    const worker = replica.consume((entry) => this.#handle(replica, entry), options);
    worker.catch(() => {});
    return { replica, worker };
  }

  async #handle(replica: ConsumerReplica, { id, data }: LogDelivery): Promise<void> {
    const [text, atMs] = [data.toString(), this.#cluster.clock.monotonicMs()];
    if ((this.#textsById.get(id) ?? text) !== text) this.#violations.push(`${id} is reused`);
    if ((this.#handled.get(text)?.id ?? id) !== id) this.#violations.push(`${text} has two IDs`);
    this.#textsById.set(id, text);
    await replica.work(this.#hasFaults ? this.#below(150) : 1);
    if (this.#hasFaults && this.#below(20) === 0) throw new Error('refused');
    this.#handled.set(text, { atMs: Math.max(atMs, this.#handled.get(text)?.atMs ?? 0), id });
  }

  async #steps(count: number): Promise<void> {
    const cluster = this.#cluster;
    for (let step = 0; step < count; step += 1) {
      const texts = Array.from({ length: 1 + this.#below(30) }, () => `e${(this.#count += 1)}`);
      await cluster.clock.run(this.#admin.client.append(texts, { timeoutMs: 120_000 }));
      await cluster.clock.run(cluster.sleep(this.#below(1000)));
      await cluster.clock.run(Promise.resolve(this.#pick(this.#faults())()));
      await cluster.clock.run(cluster.sleep(this.#below(2500)));
    }
  }

  #faults(): (() => unknown)[] {
    const cluster = this.#cluster;
    const index = this.#below(this.#running.length);
    const { replica } = this.#running[index] as Running;
    const node = this.#pick(this.#nodes);
    const durationMs = this.#below(12_000);
    const freezeAll = (): void => {
      for (const each of this.#running) each.replica.clock.pause(this.#below(4000));
    };
    return [
      () => this.#deploy(index),
      () => {
        replica.crash();
        this.#running[index] = this.#start();
      },
      () => replica.clock.pause(durationMs),
      () => {
        const direction = this.#pick(['request', 'reply'] as const);
        for (const { address } of this.#nodes)
          cluster.clients.cutOneWay(replica.name, address, direction);
        void cluster.sleep(durationMs).then(() => cluster.clients.heal());
      },
      () => node.pause(durationMs / 2),
      async () => {
        node.crash(this.#count);
        await cluster.sleep(durationMs / 4);
        await node.start(
          this.#nodes.length === 1 ? { peers: { [node.id]: node.peerAddress } } : {},
        );
      },
      () => this.#admin.client.transfer().catch(() => {}),
      () => this.#operate(),
      () => (freezeAll(), this.#operate()),
      () => this.#tail(),
    ];
  }

  async #deploy(index: number): Promise<void> {
    const { replica } = this.#running[index] as Running;
    await replica.client.close();
    this.#running[index] = this.#start();
  }

  async #note(offset: number | undefined, act: () => Promise<unknown>): Promise<void> {
    const { client } = this.#admin;
    const logEnd = (await client.end()).end;
    const command = {
      offset,
      logEnd,
      atMs: this.#cluster.clock.monotonicMs(),
      logEndAfter: Infinity,
    };
    this.#commands.push(command);
    await act();
    command.logEndAfter = (await client.end()).end;
  }

  /** Sets the cursor, often to where it is, or removes it and creates it again. */
  async #operate(): Promise<void> {
    const { client } = this.#admin;
    const saved = client.cursor(cursor);
    const position = (await saved.position()) ?? 0;
    const { dataEnd } = await client.end();
    const offset = this.#pick([
      position,
      position,
      Math.max(0, position - 400),
      Math.min(dataEnd, position + 20),
    ]);
    const removes = this.#below(3) === 0;
    if (removes) await this.#note(undefined, () => saved.remove());
    await this.#note(offset, () => saved.save(offset));
    if (removes) await this.#deploy(this.#below(this.#running.length));
  }

  /** Like `tail --cursor`, after the replicas have stopped. */
  async #tail(): Promise<void> {
    await Promise.all(this.#running.map(({ replica }) => replica.client.close()));
    const replica = new ConsumerReplica(this.#cluster, `tail ${(this.#count += 1)}`);
    const handler = (entry: LogDelivery) => this.#handle(replica, entry);
    const options = { backoffMs: 100, onError() {} };
    const consumer = replica.client[internal].consumer(cursor, options, handler, {
      onStart() {},
    });
    const ended = consumer.start().catch(() => {});
    await this.#cluster.sleep(3000);
    await consumer.close();
    await ended;
    this.#running.forEach((_, index) => (this.#running[index] = this.#start()));
  }

  async #batches(): Promise<Batch[]> {
    const { clock } = this.#cluster;
    const { client } = this.#admin;
    const { end } = await clock.run(client.end());
    const batches: Batch[] = [];
    for (let offset = 0; offset < end;) {
      const page = await clock.run(client.readPage({ offset, limit: 2 ** 20, waitMs: 100 }));
      batches.push(...verifyPage(page, offset));
      offset = page.next;
    }
    return batches;
  }

  /** Checks the moves since the start or the restore. */
  async #check(): Promise<void> {
    const batches = await this.#batches();
    const entries = batches.flatMap((batch) =>
      batch.header.kind === 'data' ? [...entriesOf(batch)] : [],
    );
    const { restoredAt = 0 } = await this.#cluster.clock.run(
      this.#admin.client.readPage({ offset: 0, limit: 1 }),
    );
    let [position, sinceMs, exists] = [0, 0, false];
    for (const batch of batches.filter(({ header }) => header.kind === 'cursor')) {
      const [, offset, epoch] = [...entriesOf(batch)].map(({ data }) => Number(data.toString()));
      const at = batch.header.offset;
      const command = this.#commands.findLast(
        (each) =>
          epoch === undefined &&
          each.offset === offset &&
          each.logEnd <= at &&
          at < each.logEndAfter,
      );
      if (command !== undefined) sinceMs = Math.max(sinceMs, command.atMs);
      else if (restoredAt > 0 && at >= restoredAt && !exists && epoch === undefined) {
        assert.ok(
          offset !== undefined && offset <= Math.min(restoredAt, this.#furthest),
          `batch ${at} creates the cursor at ${offset}`,
        );
      }
      // What precedes a restore was checked before it.
      else if (at >= restoredAt) {
        assert.ok(
          offset !== undefined && offset >= position,
          `batch ${at} moves the cursor back from ${position}`,
        );
        for (const entry of entries.filter(
          (each) => position <= each.offset && each.offset < offset,
        )) {
          const { atMs = -1 } = this.#handled.get(entry.data.toString()) ?? {};
          assert.ok(atMs >= sinceMs, `batch ${at} passes the unprocessed entry at ${entry.offset}`);
        }
      }
      [position, exists] = [offset ?? 0, offset !== undefined];
      if (restoredAt === 0) this.#furthest = Math.max(this.#furthest, position);
    }
    this.#commands.length = 0;
  }
}

for (const seed of seeds(25, 1000))
  t.test(`seed ${seed}`, async (t) => {
    const cluster = await SimulatedCluster.start({ seed, size: 3 });
    t.teardown(() => cluster.close());
    await t.resolves(new Run(cluster).run());
  });
