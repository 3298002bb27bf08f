/**
 * The leader's side of an append. It decides each append synchronously against the tip of the log, which includes
 * uncommitted batches. The append then ends in one of three ways:
 *
 * - `committed`: it gets the next offset, or is a retry and keeps its original one. It is acknowledged once a quorum has
 *   synced it.
 * - `rejected`: the log forbids it, as with a failed condition. The reply waits until ReadIndex has confirmed the leader
 *   and the tip that it was decided against is committed.
 * - `failed`: this node cannot decide, because it does not lead or a limit is reached. If it is deposed while an
 *   ordered append waits, the outcome is unknown.
 *
 * Deciding against the tip lets appends, conditional ones included, be pipelined without waiting for earlier commits.
 * The cost is the extra round trip of a rejection. `hasRoom` applies backpressure while too much is uncommitted.
 */
import type { Batch, KeyHash } from '../../../proto/batch.js';
import { batchEnd, noKey, sumsOf } from '../../../proto/batch.js';
import { encodeEntries } from '../../../proto/entries.js';
import { LogLogError, withOutcome } from '../../../proto/errors.js';
import {
  isConsumerCursor,
  placeholderCursors,
  tombstoneOf,
  tombstoneOffset,
} from '../../../proto/protective-cursors.js';
import { cursorsMax, headerBytes } from '../../../proto/limits.js';
import { isPosition, proofOf } from '../../../proto/position.js';
import type { WriteHello } from '../../../proto/service.js';
import type { Producer, ProducerBatch } from '../../log/producers.js';
import { producerIdOf } from '../../log/producers.js';
import type { NodeId } from '../../raft/types.js';
import type { Capacity } from '../space/capacity.js';
import type { ClusterClock } from '../cluster-clock.js';
import type { CommitWaits } from '../read/commit-waits.js';
import type { ArchiveState } from '../../log/archive-state.js';
import { archiveBody } from '../../log/archive-state.js';
import type { Catalogue, LogRecord } from '../../log/catalogue.js';
import { catalogueBody } from '../../log/catalogue.js';
import type { Hold } from '../../log/cursors.js';
import { cursorBody, machineCursors } from '../../log/cursors.js';
import type { Trim } from '../../log/trim.js';
import { trimBody } from '../../log/trim.js';
import type { Members } from '../members.js';
import type { HistoryProofs } from './history-proofs.js';
import { laterEntries } from './history-proofs.js';
import type { Outbox } from './outbox.js';
import type { Proposal } from '../proposal.js';
import type { RaftDriver } from '../raft-driver.js';
import type { Store } from '../store.js';
import type { Role } from '../../log/role.js';
import { contentOf, roleBody } from '../../log/role.js';
import { movedRecord } from '../../../proto/machine-entries.js';
import type { LogContent } from '../../../proto/machine-log.js';
import { noMachinesReason } from '../../../proto/machine-log.js';
import type { SpaceState } from '../../log/space-state.js';
import { spaceBody } from '../../log/space-state.js';
import { coversGap } from '../../../proto/space.js';

/**
 * Log that is not committed, or not on this node's own disk, which may be slower than a quorum of the
 * others. Less than the default of recentBytesMax, so that peers are served from memory.
 */
export const pendingBytesMax = 24 * 2 ** 20;

/** Appends that wait for a quorum, to be acknowledged or rejected. */
const waitingMax = 131_072;

export interface Append extends ProducerBatch {
  readonly kind: 'data' | 'fence';
  /** The hash of a unary append's idempotency key; `noKey` if it has none. */
  readonly key: KeyHash;
  readonly entryCount: number;
  readonly bodyChecksum: number;
  readonly body: Buffer;
  readonly expect?: number;
  readonly expectPosition?: string;
  readonly token?: Buffer;
  readonly stagedAt: readonly NodeId[];
  /** True if a state machine wrote it. A log accepts batches either from machines or from other writers. */
  readonly isMachine?: boolean | undefined;
  /** Called once. */
  done(result: AppendResult): void;
}

