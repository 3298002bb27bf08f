/** The application processes of a run, each with its own directory or volume. */
import type { ChildProcess } from 'node:child_process';
import { execFile, fork } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { orDeadline } from '../../cli/shared/command-options.js';
import type { OpenOptions } from '../../index.js';
import { inDirectory } from '../run.js';
import { planServers } from '../servers.js';
import type { Acknowledgement, Outcome, Reply, Request } from './application.js';

const run = promisify(execFile);
const applicationFile = fileURLToPath(new URL('application.js', import.meta.url));
const openMsMax = 120_000;

/** The failure code of requests to a process that has ended. */
export const exitedCode = 'PROCESS_EXITED';
const exited: Outcome = { failure: { code: exitedCode, message: 'the process has exited' } };

interface Call {
  readonly resolve: (outcome: Outcome) => void;
  readonly onAcknowledged: ((acknowledgement: Acknowledgement) => void) | undefined;
}

export class Application {
  readonly id: string;
  /** Contains only the data directory. */
  readonly volume: string;
  readonly directory: string;
  isReady = false;
  /** Exits that `kill` did not cause. */
  crashes = 0;
  readonly #arguments: string[];
  readonly #calls = new Map<number, Call>();
  #lastCall = 0;
  #child: ChildProcess | undefined;

  constructor(checkout: string, id: string, volume: string, options: OpenOptions) {
    this.id = id;
    this.volume = volume;
    this.directory = join(volume, 'data');
    this.#arguments = [checkout, JSON.stringify({ ...options, directory: this.directory })];
  }

  get pid(): number | undefined {
    return this.#child?.pid;
  }

  async start(): Promise<void> {
    // Inherited flags and variables could tune the node.
    const child = fork(applicationFile, this.#arguments, { execArgv: [], env: {} });
    this.#child = child;
    child.on('message', (reply: Reply) => {
      const call = this.#calls.get(reply.id);
      if ('acknowledged' in reply) return call?.onAcknowledged?.(reply.acknowledged);
      this.#calls.delete(reply.id);
      call?.resolve(reply);
    });
    // Unlike `exit`, this event follows the last acknowledgement.
    child.on('close', () => {
      if (!child.killed) this.crashes += 1;
      this.isReady = false;
      this.#child = undefined;
      for (const { resolve } of this.#calls.values()) resolve(exited);
      this.#calls.clear();
    });
    const { failure } = await orDeadline(openMsMax, `open on ${this.id}`, this.#outcomeOf(0));
    if (failure !== undefined) throw new Error(`open failed on ${this.id}`);
    this.isReady = true;
  }

  call(request: Request, onAcknowledged?: Call['onAcknowledged']): Promise<Outcome> {
    if (!this.isReady) return Promise.resolve(exited);
    const id = ++this.#lastCall;
    // If the channel is broken, `close` ends the call.
    this.#child?.send({ id, request }, () => {});
    return this.#outcomeOf(id, onAcknowledged);
  }

  async kill(): Promise<void> {
    if (this.#child === undefined) return;
    this.isReady = false;
    this.#child.kill('SIGKILL');
    await once(this.#child, 'close');
  }

  #outcomeOf(id: number, onAcknowledged?: Call['onAcknowledged']): Promise<Outcome> {
    return new Promise((resolve) => this.#calls.set(id, { resolve, onAcknowledged }));
  }
}

export interface ClusterPlan {
  readonly checkout: string;
  readonly nodes: number;
  /** The size of each node's tmpfs, which needs a mount namespace. 0 uses plain directories. */
  readonly volume: number;
  readonly directory: string;
}

export function withNodes<T>(
  plan: ClusterPlan,
  work: (nodes: readonly Application[]) => Promise<T>,
): Promise<T> {
  return inDirectory(plan.directory, 'space', async (root) => {
    const servers = (await planServers(root)).slice(0, plan.nodes);
    const peers = Object.fromEntries(servers.map((s) => [s.id, `${s.host}:${s.peerPort}`]));
    const nodes = servers.map(({ id, directory, host, port }) => {
      const options = plan.nodes === 1 ? {} : { id, peers, listen: `${host}:${port}` };
      return new Application(plan.checkout, id, directory, options);
    });
    const mounted: string[] = [];
    try {
      for (const { volume } of plan.volume > 0 ? nodes : []) {
        await run('mount', ['-t', 'tmpfs', '-o', `size=${plan.volume}`, 'bench', volume]);
        mounted.push(volume);
      }
      await Promise.all(nodes.map((node) => node.start()));
      return await work(nodes);
    } finally {
      await Promise.all(nodes.map((node) => node.kill()));
      for (const volume of mounted) await run('umount', [volume]);
    }
  });
}
