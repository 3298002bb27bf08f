/** Runs containers without an engine: each is PID 1 of its own namespaces, and gets a new IP address at every start. */
import { execFileSync, spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, symlink } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { join } from 'node:path';
import type { Test } from 'tap';
import type { Host } from '../../../bench/links/network.js';
import { device, Network } from '../../../bench/links/network.js';
import { repositoryRoot } from '../../project/repository.js';
import { HostProcess, until, writeRecipe } from '../../support/host-process.js';
import { HostsFiles, withoutNamedHosts } from '../../support/named-hosts.js';
import { temporaryDirectory } from '../../support/temporary.js';
import type { ContainerSpec } from './container-specs.js';

const script = join(repositoryRoot, 'test/manual/runbooks/run-container.sh');

/** The `skip` option of a test that needs containers. */
export function withoutContainers(): string | false {
  const missing = ['nsenter', 'chroot', 'curl'].find((name) => spawnSync(name, ['-V']).error);
  if (missing !== undefined) return `${missing} is not installed`;
  const hasOverlay = (): boolean => readFileSync('/proc/filesystems', 'utf8').includes('overlay');
  return withoutNamedHosts() || (!hasOverlay() && 'needs overlayfs');
}

export interface NetworkOptions {
  readonly family?: 4 | 6;
  /** Puts each container on a host of its own, which publishes these ports, and to which its name resolves. */
  readonly published?: readonly number[];
}

export class ContainerSite {
  /** Its files are added to the root of each container that starts. */
  readonly image: string;
  /** Including those that have ended. */
  readonly containers: Container[] = [];
  readonly #t: Test;
  readonly #directory: string;
  readonly #network: Network;
  readonly #options: NetworkOptions;
  readonly #names: HostsFiles;
  /** From here, the containers are probed and used. */
  readonly #outside: Host;

  /** The image has the application of the guide in /app. */
  static async during(
    t: Test,
    options: NetworkOptions,
    work: (site: ContainerSite) => Promise<void>,
  ): Promise<void> {
    const directory = await temporaryDirectory(t);
    const modules = join(directory, 'image/app/node_modules');
    for (const path of [`${modules}/@loglog`, `${modules}/.bin`, `${directory}/layers`])
      await mkdir(path, { recursive: true });
    await symlink('/loglog', join(modules, '@loglog/loglog'));
    await symlink('/loglog/dist/cli/main.js', join(modules, '.bin/loglog'));
    await writeRecipe('The image', join(directory, 'image/app'), 'docs/guide/three-hosts.md');
    await Network.during(async (network) => {
      const site = new ContainerSite(t, directory, network, options);
      try {
        await work(site);
      } catch (error) {
        for (const { spec, output } of site.containers) t.comment(`${spec.name}: ${output}`);
        throw error;
      } finally {
        await Promise.all(site.containers.map((container) => container.kill()));
      }
    });
  }

  private constructor(t: Test, directory: string, network: Network, options: NetworkOptions) {
    this.image = join(directory, 'image');
    this.#t = t;
    this.#directory = directory;
    this.#network = network;
    this.#options = options;
    this.#names = new HostsFiles(directory);
    this.#outside = network.addHost(undefined, options.family);
    this.#names.set('outside', this.#outside.address);
  }