export type AppendResult =
  | {
      readonly type: 'committed';
      readonly offset: number;
      readonly end: number;
      /** The log had it already. */
      readonly existing: boolean;
      /** See proto/position.ts. */
      readonly proof: string;
    }
  /** The log forbids it: the append is not in the log, and never will be. */
  | { readonly type: 'rejected'; readonly error: LogLogError }
  /** This node cannot decide the append, or not at the moment. */
  | { readonly type: 'failed'; readonly error: LogLogError };

export class Orderer {
  readonly #name: string | undefined;
  readonly #driver: RaftDriver;
  readonly #store: Store;
  readonly #outbox: Outbox;
  readonly #members: Members;
  readonly #clusterClock: ClusterClock;
  readonly #waits: CommitWaits;
  readonly #capacity: Capacity;
  readonly #proofs: HistoryProofs;
  /** Rejections that wait for a ReadIndex round. */
  #confirming = 0;
  #stalled: string | null = null;
  /** The latest run of consecutive cursor saves. It reaches the end of the log while the tip has `endChain`. */
  #cursorRun = { from: 0, endChain: '' };
  readonly #onRoom = new Set<() => void>();

  constructor(parts: {
    /** Absent for the default log. */
    name: string | undefined;
    driver: RaftDriver;
    store: Store;
    outbox: Outbox;
    members: Members;
    clusterClock: ClusterClock;
    waits: CommitWaits;
    capacity: Capacity;
    proofs: HistoryProofs;
  }) {
    this.#name = parts.name;
    this.#driver = parts.driver;
    this.#store = parts.store;
    this.#outbox = parts.outbox;
    this.#members = parts.members;
    this.#clusterClock = parts.clusterClock;
    this.#waits = parts.waits;
    this.#capacity = parts.capacity;
    this.#proofs = parts.proofs;
  }

