/** A production cluster that has grown from one host, and a staging cluster with the same secret. Both are under load. */
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import { guide } from '../../manual/runbooks/guide-host.js';
import type { Hosts, SecretHost } from '../../manual/runbooks/secret-site.js';
import { acknowledgedBy, createHosts } from '../../manual/runbooks/secret-site.js';
import type { NamedHost } from '../../support/named-hosts.js';
import { testSecret } from '../../support/secrets.js';
import type { Variables } from './mistakes.js';
import { hostList } from './mistakes.js';

/** It stores each order in the default log, a named log and the reserved log. A failed call ends it. */
const application = `
  import { randomUUID } from 'node:crypto';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from '${new URL('../../../index.js', import.meta.url).href}';
  const { client, keys, node } = await open();
  let isStopping = false;
  process.on('SIGTERM', () => (isStopping = true));
  await client.logs.create('orders');
  for (; !isStopping; await sleep(200)) {
    const order = randomUUID();
    await Promise.all([client.append(order), client.log('orders').append(order), keys.set(order, 1)]);
    console.log(node.id + ' stored ' + order);
  }`;

const listings = {
  'the default log': 'loglog tail --from 0',
  'the named log': 'loglog tail --log orders --from 0',
  'the reserved log': 'loglog keys list --limit 1000000',
};

export function setVariables(host: SecretHost, variables: Variables): Promise<void> {
  const lines = Object.entries(variables).map(([name, value]) => `${name}=${value}\n`);
  return host.writeVariables(lines.join(''));
}

export class HostSite {
  readonly production: Hosts;
  readonly staging: Hosts;
  /** Has `alone`, `app1` to `app6`, `backup` and `staging-backup`. */
  readonly shelf: string;
  readonly variables = { LOGLOG_PEERS: hostList(1, 2, 3), LOGLOG_SECRET: testSecret('shared') };

  static async start(t: Test, root: string, networks: readonly NamedHost[]): Promise<HostSite> {
    const hosts = await createHosts(t, root, networks);
    for (const { directory } of hosts) await writeFile(join(directory, 'app.mjs'), application);
    const site = new HostSite(hosts, join(root, 'shelf'));
    await mkdir(site.shelf);
    await Promise.all([site.#growProduction(), site.#startStaging()]);
    return site;
  }

  private constructor(hosts: Hosts, shelf: string) {
    this.production = hosts.slice(0, 3) as unknown as Hosts;
    this.staging = hosts.slice(3) as unknown as Hosts;
    this.shelf = shelf;
  }

  /** Every order that a host has acknowledged is in each log of its cluster, except those in `exempt`. */
  async checkOrders(t: Test, hosts: Hosts, exempt: ReadonlySet<string>): Promise<void> {
    const orders = acknowledgedBy(hosts).filter((order) => !exempt.has(order));
    t.ok(orders.length > 0);
    const checks = Object.entries(listings).map(async ([log, command]) => {
      const stored = new Set((await hosts[0].shell.retry(command)).match(/[\da-f-]{36}/g));
      const lost = orders.filter((order) => !stored.has(order));
      t.same(lost, [], `${log} has every acknowledged order`);
    });
    await Promise.all(checks);
  }

  async #growProduction(): Promise<void> {
    const [first] = this.production;
    first.startWithoutVariables();
    await first.progress();
    await first.instance.stop();
    await first.shell.run(`cp -a loglog-data ${this.shelf}/alone`);
    await this.#startCluster(this.production, this.variables, 'backup');
  }

  #startStaging(): Promise<void> {
    const variables = { ...this.variables, LOGLOG_PEERS: hostList(4, 5, 6) };
    return this.#startCluster(this.staging, variables, 'staging-backup');
  }

  async #startCluster(hosts: Hosts, variables: Variables, backup: string): Promise<void> {
    for (const host of hosts) await setVariables(host, variables);
    for (const host of hosts) host.start();
    await Promise.all(hosts.map((host) => host.progress()));
    await hosts[1].shell.retry('loglog status');
    await hosts[1].shell.run(`loglog backup ${this.shelf}/${backup}`);
    // The files of a suspended process are an atomic snapshot.
    for (const { instance, shell, network } of hosts) {
      instance.signal('SIGSTOP');
      await shell.run(`cp -a loglog-data ${this.shelf}/${network.name.split('.')[0]}`);
      instance.signal('SIGCONT');
    }
    await hosts[1].shell.retry(guide.health);
  }
}
