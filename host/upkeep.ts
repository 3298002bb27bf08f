/**
 * Submits the commands that an idle log lacks. A machine removes what has expired, and counts the time of leases, only
 * while it applies a command. Every replica runs this loop. When work is due, it waits a random time, and leaves the work
 * to any other replica that has begun meanwhile.
 */
import { Scope, sleep } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import { internal } from '../client/internal.js';
import type { Logger } from '../common/logger.js';
import type { Machine } from '../machine/machine.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import type { LogTime } from './log-time.js';

/** The longest sleep. Polling the store is cheaper than following commands, snapshots and changes of the clock. */
const pollMs = 1000;

/** The random wait. In a busy log, ordinary commands do the work during it. */
const deferralMsMin = 100;
const deferralMsMax = 1000;

/** Urgent work shortens the longest sleep and the random wait to this share. */
const urgentShare = 0.1;

/** After a permanent failure or a command without effect, the pause doubles up to this. */
const retryMsMax = 60_000;

/** A read-only replica leaves the work to the others, but may be granted the permission later. */
const deniedMs = 3_600_000;

export interface UpkeepParts {
  readonly machine: Pick<Machine, 'name' | 'barrier' | typeof internal>;
  readonly client: Client;
  readonly time: LogTime;
  readonly logger: Logger | undefined;
}

export interface UpkeepTask {
  /** The log time from which a command has something to do. */
  dueMs(): number;
  /** Whether a caller is waiting for the work. */
  isUrgent?(): boolean;
  /** Submits the commands that are due. Resolves with false if nothing was due by the leader's clock. */
  run(): Promise<boolean>;
}

export class Upkeep {
  /** The upkeep commands of all replicas that this one has applied. A machine whose work takes many commands counts them. */
  commands = 0;
  readonly #parts: UpkeepParts;
  readonly #task: UpkeepTask;
  readonly #scope: Scope;
  /** Monotonic. Until then, this replica is assumed to lack the append permission. */
  #deniedUntilMs = -Infinity;

  /** The task is first called in a later turn of the event loop. */
  constructor(parts: UpkeepParts, task: UpkeepTask) {
    this.#parts = parts;
    this.#task = task;
    this.#scope = new Scope(parts.client.environment.clock, 'upkeep', {});
    void this.#run();
  }

  get canSubmit(): boolean {
    const { clock } = this.#parts.client.environment;
    return this.#scope.reason === undefined && clock.monotonicMs() >= this.#deniedUntilMs;
  }

  /** Also for the commands that the task's owner submits outside the loop. */
  noteFailure(error: unknown): void {
    const { machine, client, logger } = this.#parts;
    const { code } = asLogLogError(error);
    if (code === 'CLOSED') return this.close();
    if (code === 'PERMISSION_DENIED')
      this.#deniedUntilMs = client.environment.clock.monotonicMs() + deniedMs;
    logger?.debug({ machine: machine.name, err: error }, 'upkeep of a state machine failed');
  }

  close(): void {
    this.#scope.abort(new LogLogError('CLOSED', 'the replica is closed'));
  }

  async #run(): Promise<void> {
    for (let pauseMs = 0; this.#scope.reason === undefined;) {
      const longerMs = Math.min(2 * pauseMs + pollMs, retryMsMax);
      try {
        await this.#sleep(pauseMs);
        await this.#untilOwnTurn();
        pauseMs = (await this.#task.run()) ? 0 : longerMs;
      } catch (error) {
        this.noteFailure(error);
        // Leases stand still after an outage until the first command, so that must not be delayed.
        pauseMs = asLogLogError(error).retry === 'no' ? longerMs : pollMs;
      }
    }
  }

  /** Resolves when work is due that no other replica is doing. */
  async #untilOwnTurn(): Promise<void> {
    const { machine, client, time } = this.#parts;
    for (;;) {
      const { nowMs } = time;
      const share = this.#task.isUrgent?.() === true ? urgentShare : 1;
      const leftMs = this.canSubmit ? this.#task.dueMs() - nowMs : Infinity;
      if (leftMs > 0) {
        await this.#sleep(Math.ceil(Math.min(leftMs, share * pollMs)));
        continue;
      }
      const { commands } = this;
      const fraction = client.environment.random.fraction();
      await this.#sleep(share * (deferralMsMin + fraction * (deferralMsMax - deferralMsMin)));
      if (this.#task.dueMs() > nowMs || machine[internal].isOnImpairedNode()) continue;
      // A replica that is behind would repeat what the others have done.
      await machine.barrier({ signal: this.#scope.signal });
      if (this.commands === commands && this.#task.dueMs() <= nowMs) return;
    }
  }

  #sleep(delayMs: number): Promise<void> {
    return sleep(this.#parts.client.environment.clock, delayMs, this.#scope.signal);
  }
}
