/** A simulated cluster with the data of an earlier release, and the invariants of its migration. */
import assert from 'node:assert/strict';
import type { Client } from '../../../client/client.js';
import type { ReadOptions } from '../../../client/read/read-options.js';
import { Machine } from '../../../machine/machine.js';
import type { MachineOptions } from '../../../machine/machine-options.js';
import { BatchReader } from '../../../proto/batch-reader.js';
import { entryLengthBytes } from '../../../proto/limits.js';
import { machineNameIn } from '../../../proto/machine-entries.js';
import type { ClusterOptions, SimulatedNode } from '../../../testing/simulated-cluster.js';
import { directory, SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { ledger, MixedLog } from './mixed-log.js';

type Fill = (log: MixedLog) => Promise<void> | void;

const never = new AbortController().signal;
export const patient = { timeoutMs: 600_000 };

export class MigrationSite {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;
  readonly warnings: string[] = [];
  old!: MixedLog;

  constructor({ node, ...options }: ClusterOptions) {
    const note = (fields: object, message: string): void =>
      void this.warnings.push(`${message} ${JSON.stringify(fields)}`);
    const logger = { debug() {}, info() {}, warn: note, error: note };
    this.cluster = new SimulatedCluster({ ...options, node: { logger, ...node } });
    this.admin = this.cluster.client();
  }

  /** The nodes are stopped, and their default log has the version of 0.12.0. */
  static async ofLastRelease(options: ClusterOptions, fill: Fill): Promise<MigrationSite> {
    const site = new MigrationSite({ ...options, bootstrapVersion: 13 });
    const { cluster } = site;
    // They end before their first election, which would raise the version.
    await site.run(Promise.all(cluster.founders.map((node) => node.start())));
    for (const node of cluster.founders) node.kill();
    site.old = await site.run(MixedLog.write(cluster, directory, fill));
    return site;
  }

  /** Stops the running cluster, and adds records to the log in this directory. */
  async mix(path: string, fill: Fill): Promise<void> {
    await this.pass(3000);
    for (const node of this.cluster.founders) node.kill();
    this.old = await this.run(MixedLog.write(this.cluster, path, fill));
  }

  run<Result>(work: Promise<Result>): Promise<Result> {
    return this.cluster.clock.run(work);
  }

  pass(durationMs: number): Promise<void> {
    return this.cluster.clock.pass(durationMs);
  }

  /** Does not wait, because a node may be waiting for disk space. */
  start(nodes: readonly SimulatedNode[] = this.cluster.founders): void {
    for (const node of nodes) if (!node.isRunning) node.start().catch(() => undefined);
  }

  open(name: string, log = this.admin, options: Partial<MachineOptions<number>> = {}) {
    return Machine.open(log, { name, apply: ledger, snapshotBytes: Infinity, ...options });
  }

  async linesOf(name: string, log = this.admin): Promise<unknown> {
    await using machine = await this.open(name, log);
    return machine.store.get('lines');
  }

  async entries(log = this.admin, options: ReadOptions = {}): Promise<string[]> {
    const entries: string[] = [];
    for await (const { offset, data } of log.read(options))
      entries.push(`${offset} ${data.toString().trimEnd()}`);
    return entries;
  }

  async cursorNames(log = this.admin): Promise<string[]> {
    return (await log.cursors()).map(({ name }) => name);
  }

  /** Throws if a node serves the reserved log while fewer than all voters of the cluster vote in it. */
  async checkServedByQuorum(): Promise<void> {
    for (const { reachable, id } of this.cluster.founders) {
      const own = await reachable?.status({}, never).catch(() => undefined);
      const request = { clusterId: `${own?.clusterId}-machines` };
      const status = await reachable?.status(request, never).catch(() => undefined);
      if (own === undefined || status?.role !== 'leader') continue;
      const voters = ({ nodes }: typeof own) => nodes.filter(({ votes }) => votes).length;
      assert.equal(voters(status), voters(own), `${id} leads the reserved log with too few voters`);
    }
  }

  /** Throws unless the log has only this kind of data after its first `role` batch. */
  async checkOneKind(log: Client, kind: 'entries' | 'records'): Promise<void> {
    const { end } = await log.end();
    const { nodes } = await log.status();
    const firstOffset = Math.max(...nodes.map((node) => (node.reachable ? node.firstOffset : 0)));
    let hasRole = false;
    for (let offset = firstOffset; offset < end;) {
      const page = await log.readPage({ offset, limit: 2 ** 20, waitMs: 1000 });
      for (const batch = new BatchReader(page.batches); !batch.isAtEnd; batch.advance()) {
        hasRole ||= batch.kind === 'role';
        if (!hasRole || batch.kind !== 'data') continue;
        const first = page.batches.subarray(batch.bodyAt + entryLengthBytes, batch.endAt);
        const found = machineNameIn(first) === undefined ? 'entries' : 'records';
        assert.equal(found, kind, `the batch at offset ${batch.offset}`);
      }
      offset = page.next;
    }
    assert.ok(hasRole, 'the log has a role');
  }
}