  /** False asks clients to wait for `onRoom`. A node that does not lead rejects appends at once. */
  get hasRoom(): boolean {
    if (this.#driver.leadingTerm === null) return true;
    if (this.#capacity.pacing.mustPause()) return false;
    const pendingBytes = this.#store.endOffset - this.#store.readableOffset;
    return pendingBytes < this.#capacity.shareOf(pendingBytesMax) && this.#waits.count < waitingMax;
  }

  /** Calls back once, when backpressure ends. */
  onRoom(call: () => void): void {
    this.#onRoom.add(call);
  }

  forget(call: () => void): void {
    this.#onRoom.delete(call);
  }

  /** Why the disk accepts no more writes for now; null if it does. */
  get stalled(): string | null {
    return this.#stalled ?? this.#capacity.quota.shortage;
  }

  /** Reports that the disk is full (a reason), or has free space again (null). */
  stall(reason: string | null): void {
    this.#stalled = reason;
  }

  /**
   * Begins a producer's session, or continues it. Resolves with what the log has of the producer, once
   * that is committed; rejects with EPOCH_FENCED or PRODUCER_EXPIRED if the session is over, and with
   * RESOURCE_EXHAUSTED if the log can remember no further name.
   */
  async openSession(hello: WriteHello): Promise<Producer> {
    const problem = this.problem;
    if (problem !== undefined) throw problem;
    const producer = producerIdOf(hello);
    const { producers: table } = this.#store.tip;
    const known = table.find(producer);
    const isNewName = hello.epoch === 0 && hello.producer !== undefined && known === undefined;
    const nameProblem = isNewName ? table.nameProblem(this.#clusterClock.nowMs()) : undefined;
    const isNew = hello.epoch === 0 && known?.session !== hello.session;
    const spaceProblem = isNew ? this.#capacity.quota.check(headerBytes) : undefined;
    if (spaceProblem !== undefined) throw spaceProblem;
    if (isNew && nameProblem === undefined) this.#openEpoch(hello);
    await this.confirm();
    if (nameProblem !== undefined) throw nameProblem;
    const { producers } = this.#store.committed;
    const found = producers.find(producer);
    const isSame = found?.session === hello.session;
    const current = producers.current(producer, isSame ? found.epoch : hello.epoch);
    if (current instanceof LogLogError) throw current;
    return current;
  }

  /** Resolves when the log is committed to begin at another offset. */
  trim(trim: Trim): Promise<void> {
    return this.#commitOwn('trim', trimBody(trim));
  }

  /** Resolves when the new state of the archive is committed. */
  archive(state: ArchiveState | null): Promise<void> {
    return this.#commitOwn('archive', archiveBody(state));
  }

  /** Resolves when the new record of reclaiming is committed. */
  space(state: SpaceState): Promise<void> {
    return this.#commitOwn('space', spaceBody(state));
  }

  /** Resolves when the new role of the log is committed. */
  role(role: Role): Promise<void> {
    return this.#commitOwn('role', roleBody(role));
  }

  /** Closes a mixed log to its state machines, and tells each that it has moved. Resolves when that is committed. */
  async endMachines(): Promise<void> {
    if (this.problem !== undefined) throw this.problem;
    const records = [...this.#store.tip.cursors.keys()]
      .filter((name) => machineCursors.test(name))
      .map((name) => movedRecord(name.replace(machineCursors, '')));
    if (records.length > 0) this.#driver.proposeOwn('data', encodeEntries(records));
    const recordsEnd = this.#store.endOffset;
    this.roll();
    await this.role({ holds: 'entries', recordsEnd });
  }

  /** Starts a new segment, so that everything ordered so far can be removed in whole segments. */
  roll(): void {
    if (this.problem === undefined) this.#driver.proposeOwn('roll', Buffer.alloc(0));
  }

  /** Commits the records that `decide` returns. Its error, or an empty result, holds for a committed catalogue. */
  async changeCatalogue(decide: (catalogue: Catalogue) => readonly LogRecord[]): Promise<void> {
    if (this.problem !== undefined) throw this.problem;
    const { catalogue, endOffset: revision } = this.#store.tip;
    const changedMs = Math.floor(this.#clusterClock.nowMs());
    let records: readonly LogRecord[] = [];
    try {
      records = decide(catalogue).map((record) => ({ ...record, revision, changedMs }));
    } finally {
      if (records.length === 0) await this.confirm();
    }
    if (records.length > 0) await this.#commitOwn('logs', catalogueBody(records));
  }

  /**
   * Resolves when the cursor is saved; without an offset, when it is removed. `hold` replaces its current hold. The tip
   * has the result as soon as this method returns.
   */
  async saveCursor(name: string, offset?: number, hold?: Hold): Promise<void> {
    if (this.problem !== undefined) throw this.problem;
    const { cursors, holds, endOffset: end } = this.#store.tip;
    const isOfMachine = !isConsumerCursor(name);
    if (isOfMachine && this.#content === 'mixed') throw beingSeparated();
    if (isOfMachine && this.#content === 'entries') {
      await this.confirm();
      if (offset === undefined && !cursors.has(name)) return;
      throw this.#noMachines();
    }
    if (offset !== undefined && offset > end) {
      await this.confirm();
      const reason = `cursor ${name} cannot be at ${offset}: the log ends at ${end}`;
      throw new LogLogError('OFFSET_BEYOND_END', reason, { end });
    }
    if (offset !== undefined && this.#isOvertaken(name, offset)) {
      const { firstOffset } = this.#store.tip;
      await this.confirm();
      if (cursors.has(name)) return;
      const reason = `cursor ${name} cannot be at ${offset}: the log begins at ${firstOffset}`;
      throw new LogLogError('OFFSET_TRIMMED', reason, { firstOffset });
    }
    if (offset !== undefined && !cursors.has(name) && cursors.size >= cursorsMax) {
      const [oldest] = [...cursors].find(([, position]) => position === tombstoneOffset) ?? [];
      if (oldest === undefined) {
        await this.confirm();
        const reason = `the log has ${cursorsMax} cursors; remove unused ones, whose consumers will never run again`;
        throw new LogLogError('RESOURCE_EXHAUSTED', reason, { retry: 'no', limit: cursorsMax });
      }
      this.#driver.proposeOwn('cursor', cursorBody(oldest, undefined));
    }
    if (isOfMachine && offset !== undefined) this.#claimForMachines();
    if (offset === undefined && cursors.has(name) && machineCursors.test(name)) {
      this.#driver.proposeOwn('cursor', cursorBody(tombstoneOf(name), tombstoneOffset));
    }
    const from = this.#cursorRun.endChain === this.#store.tip.endChain ? this.#cursorRun.from : end;
    const saved = cursors.get(name) ?? -1;
    // Each save moves the end of the log, so a consumer that saves the end would never come to rest.
    const passesOnlySaves = offset !== undefined && from <= saved && saved <= offset;
    if (passesOnlySaves && isConsumerCursor(name) && hold === holds.get(name))
      return this.confirm();
    const committed = this.#commitOwn('cursor', cursorBody(name, offset, hold));
    this.#cursorRun = { from, endChain: this.#store.tip.endChain };
    // The placeholder is removed after the save, so one of the two cursors holds the log at every offset.
    const placeholder = offset === undefined ? undefined : placeholderCursors.get(name);
    const isReplaced = placeholder !== undefined && cursors.has(placeholder);
    await (isReplaced ? Promise.all([committed, this.saveCursor(placeholder)]) : committed);
  }

  /**
   * Whether reclaiming has passed the offset since a machine chose it. At a trimmed offset, the cursor would claim that
   * the machine has lost commands.
   */
  #isOvertaken(name: string, offset: number): boolean {
    const { firstOffset, space, cursors } = this.#store.tip;
    return (
      machineCursors.test(name) &&
      offset < firstOffset &&
      (cursors.get(name) ?? Infinity) >= firstOffset &&
      coversGap(space ?? undefined, offset, firstOffset)
    );
  }

  async #commitOwn(
    kind: 'trim' | 'cursor' | 'archive' | 'logs' | 'space' | 'role',
    body: Buffer,
  ): Promise<void> {
    if (this.problem !== undefined) throw this.problem;
    const end = batchEnd(this.#driver.proposeOwn(kind, body).header);
    await new Promise<void>((resolve, reject) => {
      this.#waitFor(end, (problem) => (problem === undefined ? resolve() : reject(problem)));
    });
  }

  /** Orders an append whose body has been checked, or rejects it. */
  submit(append: Append): void {
    const { expectPosition } = append;
    if (expectPosition !== undefined && !isPosition(expectPosition)) {
      const error = new LogLogError('OFFSET_INVALID', 'expect_position is not a position of a log');
      return append.done({ type: 'rejected', error });
    }
    const problem = this.problem ?? (expectPosition && this.#proofs.delayOf(expectPosition));
    if (problem) {
      append.done({ type: 'failed', error: problem });
      return;
    }
    // Before the conditions: a retry of an accepted append would find its own entries in the log, and
    // be told that another client has appended.
    const verdict = this.#store.tip.decide(append);
    switch (verdict.type) {
      case 'duplicate':
        this.#acknowledgeAgain(append, verdict);
        break;
      case 'skipped':
        this.#reject(append, this.#conflictOf(append) ?? earlierConflictOf(append));
        break;
      case 'reject':
        this.#reject(append, verdict.error);
        break;
      case 'order': {
        const conflict = this.#conflictOf(append);
        const delay = this.#delayOf(append);
        if (conflict !== undefined) this.#reject(append, conflict);
        else if (delay !== undefined) append.done({ type: 'failed', error: delay });
        else this.#order(append);
      }
    }
  }

  /** Acknowledges what is committed now. */
  committed(offset: number): void {
    this.#waits.committed(offset);
    this.#callIfRoom();
  }

  /** More of the log is on this node's disk. */
  synced(): void {
    this.#callIfRoom();
  }

  /** Trimming has caught up with the appends. */
  resume(): void {
    this.#callIfRoom();
  }

  /** Another leader may still commit what this node has ordered. */
  deposed(): void {
    this.#failWaiting(this.#members.notLeader('unknown'));
  }

  stop(error: LogLogError): void {
    this.#failWaiting(withOutcome(error, 'unknown'));
  }

  /** Why this node cannot accept any append now. */
  get problem(): LogLogError | undefined {
    if (this.#driver.leadingTerm === null) return this.#members.notLeader();
    const { endOffset, durableOffset } = this.#store;
    // One append is let through to wait for disk space. If the followers have space, it is replicated to
    // them, and this leader steps down because its own sync hangs. A node with free space then leads.
    if (this.#stalled !== null && durableOffset < endOffset) {
      return new LogLogError('RESOURCE_EXHAUSTED', `the leader's disk: ${this.#stalled}`);
    }
    if (this.#waits.count + this.#confirming < waitingMax) return undefined;
    return new LogLogError('RESOURCE_EXHAUSTED', 'too many appends are waiting for a quorum', {
      limit: waitingMax,
    });
  }

  #order(append: Append): void {
    const error = this.#capacity.quota.check(headerBytes + append.body.length);
    if (error !== undefined) return append.done({ type: 'failed', error });
    if (append.isMachine === true) this.#claimForMachines();
    const { kind, producer, epoch, sequence, entryCount, bodyChecksum, key, digest } = append;
    const sums = { entryCount, bodyChecksum, key, digest };
    const proposal = { kind, producer, epoch, sequence, ...sums };
    const { header } = this.#propose(proposal, append.body, append.stagedAt);
    const { offset, chain } = header;
    const end = batchEnd(header);
    this.#waitFor(end, (problem) => {
      if (problem !== undefined) append.done({ type: 'failed', error: problem });
      else append.done({ type: 'committed', offset, end, existing: false, proof: proofOf(chain) });
    });
  }

  /** A later epoch fences every older session of the producer. */
  #openEpoch(hello: WriteHello): void {
    const name = hello.producer === undefined ? [] : [Buffer.from(hello.producer)];
    const body = encodeEntries(name);
    const proposal = {
      kind: 'open',
      producer: producerIdOf(hello),
      epoch: this.#store.endOffset,
      sequence: hello.session,
      entryCount: name.length,
      key: noKey,
      ...sumsOf(body),
    } as const;
    this.#propose(proposal, body, []);
  }

  #propose(proposal: Proposal, body: Buffer, stagedAt: readonly NodeId[]): Batch {
    const batch = this.#driver.propose(proposal, body);
    this.#outbox.ordered(batch, stagedAt);
    return batch;
  }

  get #content(): LogContent {
    return contentOf(this.#store.tip, this.#name);
  }

  /** Gives the log the role `machines` if it has none. Call it before ordering a cursor or record of a machine. */
  #claimForMachines(): void {
    if (this.#store.tip.role === null)
      this.#driver.proposeOwn('role', roleBody({ holds: 'machines' }));
  }

  #noMachines(): LogLogError {
    const reason = noMachinesReason(this.#name, this.#store.tip.role !== null);
    return new LogLogError('INVALID_ARGUMENT', reason);
  }

  /** Returns a retryable error if an otherwise valid append cannot be ordered yet. */
  #delayOf({ key, isMachine }: Append): LogLogError | undefined {
    if (isMachine === true && this.#content === 'mixed') return beingSeparated();
    return key === noKey ? undefined : this.#store.tip.keys.problem(this.#clusterClock.nowMs());
  }

  #conflictOf(append: Append): LogLogError | undefined {
    const { kind, isMachine = false, expect, expectPosition, token } = append;
    if (kind === 'data' && this.#content === (isMachine ? 'entries' : 'machines'))
      return isMachine ? this.#noMachines() : noEntries(this.#name);
    const { dataEnd, endOffset, token: inForce } = this.#store.tip;
    if (token !== undefined && (inForce === null || !inForce.equals(token))) return wrongToken();
    const stale =
      expectPosition === undefined ? undefined : this.#proofs.conflictOf(expectPosition);
    if (stale !== undefined || expect === undefined) return stale;
    if (expect < dataEnd) return laterEntries(expect, dataEnd);
    if (expect <= endOffset) return undefined;
    const reason = `expected the log to end at ${expect}, but it ends at ${endOffset}`;
    return new LogLogError('CONDITION_AHEAD', reason, { end: endOffset });
  }

  /** The tables that recognize a retry have no chain values, so the proof is read from the log. */
  #acknowledgeAgain(append: Append, { offset, end }: { offset: number; end: number }): void {
    this.#waitFor(end, (error) => {
      if (error !== undefined) return append.done({ type: 'failed', error });
      void this.#proofs
        .proofAt(end)
        .then((proof) => append.done({ type: 'committed', offset, end, existing: true, proof }));
    });
  }

