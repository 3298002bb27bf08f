/**
 * Expired streams, aged appends and deleted data are removed by later commands (state/sweep.ts), which an idle log
 * lacks. Every gateway runs a sweeper that submits them. It waits a random time first, and leaves the work to any other
 * that has begun meanwhile. The same commands record that time passes for leases (state/outages.ts).
 */
import { Scope, sleep, untilAborted } from '../../common/call-scope.js';
import { internal } from '../../client/internal.js';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Logger } from '../../common/logger.js';
import type { Machine } from '../../machine/machine.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { Applied } from '../state/apply.js';
import type { LeaseChange } from '../state/lease-changes.js';
import { countedUntilMs, isOutageOpen, outagesMs } from '../state/outages.js';
import { oldPrefix } from '../state/removal.js';
import type { TouchCommand } from '../state/stream-command.js';
import { encodeCommand, limitsVersion } from '../state/stream-command.js';
import { nextSweepMs, sweepCommand } from '../state/sweep.js';
import type { WorkTurns } from './work-turns.js';

/** The longest sleep. Looking at two keys is cheaper than following commands, snapshots and changes of the clock. */
const pollMs = 1000;

/** The random wait. In a busy log, ordinary commands do the work during it. */
const deferralMsMin = 100;
const deferralMsMax = 1000;

/** After a failure or a command without effect, the pause doubles up to this. */
const retryMsMax = 60_000;

/** How long a gateway that is being closed continues with work that is due, and how long it waits for a leader. */
const finishMsMax = 2000;
const leaderWaitMsMax = 500;

/** A read-only gateway leaves the work to the others, but may be granted the permission. */
const deniedMs = 3_600_000;

/** Before version 4 a command removes one stream, so several are sent at once while each removes only a few keys. */
const commandsMax = 256;
const fewKeys = 64;

/** While a lease is running, a command is due when the last one is this old. */
const leaseTickMs = 500;

export interface SweeperParts {
  readonly machine: Machine<Applied>;
  readonly turns: WorkTurns;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly logger: Logger | undefined;
  /** The gateway closes with a node, which may end the term. */
  readonly isOnNode: boolean;
}

export class Sweeper {
  readonly #parts: SweeperParts;
  readonly #scope: Scope;
  /** The sweep commands of all gateways that this replica has applied, and the log time of the last. */
  #sweeps = 0;
  #sweptMs = 0;
  /** How far the leader's clock was ahead of this one at the last own command. */
  #skewMs = 0;
  /** Monotonic. Until then, this gateway is taken to be read-only. */
  #deniedUntilMs = -Infinity;
  /** The ends of the leases that this replica has seen, less the outages up to then. */
  readonly #leases = new Map<string, number>();
  /** By path, the commands in flight that readers wait for. */
  readonly #touches = new Map<string, Promise<void>>();

  constructor(parts: SweeperParts) {
    this.#parts = parts;
    this.#scope = new Scope(parts.clock, 'the stream sweeper', {});
    void this.#run();
  }