  /** Until `publish`, its name does not resolve, or still leads to its previous address. The volume outlasts it. */
  create(spec: ContainerSpec, volumeName = spec.name): Container {
    const { family, published } = this.#options;
    const host = published
      ? this.#network.addPublishedHost(published)
      : this.#network.addHost(undefined, family);
    if (!this.containers.some((each) => each.spec.name === spec.name)) this.#names.unset(spec.name);
    const process = new HostProcess(this.#t, this.#directory, [
      ...['ip', ...host.exec, 'unshare', '--mount', '--uts', '--pid', '--fork', '--kill-child'],
      ...[script, this.#directory, repositoryRoot, globalThis.process.execPath],
      ...[this.#names.fileOf(spec.name), spec.hostName, spec.isReadOnly ? 'ro' : 'rw'],
      ...[join(this.#directory, 'volumes', volumeName), spec.volume ?? ''],
      ...[spec.userId, spec.workingDirectory, ...assignmentsOf(spec), ...spec.command],
    ]);
    const container = new Container(spec, host, process, (command) => this.#spawn(command));
    this.containers.push(container);
    return container;
  }

  publish({ spec: { name }, address }: Container): void {
    this.#names.set(name, address);
  }

  start(spec: ContainerSpec, volumeName?: string): Container {
    const container = this.create(spec, volumeName);
    this.publish(container);
    return container;
  }

  /** Runs a command on a host that resolves the names of the containers. */
  outside(...command: readonly string[]): HostProcess {
    const bind = ['sh', '-c', 'mount --bind "$0" /etc/hosts && exec "$@"'];
    const prefix = ['ip', ...this.#outside.exec, ...bind, this.#names.fileOf('outside')];
    return this.#spawn([...prefix, ...command]);
  }

  /** Resolves when the probes of its file succeed. */
  async ready(container: Container): Promise<void> {
    const { name } = container.spec;
    await until(name, async () => container.hasEnded || this.isReady(container), undefined, 500);
    if (container.hasEnded) throw new Error(`${name} has exited`);
  }

  async isReady(container: Container): Promise<boolean> {
    const { probe } = container.spec;
    const host = isIPv6(container.address) ? `[${container.address}]` : container.address;
    const ask = async (url: string): Promise<boolean> => {
      const [, port] = /^tcp:.*:(\d+)$/.exec(url) ?? [];
      const command = port
        ? ['bash', '-c', `: </dev/tcp/${container.address}/${port}`]
        : ['curl', '--insecure', '--fail', '--noproxy', '*', url.replace('HOST', host)];
      return (await this.outside(...command).exited) === 0;
    };
    return 'urls' in probe
      ? (await Promise.all(probe.urls.map(ask))).every(Boolean)
      : (await container.exec(...probe.command)).status === 0;
  }

  #spawn(command: readonly string[]): HostProcess {
    return new HostProcess(this.#t, this.#directory, command);
  }
}

export class Container {
  readonly spec: ContainerSpec;
  readonly address: string;
  readonly exited: Promise<number | string>;
  hasEnded = false;
  readonly #process: HostProcess;
  readonly #spawn: (command: readonly string[]) => HostProcess;

  constructor(
    spec: ContainerSpec,
    { address, exec }: Host,
    process: HostProcess,
    spawn: (command: readonly string[]) => HostProcess,
  ) {
    this.spec = spec;
    this.address = address;
    this.#process = process;
    this.#spawn = spawn;
    this.exited = process.exited.then((status) => {
      this.hasEnded = true;
      // The address disappears with its container, so it does not even refuse connections.
      execFileSync('ip', [...exec, 'ip', 'link', 'set', device, 'down']);
      return status;
    });
  }

  get output(): string {
    return this.#process.output;
  }

  /** Those of `open` and of `loglog serve`. */
  get warnings(): string[] {
    return this.output.match(/^.*(Warning: .*\n.*|"level":"(warn|error)".*)/gm) ?? [];
  }

  async printed(pattern: RegExp): Promise<void> {
    await until(String(pattern), () => this.hasEnded || pattern.test(this.output));
    if (!pattern.test(this.output)) throw new Error(`${this.spec.name} has exited`);
  }

  async listening(port: number): Promise<void> {
    const entry = new RegExp(`:${port.toString(16)} 0+:0000 0A `, 'i');
    const tableOf = (name: string) => readFileSync(`/proc/${this.#pid}/net/${name}`, 'utf8');
    await until(
      `port ${port}`,
      () => this.hasEnded || entry.test(tableOf('tcp') + tableOf('tcp6')),
    );
  }

  /** The words that precede a command in order to run it in this container. */
  get execPrefix(): string[] {
    const { userId } = this.spec;
    return [
      ...[
        'nsenter',
        `--target=${this.#pid}`,
        '--mount',
        '--uts',
        '--net',
        '--pid',
        '--root',
        '--wd',
      ],
      ...[`--setuid=${userId}`, `--setgid=${userId}`, '/usr/bin/env', '--ignore-environment'],
      ...assignmentsOf(this.spec),
    ];
  }

  /** As `docker exec` and `kubectl exec`. */
  async exec(...command: readonly string[]): Promise<{ status: number | string; output: string }> {
    const process = this.#spawn([...this.execPrefix, ...command]);
    return { status: await process.exited, output: process.output };
  }

  /** Repeats a command until it succeeds, and returns its output. */
  async retry(...command: readonly string[]): Promise<string> {
    const attempt = async (): Promise<{ output: string }> => {
      const result = await this.exec(...command);
      if (result.status !== 0) throw new Error(result.output);
      return result;
    };
    return (await until(command.join(' '), attempt, undefined, 500)).output;
  }

  /** Sends SIGTERM, and SIGKILL after the grace period. */
  async stop(): Promise<number | string> {
    process.kill(this.#pid, 'SIGTERM');
    const timer = setTimeout(() => void this.kill(), this.spec.graceMs);
    return this.exited.finally(() => clearTimeout(timer));
  }

  async kill(): Promise<void> {
    await this.#process.kill();
    await this.exited;
  }

  /** Of the first process, as this machine sees it. */
  get #pid(): number {
    const { pid } = this.#process;
    const child = parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'));
    if (!(child > 0)) throw new Error(`${this.spec.name} is not running`);
    return child;
  }
}

function assignmentsOf({ variables }: ContainerSpec): string[] {
  return Object.entries(variables).map(([name, value]) => `${name}=${value}`);
}

/** An empty variable is unset. */
export function withVariables(spec: ContainerSpec, changes: Record<string, string>): ContainerSpec {
  return { ...spec, variables: { ...spec.variables, ...changes } };
}