  /** Rejects an append because of what the log says. */
  #reject(append: Append, error: LogLogError): void {
    this.confirm().then(
      () => append.done({ type: 'rejected', error }),
      (problem: LogLogError) =>
        append.done({ type: 'failed', error: withOutcome(problem, 'none') }),
    );
  }

  /**
   * Resolves when this node may say what its log has. Two things must be sure first. The log as it is now
   * must be committed: a condition that fails because of a batch that is truncated later did not fail. And
   * this node must still lead: while it is cut off, a new leader may have committed other batches.
   */
  async confirm(): Promise<void> {
    const decidedAt = this.#store.endOffset;
    const term = this.#driver.leadingTerm;
    this.#confirming += 1;
    const isLeading = await this.#isStillLeading(term);
    this.#confirming -= 1;
    if (!isLeading) throw this.#members.notLeader();
    await new Promise<void>((resolve, reject) => {
      this.#waitFor(decidedAt, (problem) => (problem === undefined ? resolve() : reject(problem)));
    });
  }

  async #isStillLeading(term: number | null): Promise<boolean> {
    try {
      await this.#driver.readIndex();
    } catch {
      return false; // whatever the reason: nothing may be said about the log
    }
    return this.#driver.leadingTerm === term;
  }

  /** Calls back as soon as the log is committed up to `end`. */
  #waitFor(end: number, done: (problem?: LogLogError) => void): void {
    const { commitOffset, endOffset } = this.#store;
    if (end <= commitOffset) done();
    // After everything that is ordered, so that the list stays ascending.
    else this.#waits.add(endOffset, done);
  }

  #failWaiting(problem: LogLogError): void {
    this.#waits.fail(problem);
    this.#callForRoom();
  }

  #callIfRoom(): void {
    if (this.#onRoom.size > 0 && this.hasRoom) this.#callForRoom();
  }

  #callForRoom(): void {
    const calls = [...this.#onRoom];
    this.#onRoom.clear();
    for (const call of calls) call();
  }
}

function noEntries(name = ''): LogLogError {
  const reason = `log ${name} holds state machines, so it takes no entries; append to another log`;
  return new LogLogError('INVALID_ARGUMENT', reason);
}

function beingSeparated(): LogLogError {
  const reason = 'the state machines of an earlier release are being migrated; retry';
  return new LogLogError('UNAVAILABLE', reason);
}

function wrongToken(): LogLogError {
  return new LogLogError('TOKEN_MISMATCH', 'the fencing token does not match the current one');
}

/**
 * Why a batch was rejected on its first attempt, although it would be accepted now: a condition that can come
 * true later did not hold yet. Batches that followed it are in the log, so it stays out.
 */
function earlierConflictOf({ token, expect, expectPosition, sequence }: Append): LogLogError {
  if (token !== undefined) return wrongToken();
  const expected = expect ?? expectPosition;
  if (expected !== undefined) {
    return new LogLogError('CONDITION_AHEAD', `the log had not reached ${expected} yet`);
  }
  const reason = `sequence ${sequence} was skipped: later batches of the producer are in the log`;
  return new LogLogError('SEQUENCE_REUSED', reason);
}
