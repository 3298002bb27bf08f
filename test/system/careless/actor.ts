/** A process of the careless host. Once it is open, it writes and takes a lock until it ends. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import type { OpenOptions } from '../../../index.js';
import type { Failure } from '../../embed/directory/user-process.js';
import { UserProcess } from '../../embed/directory/user-process.js';
import type { Kind, Ledger } from './ledger.js';

const leaseMs = 5000;
const holdMs = 150;
const writePauseMs = 60;

export const paths = { stream: 'values', shard: 'sharded/values' } as const;

export interface Role {
  readonly name: string;
  readonly node: string;
  /** An application names its cluster. A script has only the path. */
  readonly kind: 'application' | 'script';
  readonly options: OpenOptions;
  /** The checkout of an earlier release. */
  readonly release: string | undefined;
}

export interface Stage {
  readonly t: Pick<Test, 'teardown'>;
  readonly ledger: Ledger;
  readonly hasShards: boolean;
  /** Whether the writes of a process that has opened this cluster must be kept. */
  isNamed(role: Role, clusterId: string | undefined): boolean;
}

export class Actor {
  readonly role: Role;
  readonly process: UserProcess;
  /** Resolves when `open` has ended. */
  readonly opened: Promise<void>;
  state: 'opening' | 'open' | 'refused' | 'ended' = 'opening';
  refusal: Failure | undefined;
  httpAddress: string | undefined;
  /** Set if its directory was replaced under it, so that it has to fail. */
  isDoomed = false;
  readonly #stage: Stage;
  #count = 0;
  #isEnding = false;

  constructor(stage: Stage, role: Role) {
    this.role = role;
    this.#stage = stage;
    this.process = new UserProcess(stage.t, role.release);
    this.opened = this.#open();
  }

  get isServing(): boolean {
    return this.state === 'open' && !this.isDoomed;
  }

  async end(how: Parameters<UserProcess['end']>[0]): Promise<void> {
    const isOpen = this.state === 'open';
    [this.state, this.#isEnding] = ['ended', true];
    // A supervisor kills a process that takes too long, as one without a quorum may.
    const timer = setTimeout(() => this.process.child.kill('SIGKILL'), 8000);
    await this.process.end(isOpen ? how : 'SIGKILL').catch(() => this.process.end('SIGKILL'));
    clearTimeout(timer);
  }

  async #open(): Promise<void> {
    try {
      const { clusterId, httpAddress } = await this.process.call('open', this.role.options);
      if (this.#isEnding) return;
      [this.state, this.httpAddress] = ['open', httpAddress];
      if (!this.#stage.isNamed(this.role, clusterId))
        return void this.process.call('set', 'stray').catch(() => undefined);
      void this.#keepWriting();
      void this.#keepLocking();
    } catch (error) {
      if (this.#isEnding) return;
      [this.state, this.refusal] = ['refused', error as Failure];
      await this.process.end('SIGKILL');
    }
  }

  async #keepWriting(): Promise<void> {
    const { ledger, hasShards } = this.#stage;
    const kinds: Kind[] = hasShards ? ['key', 'stream', 'shard'] : ['key', 'stream'];
    while (this.process.isRunning) {
      for (const kind of kinds) {
        const value = `${this.role.name} ${(this.#count += 1)}`;
        const acknowledge = ledger.begin({ kind, value, writer: this.role.name });
        const call =
          kind === 'key'
            ? this.process.call('set', value)
            : this.process.call('append', value, paths[kind]);
        await call.then(acknowledge, () => undefined);
      }
      await sleep(writePauseMs);
    }
  }

  async #keepLocking(): Promise<void> {
    for (; !this.#isEnding && this.process.isRunning; await sleep(holdMs)) {
      const record = this.#stage.ledger.beginLock();
      const fence = await this.process.call('lock', leaseMs).catch(() => undefined);
      if (fence === undefined) continue;
      const fromMs = performance.now();
      await sleep(holdMs);
      const isRevoked = (): boolean => this.process.lostFences.has(fence);
      if (!this.#isEnding)
        record({ holder: this.role.name, fromMs, toMs: performance.now(), isRevoked });
      await this.process.call('unlock').catch(() => undefined);
    }
  }
}
