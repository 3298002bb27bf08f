/** A simulated cluster with streams, jobs and an application's own machine, and what they acknowledged. */
import assert from 'node:assert/strict';
import { createClient } from '../../../client/client.js';
import { internal } from '../../../client/internal.js';
import { quiet } from '../../../common/logger.js';
import type { Client, Command } from '../../../index.js';
import { Machine } from '../../../index.js';
import { HostedRecords } from '../../records/hosted-records.js';
import { KeyValueStore } from '../../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../../testing/memory-state-disk.js';
import type { SpaceFaults } from '../../../testing/space-faults.js';
import { JobProcess } from '../../records/job-cluster.js';
import { contentOf as jobsIn } from '../../records/store-invariants.js';
import { contentOf, isIntact, KiB, put, SmallCluster } from './small-cluster.js';

/** So small that commands wait for a store that cannot write. */
const cacheBytes = 32 * KiB;

export const largeWriteBytes = 8 * KiB;

const valueBytes = 3 * KiB;

interface Member {
  readonly jobs: JobProcess;
  readonly host: HostedRecords;
  readonly own: Machine<void>;
}

/** Counts how often it has applied each command. */
function apply({ command, store }: Command): void {
  const key = command.toString();
  store.set(key, (store.get<number>(key) ?? 0) + 1);
  store.set(`value/${key}`, contentOf(key, valueBytes));
}

export class MixedCluster {
  readonly small: SmallCluster;
  readonly #members = new Map<string, Member>();
  /** By node and machine. */
  readonly #disks = new Map<string, MemoryStateDisk>();
  readonly #acknowledged: string[] = [];
  readonly #logger = {
    ...quiet,
    error: (fields: object, message: string): void =>
      void this.small.logged.push(`${message} ${JSON.stringify(fields)}`),
  };

  static async start(seed: number): Promise<MixedCluster> {
    const node = { checkpointBytesMax: 64 * KiB };
    const options = { seed, size: 3, node, largeWriteBytes };
    const mixed = new MixedCluster(await SmallCluster.start(options));
    for (const id of mixed.small.ids) await mixed.small.run(mixed.#open(id));
    return mixed;
  }

  private constructor(small: SmallCluster) {
    this.small = small;
  }

  /** Those of the node's disk, and of each of its stores. */
  faultsOf(id: string): Map<string, SpaceFaults> {
    const disks = {
      node: this.small.cluster.node(id).disk,
      streams: this.small.stores(id)[0],
      jobs: this.#disks.get(`${id} jobs`),
      own: this.#disks.get(`${id} own`),
    };
    return new Map(
      Object.entries(disks).flatMap(([name, disk]) => (disk ? [[name, disk.spaceFaults]] : [])),
    );
  }

  /** Writes to each machine through a node. */
  async write(id: string, count: number): Promise<void> {
    const { jobs, own } = this.#member(id);
    for (let left = count; left > 0; left -= 1) {
      const name = `item-${this.#acknowledged.length}`;
      await own.submit(name);
      await jobs.add({ name, data: JSON.stringify('x'.repeat(valueBytes)) });
      await this.#putStream(id, name);
      this.#acknowledged.push(name);
    }
  }

  async snapshot(id: string): Promise<void> {
    const { host, own } = this.#member(id);
    await own.snapshot();
    await (await host.open()).machine.snapshot();
  }

  async restart(id: string): Promise<void> {
    await this.small.restart(id);
    await this.#open(id);
  }

  /** Throws unless every replica has each acknowledged write once, and no node has stopped. */
  async check(): Promise<void> {
    for (const id of this.small.ids) {
      assert.equal(this.small.cluster.node(id).failure, null);
      const { host, own } = this.#member(id);
      const { machine } = await host.open();
      await Promise.all([own.barrier(), machine.barrier()]);
      const jobs = JSON.stringify(jobsIn(machine.store as KeyValueStore));
      for (const name of this.#acknowledged) {
        assert.equal(own.store.get(name), 1, `${name} in the own machine of ${id}`);
        assert.deepEqual(own.store.get(`value/${name}`), contentOf(name, valueBytes));
        assert.match(jobs, new RegExp(`"${name}\\\\*"`), `${name} in the jobs of ${id}`);
        assert.ok(await isIntact(this.small.on(id), name, valueBytes), `stream ${name} on ${id}`);
      }
    }
  }

  /** A gateway whose store is blocked rejects calls before it sends them. */
  async #putStream(id: string, name: string): Promise<void> {
    for (;;) {
      try {
        return await put(this.small.on(id), name, valueBytes);
      } catch (error) {
        assert.match(String(error), /store is full/);
        await this.small.cluster.sleep(100);
      }
    }
  }

  #member(id: string): Member {
    const member = this.#members.get(id);
    assert.ok(member, `no node ${id}`);
    return member;
  }

  async #open(id: string): Promise<void> {
    const { clients, random } = this.small.cluster;
    const { clock, address } = this.small.cluster.node(id);
    const client = (): Client => {
      const transport = clients.transport(`gateway ${id}`, clock);
      return createClient({ transport, clock, random, seeds: [address], localNode: id });
    };
    const storeOf = (machine: string) => (): Promise<KeyValueStore> => {
      const disk = new MemoryStateDisk(clock, this.#disks.get(`${id} ${machine}`));
      this.#disks.set(`${id} ${machine}`, disk);
      return KeyValueStore.open(disk, cacheBytes);
    };
    const log = { id, client };
    const logger = this.#logger;
    const shared = this.small.on(id)[internal].service().host;
    const host = new HostedRecords(shared, { store: storeOf('jobs') });
    const options = { name: 'own', apply, logger, store: storeOf('own') };
    const own = await Machine[internal](log, options, { opening: { timeoutMs: 600_000 } });
    await host.open();
    this.#members.set(id, { host, own, jobs: new JobProcess(id, clock, client(), host) });
  }
}
