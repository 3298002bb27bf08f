/**
 * Decides whether this replica is impaired: it answers, but cannot serve promptly. Clients, readiness probes and
 * `loglog status` all take the result from the node's status.
 *
 * Offsets do not tell a follower that it is behind, because on a slow link the leader's commit offset arrives as late as
 * the batches do. While the log grows, a follower therefore times a ReadIndex request until it can serve the offset in the
 * reply. Time is counted in Raft ticks, so a pause of the process is no impairment. Safety does not depend on any of this.
 */
import { withCause } from '../../../proto/node-state.js';
import type { Impairment, NodeStatus } from '../../../proto/node-status.js';
import type { Raft } from '../../raft/raft.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { electionTicks } from '../create-raft.js';
import type { RaftDriver } from '../raft-driver.js';
import type { Readers } from '../read/readers.js';
import type { Store } from '../store.js';

/** A delay counts as an impairment after this long, or after an election timeout if that is longer. */
const delayMsMin = 1000;

const probesPerDelay = 4;

/** An impairment is lasting after this many further delays. By then, an election has normally ended. */
const lastingDelays = 2;

/** A disk is slow if its writes have stalled twice within this many delays. */
const slowDiskDelays = 15;

/** A replica that has just found a leader is behind without a measurement if it lacks more than this. */
const missingBytesMax = 2 ** 20;

interface SelfCheckParts {
  readonly settings: Pick<LogSettings, 'electionTimeoutMs' | 'logger' | 'name'>;
  readonly raft: Raft;
  readonly driver: RaftDriver;
  readonly store: Store;
  readonly readers: Readers;
  /** Whether a write waits for disk space, which the status reports separately. */
  readonly isDiskFull: () => boolean;
  /** Whether no quorum hears the leader promptly. The time of a probe then says nothing about this replica. */
  readonly isLeaderLate: () => boolean;
  readonly processStatus: () => Pick<NodeStatus, 'resources'>;
}

interface Probe {
  readonly startTick: number;
  /** What was committed when the probe started, once the leader has replied. */
  offset: number | 'unasked' | 'asked';
}

export class SelfCheck {
  readonly #parts: SelfCheckParts;
  readonly #delayTicks: number;
  readonly #writes = new Stall();
  readonly #reads = new Stall();
  #tick = 0;
  /** The highest commit offset that a leader has announced. */
  #announcedOffset = 0;
  #probe: Probe | undefined;
  #lastProbe = { startTick: -Infinity, offset: 0 };
  /** Undefined from the loss of the leader until the next probe has ended or is late. */
  #isBehind: boolean | undefined;
  /** The ticks at which the last two stalls of writes were detected. */
  #stallTicks = { last: -Infinity, previous: -Infinity };
  #impairedTicks = 0;
  #hasServed = false;
  #hasWarned = false;

  constructor(parts: SelfCheckParts) {
    this.#parts = parts;
    const timeouts = Math.max(1, delayMsMin / parts.settings.electionTimeoutMs);
    this.#delayTicks = Math.ceil(timeouts * electionTicks);
  }

