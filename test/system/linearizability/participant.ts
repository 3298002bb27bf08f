/** Opens the machine again and again, and uses it with several workers until it closes it. */
import { existsSync } from 'node:fs';
import { cp, rename, rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import type { RandomSource } from '../../../common/clock.js';
import type { Client, MachineOptions } from '../../../index.js';
import { connect, LogLogError, Machine } from '../../../index.js';
import type { OperationRecorder } from './operation-recorder.js';
import { encodeCommand } from './registers.js';

/** Some are before the ballast, and some after it: copies of the state have them in different pieces. */
const registerNames = ['a', 'b', 'x', 'y', 'z'];

const workers = 12;
const pauseMsMax = 20;
const openMsMax = 6000;
const closedMsMax = 500;
/** Longer than an election. */
const timeoutMs = 5000;

export interface ParticipantOptions {
  readonly addresses: readonly string[];
  /** Reads the log from this node only. */
  readonly node: string | undefined;
  readonly machine: MachineOptions<number>;
  readonly paddingBytes: number;
  /** Reads do not wait for `barrier`, which is wrong. */
  readonly staleReads: boolean;
  readonly recorder: OperationRecorder;
  readonly random: RandomSource;
}

export class Participant {
  readonly problems: string[] = [];
  readonly #options: ParticipantOptions;

  constructor(options: ParticipantOptions) {
    this.#options = options;
  }

  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      try {
        const client = await connect(this.#options.addresses);
        try {
          await this.#use(client, signal);
        } finally {
          await client.close();
        }
      } catch (error) {
        this.#check(error);
      }
      await this.#turnBack();
      await sleep(this.#below(closedMsMax));
    }
  }

  /** A power failure can cost the last writes to the directory of a machine. Here it sometimes costs more. */
  async #turnBack(): Promise<void> {
    const { directory } = this.#options.machine;
    if (directory === undefined || !existsSync(directory)) return;
    const older = `${directory}-older`;
    if (!existsSync(older)) {
      await cp(directory, older, { recursive: true });
    } else if (this.#below(2) < 1) {
      await rm(directory, { recursive: true });
      await rename(older, directory);
    }
  }

  async #use(client: Client, signal: AbortSignal): Promise<void> {
    const { node, machine: options } = this.#options;
    const log = node === undefined ? client : { id: node, client: () => client };
    const machine = await Machine.open(log, options);
    machine.on('stopped', (reason) => this.problems.push(`stopped: ${reason.message}`));
    const closing = new AbortController();
    const working = Array.from({ length: workers }, () => this.#work(machine, closing.signal));
    await sleep(this.#below(openMsMax), undefined, { signal }).catch(() => undefined);
    // Half of the time in the middle of operations.
    closing.abort();
    if (this.#below(2) < 1) await Promise.all(working);
    await machine.close();
    await Promise.all(working);
  }

  async #work(machine: Machine<number>, signal: AbortSignal): Promise<void> {
    const { recorder } = this.#options;
    const seen = new Map<string, number>();
    let client = recorder.newClient();
    while (!signal.aborted) {
      await sleep(this.#below(pauseMsMax));
      const register = registerNames[Math.floor(this.#below(registerNames.length))] ?? '';
      try {
        seen.set(register, await this.#operate(machine, client, register, seen.get(register) ?? 0));
      } catch (error) {
        this.#check(error);
        // The old one may still be writing.
        client = recorder.newClient();
      }
    }
  }

  /** Returns what the register had. */
  #operate(
    machine: Machine<number>,
    client: number,
    register: string,
    expected: number,
  ): Promise<number> {
    const { recorder, staleReads, paddingBytes } = this.#options;
    const choice = this.#below(3);
    if (choice < 1) {
      return recorder.record(client, { kind: 'read', register }, async () => {
        if (!staleReads) await machine.barrier({ timeoutMs });
        return machine.store.get<number>(register) ?? 0;
      });
    }
    const value = recorder.newValue();
    const call = choice < 2 ? { register, value } : { register, value, expected };
    const kind = choice < 2 ? 'write' : 'cas';
    const command = encodeCommand(call, paddingBytes);
    return recorder.record(client, { kind, ...call }, () => machine.submit(command, { timeoutMs }));
  }

  /** The cluster may be unavailable, but nothing else may go wrong. */
  #check(error: unknown): void {
    const isExpected =
      error instanceof LogLogError && (error.code === 'CLOSED' || error.retry !== 'no');
    if (!isExpected) this.problems.push(String(error));
  }

  #below(limit: number): number {
    return this.#options.random.fraction() * limit;
  }
}
