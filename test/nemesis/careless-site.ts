/** The machines of the careless operator: clusters, archive directories, and the commands that are interrupted. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Dice } from '../../testing/seeded-random.js';
import { Fleet } from '../soak/fleet.js';
import { OperatedCluster } from '../soak/operated-cluster.js';

export const retainBytes = 64 * 1024;

/** Flags of `serve`, without their dashes. */
export type ServeFlags = Readonly<Record<string, string>>;

const commonFlags: ServeFlags = {
  'election-timeout': '2s',
  'segment-bytes': String(retainBytes),
  'retain-bytes': String(retainBytes),
  'archive-interval': '1s',
  streams: '127.0.0.1:0',
  'streams-hot-bytes': String(retainBytes),
};

const program = fileURLToPath(new URL('frequent-snapshots.js', import.meta.url));

/** A command is killed at most this long after its first effect. */
const killDelayMsMax = 100;

export interface RestoreOrder {
  readonly url: string;
  readonly lineage: number | undefined;
  readonly clusterName: string;
  readonly flags: ServeFlags;
}

export function serveFlags(flags: ServeFlags): string[] {
  return Object.entries({ ...commonFlags, ...flags }).flatMap(([name, value]) => [
    `--${name}`,
    value,
  ]);
}

export class CarelessSite {
  /** How many commands were killed before they ended. */
  interruptedCount = 0;
  readonly #directory: string;
  readonly #dice: Dice;
  readonly #signal: AbortSignal;
  readonly #clusters: OperatedCluster[] = [];
  #nameCount = 0;

  constructor(directory: string, dice: Dice, signal: AbortSignal) {
    this.#directory = directory;
    this.#dice = dice;
    this.#signal = signal;
  }

  /** A path that does not exist yet. */
  newPath(purpose: string): string {
    return join(this.#directory, `${(this.#nameCount += 1)}-${purpose}`);
  }

  newUrl(purpose = 'archive'): string {
    return pathToFileURL(this.newPath(purpose)).href;
  }

  /** Its nodes are not started. */
  async newCluster(clusterName: string, flags: ServeFlags): Promise<OperatedCluster> {
    const directory = this.newPath(clusterName);
    await mkdir(directory);
    const fleet = new Fleet(directory, serveFlags(flags), { clusterName, program });
    const cluster = new OperatedCluster(fleet, this.#signal);
    this.#clusters.push(cluster);
    return cluster;
  }

  async close(): Promise<void> {
    await Promise.all(this.#clusters.map((cluster) => cluster.close()));
  }

  /** Starts a command, and kills it soon after `hasBegun`. */
  async interrupt(
    cluster: OperatedCluster,
    args: readonly string[],
    hasBegun: () => boolean | Promise<boolean>,
  ): Promise<void> {
    const delayMs = this.#dice.below(killDelayMsMax);
    const child = cluster.shell.start(args);
    child.stdout.resume();
    child.stderr.resume();
    const ended = once(child, 'exit');
    try {
      while (child.exitCode === null && child.signalCode === null && !(await hasBegun()))
        await sleep(10, undefined, { signal: this.#signal });
      await sleep(delayMs);
    } finally {
      child.kill('SIGKILL');
      await ended;
    }
    if (child.signalCode !== null) this.interruptedCount += 1;
  }

  /** The documented restore of a whole cluster. Each of its commands is killed and repeated. */
  async restore({ url, lineage, clusterName, flags }: RestoreOrder): Promise<OperatedCluster> {
    const cluster = await this.newCluster(clusterName, flags);
    await cluster.fleet.foundAlone(async (node) => {
      const args = [...cluster.restoreArguments(url, node), '--lineage', String(lineage)];
      const firstEffect = join(node.directory, this.#dice.pick(['', 'logs']));
      await this.interrupt(cluster, args, () => existsSync(firstEffect));
      await repeat(cluster, args, 'DIRECTORY_NOT_EMPTY');
    });
    const unregistered = () =>
      cluster.insist(async ({ client }) => (await client.logs.list()).unregistered.length);
    const count = await unregistered();
    const adopt = ['logs', 'adopt', '--all', '--replace', '--timeout', '2m'];
    await this.interrupt(cluster, adopt, async () => (await unregistered()) < count);
    await repeat(cluster, adopt, 'UNKNOWN_LOG');
    return cluster;
  }
}

/** A command that was complete when it was killed fails with `codeIfComplete`. Later checks notice if it was not. */
async function repeat(
  cluster: OperatedCluster,
  args: readonly string[],
  codeIfComplete: string,
): Promise<void> {
  const { status, stderr } = await cluster.shell.run([...args, '--json']);
  assert.ok(
    status === 0 || stderr.includes(`"code":"${codeIfComplete}"`),
    `${args.join(' ')} cannot be repeated: ${stderr}`,
  );
}

export async function copyDirectory(from: string, to: string): Promise<void> {
  await promisify(execFile)('cp', ['-a', from, to]);
}

/** The directories of an archive that each hold one lineage of one log. */
export async function lineagesAt(url: string): Promise<string[]> {
  const root = fileURLToPath(url);
  const names = existsSync(root) ? await readdir(root, { recursive: true }) : [];
  return names
    .filter((name) => basename(name) === 'backup')
    .map((name) => join(root, dirname(name)));
}

/** By path. */
export async function filesIn(directories: readonly string[]): Promise<Map<string, Buffer>> {
  const files = new Map<string, Buffer>();
  for (const directory of directories) {
    for (const entry of await readdir(directory, { recursive: true, withFileTypes: true })) {
      const path = join(entry.parentPath, entry.name);
      if (entry.isFile()) files.set(path, await readFile(path));
    }
  }
  return files;
}
