/** A simulated cluster with named logs. The nodes beyond the first three are learners of the default log. */
import assert from 'node:assert/strict';
import type { Client } from '../../../client/client.js';
import type { LogChange } from '../../../proto/logs.js';
import type { ClusterOptions, SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { collect } from '../../client/helpers.js';

export const signal: AbortSignal = new AbortController().signal;

export class LogsCluster {
  readonly cluster: SimulatedCluster;
  readonly admin: Client;

  static async start(count: number, options: ClusterOptions = {}) {
    const size = count < 3 ? 1 : 3;
    const site = new LogsCluster(
      await SimulatedCluster.start({ size, spares: count - size, ...options }),
    );
    for (const node of site.cluster.nodes.slice(size)) await site.add(node);
    await site.pass(1500);
    return site;
  }

  private constructor(cluster: SimulatedCluster) {
    this.cluster = cluster;
    this.admin = cluster.client('admin');
  }

  run<Value>(work: Promise<Value>) {
    return this.cluster.clock.run(work);
  }

  pass(durationMs: number) {
    return this.cluster.clock.pass(durationMs);
  }

  add({ id, peerAddress: address }: SimulatedNode) {
    return this.run(this.admin.changeMembers({ type: 'add', id, address }));
  }

  crash(...ids: string[]) {
    for (const id of ids) this.cluster.node(id).crash();
  }

  start(...ids: string[]) {
    return this.run(Promise.all(ids.map((id) => this.cluster.node(id).start())));
  }

  /** Commits a change, without retries and without waiting for its effect. */
  async change(change: LogChange) {
    const { service } = await this.cluster.leader();
    return (await this.run(service.changeLogs({ change }, signal))).log;
  }

  create(name: string, nodes?: string[]) {
    return this.run(this.admin.logs.create(name, nodes && { nodes }));
  }

  async move(name: string, nodes: string[]) {
    await this.run(this.admin.logs.move(name, nodes, { timeoutMs: 60_000 }));
    await this.pass(3000);
  }

  list() {
    return this.run(this.admin.logs.list());
  }

  async info(name: string) {
    const found = (await this.list()).logs.find((log) => log.name === name);
    assert.ok(found, `no log ${name}`);
    return found;
  }

  /** Uses a new client, which has to resolve the name. */
  async use<Value>(name: string, work: (log: Client) => Promise<Value>) {
    const client = this.cluster.client();
    try {
      return await this.run(work(client.log(name)));
    } finally {
      await this.run(client.close());
    }
  }

  append(name: string, ...texts: string[]) {
    return this.use(name, async (log) => {
      for (const text of texts) await log.append(text);
    });
  }

  read(name: string) {
    return this.use(name, async (log) => {
      const { end: to } = await log.end();
      return (await collect(log.read({ to, follow: true }))).map(({ data }) => data.toString());
    });
  }

  /** The nodes that have files of the log. */
  storedOn(key: string) {
    return this.cluster.nodes
      .filter(({ disk }) => disk.files().some(({ path }) => path.includes(key)))
      .map(({ id }) => id);
  }

  /** How many named logs each node leads. */
  async leaderCounts() {
    const { logs, nodes } = await this.list();
    return nodes.map(({ id }) => logs.filter(({ leader }) => leader === id).length);
  }
}
