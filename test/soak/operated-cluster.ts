/** A fleet with an archive, as its operator and its application see it: commands, `loglog status` and a client. */
import { AssertionError } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { checkLogs } from '../../cli/commands/status/cluster-check.js';
import { problemIn, statusLines } from '../../cli/commands/status/status-report.js';
import { archiveIn } from '../../console/backend/checks/log-checks.js';
import type { Client } from '../../index.js';
import { connect, Streams } from '../../index.js';
import type { ArchiveStatus } from '../../proto/service.js';
import { Shell } from '../cli/shell.js';
import type { Fleet } from './fleet.js';

/** For one request. It is generous, because the machine may be busy. */
export const timeoutMs = 30_000;

/** For a condition, or for an operation with all its retries. */
const waitMsMax = 240_000;
const retryMs = 250;

export interface Connection {
  readonly client: Client;
  /** A stateless gateway. */
  readonly streams: Streams;
}

export interface StatusReport {
  /** The exit status of `loglog status` is 0. */
  readonly isClean: boolean;
  readonly text: string;
  readonly url: string | undefined;
  readonly lineage: number | undefined;
  /** The wall-clock time before the first request. */
  readonly askedAtMs: number;
  /** By log; the default log has an empty name. */
  readonly archives: ReadonlyMap<string, ArchiveStatus | undefined>;
}

export function isDrained({ isClean, text }: StatusReport): boolean {
  return isClean && text.includes('lag 0 bytes');
}

export class OperatedCluster {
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

  /** Evaluates what the command evaluates, without starting a process. */
  status(): Promise<StatusReport> {
    return this.insist(async ({ client }) => {
      const askedAtMs = Date.now();
      const status = await client.status({ timeoutMs: 5000 });
      const logs = await checkLogs(client, status, 5000);
      return {
        isClean: problemIn(status, logs) === undefined,
        text: statusLines(status, logs).join('\n'),
        url: archiveIn(status)?.url,
        lineage: status.nodes.find((node) => node.reachable)?.lineage,
        askedAtMs,
        archives: new Map([
          ['', archiveIn(status)],
          ...logs.logs.map(({ log, archive }) => [log.name, archive] as const),
        ]),
      };
    });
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
