/** Hosts that run one application with the variables and commands of docs/guide/three-hosts.md. */
import { mkdtemp, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { HostProcess } from '../../support/host-process.js';
import { until } from '../../support/host-process.js';
import type { NamedHost } from '../../support/named-hosts.js';
import { guide } from './guide-host.js';
import { codeIn, ManualShell } from './manual.js';

export const [writeVariables = '', start = '', status = ''] = codeIn('three-hosts.md: Grow', 3);

/** It appends until SIGTERM, and a failed call ends it. LIBRARY selects another release. */
const application = `
  import { randomUUID } from 'node:crypto';
  import { setTimeout as sleep } from 'node:timers/promises';
  const { open } = await import(process.env.LIBRARY ?? '${new URL('../../../index.js', import.meta.url).href}');
  const { client, keys, node } = await open();
  let isStopping = false;
  process.on('SIGTERM', () => (isStopping = true));
  await client.logs.create('orders');
  for (; !isStopping; await sleep(100)) {
    const order = randomUUID();
    await client.log('orders').append(order);
    await keys.increment('orders');
    console.log(node.id + ' stored ' + order);
  }`;

/** Resolves with the first match after the first `from` characters of the output. */
export function printed(instance: HostProcess, pattern: RegExp, from = 0): Promise<string> {
  return until(String(pattern), () => {
    const [match] = pattern.exec(instance.output.slice(from)) ?? [];
    if (match === undefined) throw new Error(`it printed: ${instance.output}`);
    return match;
  });
}

export class SecretHost {
  readonly directory: string;
  readonly shell: ManualShell;
  /** All processes of the application on this host so far. */
  readonly instances: HostProcess[] = [];
  #network: NamedHost;

  static async create(t: Test, parent: string, network: NamedHost): Promise<SecretHost> {
    const directory = await mkdtemp(join(parent, 'host-'));
    await writeFile(join(directory, 'app.mjs'), application);
    const shell = await ManualShell.create(t, directory);
    await symlink(process.execPath, join(directory, 'bin', 'node'));
    return new SecretHost(directory, shell, network);
  }

  private constructor(directory: string, shell: ManualShell, network: NamedHost) {
    this.directory = directory;
    this.shell = shell;
    this.#network = network;
    this.#connect();
  }

  get network(): NamedHost {
    return this.#network;
  }

  /** The process that was started last. */
  get instance(): HostProcess {
    return this.instances.at(-1) as HostProcess;
  }

  readVariables(): Promise<string> {
    return readFile(join(this.directory, 'cluster.env'), 'utf8');
  }

  writeVariables(text: string): Promise<void> {
    return writeFile(join(this.directory, 'cluster.env'), text);
  }

  /** `assignments` override the variables in the file. */
  start(assignments = '', command = start): HostProcess {
    this.instances.push(this.shell.start(`exec env ${assignments} ${command}`));
    return this.instance;
  }

  startWithoutVariables(): HostProcess {
    return this.start('', 'node app.mjs');
  }

  /** Resolves when the current process has stored another order. */
  progress(): Promise<string> {
    return printed(this.instance, /n\d(?= stored)/, this.instance.output.length);
  }

  /** Gives the host another IP address. */
  move(): void {
    this.#network = this.#network.replace();
    this.#connect();
  }

  #connect(): void {
    this.shell.prefix = this.#network.prefix;
    this.#network.allowOnly(guide.ports);
  }
}

export type Hosts = readonly [SecretHost, SecretHost, SecretHost, ...SecretHost[]];

export async function createHosts(
  t: Test,
  parent: string,
  networks: readonly NamedHost[],
): Promise<Hosts> {
  const hosts = await Promise.all(networks.map((each) => SecretHost.create(t, parent, each)));
  return hosts as unknown as Hosts;
}

/** Restarts one host at a time, as the guide says. `change` runs while a host is stopped, and may return variables. */
export async function deploy(
  t: Test,
  hosts: Hosts,
  change: (host: SecretHost) => Promise<string | void>,
): Promise<void> {
  for (const host of hosts) {
    const { instance } = host;
    t.equal(await instance.stop(), 0, `no call has failed on ${host.network.name}`, {
      output: instance.output,
    });
    host.start((await change(host)) ?? '');
    await host.progress();
    await host.shell.retry(guide.health);
  }
}

export function acknowledgedBy(hosts: Hosts): string[] {
  const outputs = hosts.flatMap(({ instances }) => instances.map(({ output }) => output));
  return outputs.join('\n').match(/(?<=stored )[\da-f-]{36}/g) ?? [];
}

export async function checkStored(
  t: Test,
  host: SecretHost,
  orders: readonly string[],
): Promise<void> {
  const stored =
    (await host.shell.retry('loglog tail --log orders --from 0')).match(/[\da-f-]{36}/g) ?? [];
  const distinct = new Set(stored);
  t.ok(orders.length > 0);
  t.same(
    orders.filter((order) => !distinct.has(order)),
    [],
    'no acknowledged order is lost',
  );
  t.equal(distinct.size, stored.length, 'no order is stored twice');
}

export async function killAll(hosts: Hosts): Promise<void> {
  await Promise.all(hosts.flatMap(({ instances }) => instances.map((each) => each.kill())));
}
