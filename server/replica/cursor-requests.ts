/** Serves the requests that save, hold and list cursors. It validates them; the orderer and cursor-leases.ts decide the writes. */
import type { ChainPoint } from '../../proto/chain-point.js';
import type { HoldCursorReply, HoldCursorRequest } from '../../proto/cursor-lease.js';
import { entriesOf } from '../../proto/entries.js';
import { LogLogError } from '../../proto/errors.js';
import { machineLogName } from '../../proto/machine-log.js';
import { machineCursors } from '../../proto/protective-cursors.js';
import type {
  CursorPosition,
  ReadCursorsReply,
  ReadCursorsRequest,
  SaveCursorRequest,
} from '../../proto/service.js';
import { batchesOf } from '../log/recent.js';
import { contentOf } from '../log/role.js';
import type { Archiver } from './archiving/archiver.js';
import type { History } from './archiving/history.js';
import type { Members } from './members.js';
import type { RaftDriver } from './raft-driver.js';
import type { CursorLags } from './read/cursor-lags.js';
import type { Store } from './store.js';
import type { CursorLeases } from './write/cursor-leases.js';
import type { Orderer } from './write/orderer.js';
import { nameProblemOf } from './write/unary-appends.js';

interface CursorRequestsParts {
  /** The name of the log; undefined for the default log. */
  readonly name: string | undefined;
  readonly members: Members;
  readonly store: Store;
  readonly driver: RaftDriver;
  readonly orderer: Orderer;
  readonly cursorLags: CursorLags;
  readonly cursorLeases: CursorLeases;
  readonly archiver: Pick<Archiver, 'checkCursor'>;
  readonly history: History;
}

export class CursorRequests {
  readonly #parts: CursorRequestsParts;
  readonly #catchUp: (signal: AbortSignal) => Promise<void>;

  /** `catchUp` resolves when this node can read everything that was committed before the call. */
  constructor(parts: CursorRequestsParts, catchUp: (signal: AbortSignal) => Promise<void>) {
    this.#parts = parts;
    this.#catchUp = catchUp;
  }

  async save(request: SaveCursorRequest, signal: AbortSignal): Promise<void> {
    const { name, offset, point, ifAbsent, expect } = request;
    const { store, orderer, cursorLeases } = this.#parts;
    await this.#checkCursor(name, point, signal);
    if (offset !== undefined && point === undefined && machineCursors.test(name))
      await this.#checkBoundary(name, offset);
    this.#parts.archiver.checkCursor(request);
    const [saved, hold] = [store.tip.cursors.get(name), store.tip.holds.get(name)];
    if (expect !== undefined && expect !== saved) {
      if (orderer.problem !== undefined) throw orderer.problem;
      await orderer.confirm();
      const found = saved === undefined ? 'does not exist' : `is at ${saved}`;
      const reason = `expected cursor ${name} at ${expect}, but it ${found}`;
      throw new LogLogError('CONDITION_FAILED', reason);
    }
    if (ifAbsent === true && saved !== undefined) {
      // The existing record is saved again, because it may not be committed yet.
      await orderer.saveCursor(name, saved, hold);
      return;
    }
    if (orderer.problem !== undefined && hold?.hasCheckpoint === true) throw orderer.problem;
    const kept = offset === undefined ? undefined : cursorLeases.holdAfterMove(name, offset);
    // The entries that a checkpoint still needs stay protected until it has followed.
    const waitsAt = kept && offset !== undefined ? Math.min(offset, saved ?? offset) : offset;
    const saving = orderer.saveCursor(name, waitsAt, kept);
    cursorLeases.noteChanged(name);
    await saving;
  }

  async hold(
    request: HoldCursorRequest,
    signal: AbortSignal,
  ): Promise<Omit<HoldCursorReply, 'lineage'>> {
    await this.#checkCursor(request.name, request.move?.point, signal);
    return this.#parts.cursorLeases.hold(request, signal);
  }

  async #checkCursor(
    name: string,
    point: ChainPoint | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const problem = nameProblemOf(name, 'a cursor');
    if (problem !== undefined) throw problem;
    if (point !== undefined && !(await this.hasPoint(point, signal))) {
      const reason = `cursor ${name} was not saved: the log was restored, recovered or reverted after its offset was determined`;
      throw new LogLogError('HISTORY_CHANGED', reason);
    }
  }

  /**
   * Rejects an offset of the reserved log at which no record begins, such as one taken from another log. A machine
   * replays from its cursor, so it would apply an arbitrary part of its commands.
   */
  async #checkBoundary(name: string, offset: number): Promise<void> {
    const { store, name: log } = this.#parts;
    if (log !== machineLogName || offset <= store.log.firstOffset || offset >= store.readableOffset)
      return;
    const page = await store.log.read(offset, 1, store.readableOffset);
    const [batch] = batchesOf(page);
    if (batch === undefined || page.offset === offset) return;
    if (
      batch.header.kind === 'data' &&
      [...entriesOf(batch)].some((entry) => entry.offset === offset)
    )
      return;
    const reason = `cursor ${name} cannot be at ${offset}, where no record of log ${log} begins; take the offset from client.log('${log}')`;
    throw new LogLogError('OFFSET_INVALID', reason);
  }

  /** False if the point is from another history of the log. Throws if this node cannot accept writes. */
  async hasPoint(point: ChainPoint, signal: AbortSignal): Promise<boolean> {
    const { store, history, orderer } = this.#parts;
    if (orderer.problem !== undefined) throw orderer.problem;
    if (point.end > store.readableOffset) await this.#catchUp(signal);
    return !(await history.contradicts(point));
  }

  async read(
    { withLag, withConsumers, name: wanted }: ReadCursorsRequest,
    signal: AbortSignal,
  ): Promise<ReadCursorsReply> {
    const { driver, members, cursorLags } = this.#parts;
    if (withConsumers === true && driver.leadingTerm === null) throw members.notLeader();
    await this.#catchUp(signal);
    const { committed } = this.#parts.store;
    const content = contentOf(committed, this.#parts.name);
    const hasMoved = committed.role?.holds === 'entries';
    const names = [...committed.cursors]
      .filter(([name]) => wanted === undefined || name === wanted)
      .toSorted(([a], [b]) => (a < b ? -1 : 1));
    const cursors = names.map(([name, offset]) => ({ name, offset }));
    const reply = { cursors, content, ...(hasMoved && { hasMoved }) };
    if (withConsumers === true) return { ...reply, cursors: await this.#consumersOf(cursors) };
    return withLag === true ? { ...reply, cursors: await cursorLags.measure(cursors) } : reply;
  }

  async #consumersOf(cursors: readonly CursorPosition[]): Promise<ReadCursorsReply['cursors']> {
    const { cursorLags, cursorLeases, history } = this.#parts;
    const [lags, missedBefore] = await Promise.all([
      cursorLags.measure(cursors),
      cursorLags.missedBefore(cursors),
    ]);
    return lags.map((lag) => ({
      ...lag,
      ...(lag.lagBytes > 0 && lag.offset < missedBefore && { firstOffset: history.firstOffset }),
      ...cursorLeases.describe(lag.name, lag.offset),
    }));
  }
}
