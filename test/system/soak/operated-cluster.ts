/** A fleet with an archive, as its operator and its application see it: commands, `loglog status` and a client. */
import { AssertionError } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../../index.js';
import { connect, Streams } from '../../../index.js';
import { Shell } from '../../cli/shell.js';
import type { Connection, LedgerCluster } from '../../support/ledger.js';
import { timeoutMs } from '../../support/ledger.js';
import type { StatusReport } from '../../support/status-report.js';
import { statusReport } from '../../support/status-report.js';
import type { Fleet } from './fleet.js';

/** For a condition, or for an operation with all its retries. */
const waitMsMax = 240_000;
const retryMs = 250;

export class OperatedCluster implements LedgerCluster {
  readonly fleet: Fleet;
  readonly #signal: AbortSignal;
  #connection: Promise<Connection> | undefined;

  /** `signal` ends all waiting and retrying. */
  constructor(fleet: Fleet, signal: AbortSignal) {
    this.fleet = fleet;
    this.#signal = signal;
  }

  get shell(): Shell {
    return new Shell(this.fleet.addresses);
  }

  /** Retries until `work` succeeds. A failed assertion is final. */
  async insist<Value>(work: (connection: Connection) => Promise<Value>): Promise<Value> {
    const endMs = performance.now() + waitMsMax;
    for (;;) {
      this.#signal.throwIfAborted();
      try {
        return await work(await (this.#connection ??= this.#connect()));
      } catch (error) {
        if (error instanceof AssertionError || performance.now() > endMs) throw error;
        await sleep(retryMs);
      }
    }
  }

  /** The next operation uses a new client, which knows nothing of earlier histories. */
  async disconnect(): Promise<void> {
    const connection = await this.#connection?.catch(() => undefined);
    this.#connection = undefined;
    await connection?.streams.close();
    await connection?.client.close({ timeoutMs: 0 }).catch(() => undefined);
  }

  async close(): Promise<void> {
    await this.disconnect();
    await this.fleet.close();
  }

  status(): Promise<StatusReport> {
    return this.insist(({ client }) => statusReport(client, 5000));
  }

  /** Throws with the last status if none is accepted in time. */
  async statusWith(isWanted: (report: StatusReport) => boolean): Promise<StatusReport> {
    const endMs = performance.now() + waitMsMax;
    for (;;) {
      const report = await this.status();
      if (isWanted(report)) return report;
      if (performance.now() > endMs) throw new Error(`stuck at:\n${report.text}`);
      await sleep(retryMs);
    }
  }

  async addLearner(): Promise<void> {
    const change = await this.fleet.startJoining();
    await this.insist(({ client }) => client.changeMembers(change));
  }

  /** Enables tiering, shards `prefix`, and limits the local part of each shard. */
  async shardAndTier(prefix: string, logs: number, retainBytes: number): Promise<string[]> {
    await this.insist(({ client }) => Streams.enableTiering(client));
    const names = await this.insist(({ streams }) => streams.shard(prefix, { logs }));
    for (const name of names)
      await this.insist(({ client }) => client.logs.retain(name, { retainBytes }));
    return names;
  }

  /** The arguments of the documented restore of a whole cluster. */
  restoreArguments(url: string, node: { id: string; directory: string }): string[] {
    const identity = ['--id', node.id, '--cluster-name', this.fleet.clusterName];
    return ['restore', url, '--all', '--data', node.directory, ...identity];
  }

  async #connect(): Promise<Connection> {
    let client: Client | undefined;
    try {
      client = await connect(this.fleet.addresses, { timeoutMs });
      return { client, streams: await Streams.open(client, { replica: false }) };
    } catch (error) {
      this.#connection = undefined;
      await client?.close();
      throw error;
    }
  }
}
