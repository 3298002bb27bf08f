/** Three members and an application host in network namespaces, with host names and one shared certificate. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Host, Network } from '../../../bench/links/network.js';
import { CertificateAuthority } from '../../../common/certificate-authority.js';
import { Subprocess } from '../../../cli/serve/subprocess.js';
import { lastLinesOf } from '../../support/processes.js';
import type { Commands, HostPlan } from './host-main.js';

const program = fileURLToPath(new URL('host-main.js', import.meta.url));
const names = { n1: 'app1.internal', n2: 'app2.internal', n3: 'app3.internal' };

export class HostProgram extends Subprocess {
  readonly #file: string;

  constructor(host: Host, plan: HostPlan, directory: string, name: string) {
    const file = join(directory, `${name}.txt`);
    const bind = [
      'sh',
      '-c',
      'mount --bind "$0" /etc/hosts && exec "$@"',
      join(directory, 'hosts'),
    ];
    super('ip', [...host.exec, ...bind, process.execPath, program, JSON.stringify(plan)], {
      cwd: directory,
      env: { PATH: process.env['PATH'] },
      log: { file },
      ipc: true,
    });
    this.#file = file;
  }

  /** One command at a time. */
  async run<Name extends keyof Commands>(name: Name, ...args: Parameters<Commands[Name]>) {
    this.child.send([name, ...args], () => undefined);
    const reply = await Promise.race([once(this.child, 'message'), this.ended]);
    if (Array.isArray(reply)) return reply[0].value as Awaited<ReturnType<Commands[Name]>>;
    const message = [`${name} ended with ${reply}`, ...lastLinesOf(this.#file)].join('\n');
    // The program asserts that no entry or increment is lost, doubled or reordered.
    assert.ok(!readFileSync(this.#file, 'utf8').includes('ERR_ASSERTION'), message);
    throw new Error(message);
  }

  sendSignal(name: NodeJS.Signals): void {
    this.child.kill(name);
  }
}

export interface Member {
  readonly id: string;
  host: Host;
  program: HostProgram;
}

export class Site {
  readonly members: readonly Member[];
  readonly application: HostProgram;
  readonly oracle: HostProgram;
  readonly network: Network;
  readonly #directory: string;
  readonly #plan: HostPlan;

  static async create(network: Network, directory: string, checkout: string): Promise<Site> {
    const root = await CertificateAuthority.create('loglog', 1);
    const authority = await CertificateAuthority.open(root);
    const shared = await authority.certifyNodes(Object.keys(names), Object.values(names), 1);
    const save = (name: string, text: string): string => {
      writeFileSync(join(directory, name), text, { mode: 0o600 });
      return join(directory, name);
    };
    save('hosts', '');
    const tls = {
      ca: save('ca.pem', root.certificate),
      cert: save('cert.pem', shared.certificate),
      key: save('key.pem', shared.key),
    };
    return new Site(network, directory, { checkout, tls, names });
  }

  private constructor(network: Network, directory: string, plan: HostPlan) {
    this.network = network;
    this.#directory = directory;
    this.#plan = plan;
    this.members = Object.keys(names).map((id) => {
      const host = network.addHost(undefined);
      return { id, host, program: new HostProgram(host, plan, directory, id) };
    });
    const host = network.addHost(undefined);
    this.application = new HostProgram(host, plan, directory, 'application');
    this.oracle = new HostProgram(host, plan, directory, 'oracle');
    this.updateNames();
  }

  /** The processes with running clients. */
  get running(): HostProgram[] {
    return [this.application, ...this.members.map((member) => member.program)];
  }

  async start(): Promise<void> {
    await Promise.all(this.members.map((member) => this.#open(member)));
    await this.application.run('runApplication');
  }

  async stop(): Promise<void> {
    await Promise.all([this.oracle, ...this.running].map((each) => each.kill()));
  }

  /** Starts a killed member on its current host. */
  restart(member: Member): Promise<void> {
    member.program = new HostProgram(member.host, this.#plan, this.#directory, member.id);
    return this.#open(member);
  }

  updateNames(): void {
    // The file is mounted and in use, so it is neither replaced nor truncated.
    const lines = this.members.map(
      ({ id, host }) => `${host.address.padEnd(15)} ${this.#plan.names[id]}\n`,
    );
    writeFileSync(join(this.#directory, 'hosts'), lines.join(''), { flag: 'r+' });
  }

  async #open({ id, program: own }: Member): Promise<void> {
    await own.run('runMember', id, join(this.#directory, id));
  }
}

let tableCount = 0;

/** Drops the host's TCP packets between these ports of its own and these of others. Returns a function that ends it. */
export function dropPackets(host: Host, ownPorts: string, otherPorts = '1-65535'): () => void {
  const table = `inet drops${(tableCount += 1)}`;
  const nft = (line: string): void => void execFileSync('ip', [...host.exec, 'nft', line]);
  const chain = (hook: string, own: string, other: string): string =>
    `chain ${hook} { type filter hook ${hook} priority 0; ip saddr != 127.0.0.1 ` +
    `tcp ${own} { ${ownPorts} } tcp ${other} { ${otherPorts} } drop; };`;
  nft(
    `table ${table} { ${chain('input', 'dport', 'sport')} ${chain('output', 'sport', 'dport')} }`,
  );
  return () => nft(`delete table ${table}`);
}