  get impairment(): Impairment | undefined {
    if (this.#writes.ticks >= this.#delayTicks && this.#isWriting)
      return { kind: 'disk', reason: 'the disk does not complete writes' };
    if (this.#reads.ticks >= this.#delayTicks && this.#parts.readers.diskReads.running > 0)
      return { kind: 'disk', reason: 'the disk does not complete reads' };
    if (this.#isIsolated) return { kind: 'isolated', reason: 'no contact with a leader' };
    const missingBytes = this.#announcedOffset - this.#parts.store.readableOffset;
    const isMeasuredBehind = this.#parts.isLeaderLate() ? undefined : this.#isBehind;
    if (!(isMeasuredBehind ?? missingBytes > missingBytesMax) || this.#isAlone) return undefined;
    return { kind: 'behind', reason: 'the replica lags behind the committed log' };
  }

  /** Why calls that need a quorum are refused instead of held. A replica that is only behind still completes them. */
  get refusal(): string | undefined {
    if (!this.#isLasting || this.#isAlone || this.#parts.isDiskFull()) return undefined;
    const { impairment } = this;
    if (impairment === undefined || impairment.kind === 'behind') return undefined;
    return withCause(impairment, this.#parts.processStatus()).reason;
  }

  /** Such a disk is never impaired for long, but may save each vote too late for its election. */
  get hasSlowDisk(): boolean {
    if (this.#isAlone) return false;
    return this.#tick - this.#stallTicks.previous < slowDiskDelays * this.#delayTicks;
  }

  noteAnnounced(commitOffset: number): void {
    this.#announcedOffset = Math.max(this.#announcedOffset, commitOffset);
  }

  tick(): void {
    const { store, readers } = this.#parts;
    this.#tick += 1;
    this.#writes.tick(this.#isWriting, store.durableOffset);
    if (this.#writes.ticks === this.#delayTicks)
      this.#stallTicks = { last: this.#tick, previous: this.#stallTicks.last };
    this.#reads.tick(readers.diskReads.running > 0, readers.diskReads.completed);
    if (this.#isIsolated || this.#isAlone) this.#probe = this.#isBehind = undefined;
    else this.#measureLag();
    const { impairment } = this;
    this.#impairedTicks = impairment === undefined ? 0 : this.#impairedTicks + 1;
    this.#log(impairment);
  }

  get #isLasting(): boolean {
    return this.#impairedTicks >= lastingDelays * this.#delayTicks;
  }

  get #isAlone(): boolean {
    return this.#parts.driver.membership.members.length === 1 && this.#isLeader;
  }

  get #isLeader(): boolean {
    return this.#parts.driver.role.role === 'leader';
  }

  get #isWriting(): boolean {
    const { driver, store, isDiskFull } = this.#parts;
    return (driver.isSaving || store.durableOffset < store.endOffset) && !isDiskFull();
  }

  /** A follower keeps the name of a silent leader for up to two election timeouts. */
  get #isIsolated(): boolean {
    const { tick, waitingSinceTick } = this.#parts.raft.state;
    if (this.#parts.driver.role.leader === null) return true;
    return !this.#isLeader && tick - waitingSinceTick >= this.#delayTicks;
  }

  #measureLag(): void {
    const probe = (this.#probe ??= this.#nextProbe());
    if (probe === undefined) return;
    if (probe.offset === 'unasked') this.#ask(probe);
    const { startTick, offset } = probe;
    const lagTicks = this.#tick - startTick;
    if (lagTicks >= this.#delayTicks) this.#isBehind = true;
    if (typeof offset !== 'number' || offset > this.#parts.store.readableOffset) return;
    // The lower threshold keeps a replica near the limit from alternating.
    this.#isBehind = this.#isBehind === true && 2 * lagTicks > this.#delayTicks;
    this.#lastProbe = { startTick, offset };
    this.#probe = undefined;
  }

  /** An idle log causes no probes. */
  #nextProbe(): Probe | undefined {
    const { startTick, offset } = this.#lastProbe;
    if (probesPerDelay * (this.#tick - startTick) < this.#delayTicks) return undefined;
    const hasGrown = Math.max(this.#announcedOffset, this.#parts.store.endOffset) > offset;
    return hasGrown || this.#isBehind ? { startTick: this.#tick, offset: 'unasked' } : undefined;
  }

  #ask(probe: Probe): void {
    const { driver, store } = this.#parts;
    probe.offset = this.#isLeader ? store.commitOffset : 'asked';
    if (this.#isLeader) return;
    driver.readIndex().then(
      (offset) => (probe.offset = offset),
      () => (probe.offset = 'unasked'),
    );
  }

  /** A node that is starting has messages of its own. Those of named logs would repeat the default log's. */
  #log(impairment: Impairment | undefined): void {
    const { logger, name } = this.#parts.settings;
    this.#hasServed ||= impairment === undefined;
    if ((impairment !== undefined) === this.#hasWarned || !this.#hasServed) return;
    if (name !== undefined && impairment?.kind === 'isolated') return;
    if (impairment !== undefined && (!this.#isLasting || this.#parts.isDiskFull())) return;
    this.#hasWarned = impairment !== undefined;
    if (impairment === undefined) return logger.info({}, 'this node is no longer impaired');
    const { kind: code, reason } = withCause(impairment, this.#parts.processStatus());
    logger.warn({ code, reason }, 'this node is impaired');
  }
}

/** Counts the ticks for which work has been pending without progress. */
class Stall {
  ticks = 0;
  #position = 0;

  tick(isPending: boolean, position: number): void {
    this.ticks = isPending && position === this.#position ? this.ticks + 1 : 0;
    this.#position = position;
  }
}