  /** An estimate of the time that a command would get now. That of the last command may be long ago. */
  get nowMs(): number {
    const { clock, turns } = this.#parts;
    return Math.max(turns.logMs, clock.wallMs() + this.#skewMs);
  }

  applied(timeMs: number, { isSweep, leases }: Applied): void {
    if (leases !== undefined) this.#noteLeases(leases);
    if (isSweep !== true) return;
    this.#sweeps += 1;
    this.#sweptMs = timeMs;
  }

  /** Drops the aged appends of one stream before it is read. Concurrent calls share a command. Never rejects. */
  async touch(path: string): Promise<void> {
    if (this.#isDenied) return;
    const touch =
      this.#touches.get(path) ??
      this.#submit({ op: 'touch', path, isRead: false })
        .catch((error: unknown) => this.#failed(error))
        .finally(() => this.#touches.delete(path));
    this.#touches.set(path, touch);
    await touch;
  }

  /** Whether deleted or expired data is waiting for a command. */
  get hasWork(): boolean {
    return this.#isDue(() => nextSweepMs(this.#parts.machine.store));
  }

  /** Whether leases would lose the time since the last command if the term ended now. Some may be unknown here. */
  get hasUncountedTime(): boolean {
    return this.#parts.isOnNode && this.#isDue(() => this.#tickMs);
  }

  /** For a process that ends before its turn comes. Never rejects. */
  async finish(): Promise<void> {
    const { machine, clock } = this.#parts;
    const scope = new Scope(clock, 'sweeping the streams', { timeoutMs: finishMsMax });
    try {
      await machine.barrier({ timeoutMs: leaderWaitMsMax });
      if (this.hasWork) await untilAborted(this.#sweep(), scope.signal);
      if (this.hasUncountedTime) await untilAborted(this.#submit(sweepCommand), scope.signal);
    } catch (error) {
      this.#failed(error);
    } finally {
      scope.end();
    }
  }

  close(): void {
    this.#scope.abort(new LogLogError('CLOSED', 'the streams are closed'));
  }

  get #isDenied(): boolean {
    return this.#parts.clock.monotonicMs() < this.#deniedUntilMs;
  }

  #isDue(dueMs: () => number): boolean {
    const { machine } = this.#parts;
    if (this.#isDenied || this.#scope.reason !== undefined || machine[internal].isRebuilding())
      return false;
    try {
      return dueMs() <= this.nowMs;
    } catch {
      return false; // the machine reports a failure of its store
    }
  }

  /** The log time from which a command has something to do. */
  get #dueMs(): number {
    const { machine } = this.#parts;
    if (isOutageOpen(machine.store, machine[internal].term())) return 0;
    return Math.min(nextSweepMs(machine.store), this.#leases.size > 0 ? this.#tickMs : Infinity);
  }

  get #tickMs(): number {
    const { machine } = this.#parts;
    return (countedUntilMs(machine.store, machine[internal].term()) ?? Infinity) + leaseTickMs;
  }

  #noteLeases(leases: readonly LeaseChange[]): void {
    const pausedMs = outagesMs(this.#parts.machine.store) ?? 0;
    for (const [lease, endMs] of leases) {
      if (endMs > 0) this.#leases.set(lease, endMs - pausedMs);
      else this.#leases.delete(lease);
    }
  }

  /** A lease is kept until the log has a command after its end. Before version 4, the log counts no outages. */
  #forgetEndedLeases(): void {
    const { machine } = this.#parts;
    if (this.#leases.size === 0 || isOutageOpen(machine.store, machine[internal].term())) return;
    const countedMs = this.#tickMs - leaseTickMs - (outagesMs(machine.store) ?? 0);
    for (const [lease, endMs] of this.#leases) if (endMs <= countedMs) this.#leases.delete(lease);
  }

  #failed(error: unknown): void {
    const { clock, logger } = this.#parts;
    const { code } = asLogLogError(error);
    if (code === 'CLOSED') return this.close();
    if (code === 'PERMISSION_DENIED') this.#deniedUntilMs = clock.monotonicMs() + deniedMs;
    logger?.debug({ err: error }, 'sweeping the streams failed');
  }

  async #run(): Promise<void> {
    const { clock } = this.#parts;
    let pauseMs = 0;
    while (this.#scope.reason === undefined) {
      const longerMs = Math.min(2 * pauseMs + pollMs, retryMsMax);
      try {
        if (pauseMs > 0) await sleep(clock, pauseMs, this.#scope.signal);
        await this.#untilOwnTurn();
        pauseMs = (await this.#sweep()) ? 0 : longerMs;
      } catch (error) {
        this.#failed(error);
        pauseMs = longerMs;
      }
    }
  }

  /** Resolves when work is due that no other gateway is doing. */
  async #untilOwnTurn(): Promise<void> {
    const { machine, clock, random } = this.#parts;
    const { signal } = this.#scope;
    for (;;) {
      this.#forgetEndedLeases();
      const nowMs = this.nowMs;
      const leftMs = this.#isDenied ? Infinity : this.#dueMs - nowMs;
      if (leftMs > 0) {
        await sleep(clock, Math.ceil(Math.min(leftMs, pollMs)), signal);
        continue;
      }
      const sweeps = this.#sweeps;
      await sleep(
        clock,
        deferralMsMin + random.fraction() * (deferralMsMax - deferralMsMin),
        signal,
      );
      if (this.#dueMs > nowMs) continue;
      // A replica that is behind would repeat what the others have done.
      await machine.barrier({ signal });
      if (this.#sweeps === sweeps && this.#dueMs <= nowMs) return;
    }
  }

  /** Does what is due now. False if nothing was by the leader's clock. */
  async #sweep(): Promise<boolean> {
    const { machine, random } = this.#parts;
    const firstMs = this.#dueMs;
    let untilMs = Infinity;
    for (let count = 1; this.#dueMs <= untilMs;) {
      const [sweeps, keys] = [this.#sweeps, machine.store.size];
      await Promise.all(Array.from({ length: count }, () => this.#submit(sweepCommand)));
      untilMs = Math.min(untilMs, this.#sweptMs);
      // Gateways that sweep concurrently drop out at random, until one remains.
      if (this.#sweeps - sweeps > count && random.fraction() < 0.5) break;
      const isLight =
        machine.version < limitsVersion && keys - machine.store.size < count * fewKeys;
      const limit = isLight ? Math.min(2 * count, commandsMax) : 1;
      count = Math.max(1, [...machine.store.entries({ prefix: oldPrefix, limit })].length);
    }
    return firstMs <= untilMs;
  }

  /** Every command of the sweeper goes through here. */
  async #submit(command: TouchCommand): Promise<void> {
    const { machine, clock, turns } = this.#parts;
    await machine[internal].submitAhead(encodeCommand(command, Buffer.alloc(0)));
    turns.synchronize();
    this.#skewMs = turns.logMs - clock.wallMs();
  }
}
