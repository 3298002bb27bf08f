/**
 * Rebuilds a store from the log: from the first complete snapshot at or after the machine's cursor, or from its first
 * command if there is none.
 */
import { createHash } from 'node:crypto';
import type { CallOptions } from '../../common/call-scope.js';
import { reasonOf } from '../../common/call-scope.js';
import type { Client } from '../../client/client.js';
import type { Cursor } from '../../client/read/cursor.js';
import type { ReadOptions, Replay } from '../../client/read/reader.js';
import { internal } from '../../client/internal.js';
import type { BatchHeader } from '../../proto/batch.js';
import type { ChainPoint } from '../../proto/chain-point.js';
import { pointAfter } from '../../proto/batch.js';
import type { Entry } from '../../proto/entries.js';
import { asLogLogError, assert, LogLogError } from '../../proto/errors.js';
import { tombstoneOf } from '../../proto/protective-cursors.js';
import { lineagesDiffer } from '../../proto/lineage.js';
import { coversGap } from '../../proto/space.js';
import type { CommandCodec } from '../command.js';
import { pointAt } from '../provenance.js';
import type { Ending, SnapshotId } from './snapshot-format.js';
import { endingIn, isPartOf } from './snapshot-format.js';
import type { StateStore } from '../store/state-store.js';

/** What a rebuilt store starts with. */
export interface Restored {
  readonly version: number;
  readonly isUnused: true | undefined;
  readonly point: ChainPoint;
  /** The end of the batch that completes the snapshot; undefined if there is none. */
  readonly completedAt: ChainPoint | undefined;
  /** Commands that the other replicas have skipped. A fixed `apply` must not apply them either. */
  readonly skipped: ReadonlySet<number>;
  /** Where the snapshot begins and its size, or where the commands begin and 0. */
  readonly snapshot: { readonly offset: number; readonly bytes: number };
}

/** Reads of one restore must not mix histories. */
export interface Reading {
  readonly signal: AbortSignal;
  readonly lineage: number | undefined;
}

/** The offsets are those of its `begin`. */
interface Snapshot extends SnapshotId {
  readonly offset: number;
  readonly end: number;
  /** The end of the batch that holds its `begin`. */
  readonly point: ChainPoint;
  /** The payload of its pieces so far. */
  bytes: number;
}

interface Complete {
  readonly snapshot: Snapshot;
  readonly ending: Ending;
  /** The end of the batch that holds its `end`. */
  readonly point: ChainPoint;
}

interface Scanned {
  readonly found: Complete | undefined;
  readonly skipped: ReadonlySet<number>;
  /** Whether the machine has written anything to that part of the log. */
  readonly hasEntries: boolean;
  /** Where the log ended. */
  readonly end: number;
}

export interface RestoreParts {
  readonly client: Client;
  readonly codec: CommandCodec;
  readonly store: StateStore<unknown>;
  readonly cursor: Cursor;
  readonly keepsLastCopy: boolean;
  /** Whether a machine that has never had a cursor cannot have entries in the log. */
  readonly startsAtEnd: boolean;
}

export async function firstOffsetOf(client: Client, options: CallOptions): Promise<number> {
  const { nodes } = await client.status(options);
  return Math.max(0, ...nodes.map((node) => (node.reachable ? node.firstOffset : 0)));
}

export class SnapshotRestore {
  readonly #parts: RestoreParts;

  constructor(parts: RestoreParts) {
    this.#parts = parts;
  }

  /** Throws OFFSET_TRIMMED, with the store unchanged, if the log has lost commands that no snapshot has. */
  async restore(reading: Reading): Promise<Restored> {
    const { client, cursor, store } = this.#parts;
    const { signal, lineage } = reading;
    let from = (await cursor.position({ signal })) ?? (await this.#begin(reading));
    let trimmed: LogLogError | undefined;
    for (;;) {
      try {
        const { found, skipped, end } = await this.#scan(from, reading);
        if (found === undefined && trimmed !== undefined) throw trimmed;
        const point = found?.snapshot.point ?? (await pointAt({ client, end, signal }, from));
        // The cursor may have been read before a revert, which removed its snapshot.
        if (found === undefined && (await cursor.position({ signal })) !== from)
          throw new LogLogError('HISTORY_CHANGED', 'the cursor has changed during the rebuild');
        if (found === undefined && this.#isLastCopy(from, reading)) break;
        const { version = 1, bytes = 0 } = found?.ending ?? {};
        const isUnused = found === undefined ? true : found.ending.isUnused;
        const pieces = found === undefined ? nothing() : this.#pieces(found.snapshot, reading);
        const snapshot = { offset: found?.snapshot.offset ?? from, bytes };
        // After a crash, a store that does not name its snapshot would take the cursor for a moved one.
        const metadata = {
          lineage,
          version,
          isUnused,
          point,
          ...(this.#parts.keepsLastCopy && { snapshot }),
        };
        await store.restore(pieces, found?.snapshot.end ?? from, metadata);
        return { version, isUnused, point, completedAt: found?.point, skipped, snapshot };
      } catch (error) {
        const isTrimmed = error instanceof LogLogError && error.code === 'OFFSET_TRIMMED';
        if (!isTrimmed || error === trimmed) throw error;
        // A newer snapshot has been written since the cursor was read, or the cursor was saved late and went back.
        trimmed = error;
        from = error.firstOffset ?? from;
      }
    }
    const message = `cursor ${JSON.stringify(cursor.name)} was moved to offset ${from}, and no snapshot follows`;
    throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset: from });
  }

  /** Whether the store has state from before this offset, which a replay from there would lose. */
  #isLastCopy(from: number, { lineage }: Reading): boolean {
    const { store, keepsLastCopy } = this.#parts;
    if (!keepsLastCopy || lineagesDiffer(store.metadata?.lineage, lineage)) return false;
    return store.applied > 0 && (store.metadata?.snapshot?.offset ?? store.applied) < from;
  }

  /** The skipped commands that a store at this offset has yet to pass. */
  async skippedSince(from: number, reading: Reading): Promise<ReadonlySet<number>> {
    return (await this.#scan(from, reading)).skipped;
  }

  /** Whether a complete snapshot begins at or after this offset. */
  async hasSnapshotFrom(from: number, reading: Reading): Promise<boolean> {
    return (await this.#scan(from, reading)).found !== undefined;
  }

  /** The machine has no cursor, because it is new or the cursor was removed. The log is kept from here on. */
  async #begin(reading: Reading, trimmedTo = 0): Promise<number> {
    const { client, cursor } = this.#parts;
    const { signal } = reading;
    const firstOffset = Math.max(trimmedTo, await firstOffsetOf(client, { signal }));
    const { start, hasExisted } = await this.#startOf(firstOffset, reading);
    if (firstOffset > 0 && (await this.#lacksHistory(start, hasExisted, reading))) {
      // Another replica may have opened the new machine meanwhile, and written to it.
      const position = await cursor.position({ signal });
      if (position !== undefined) return position;
      const name = JSON.stringify(cursor.name);
      const message =
        `cursor ${name} was removed, and the log, which starts at offset ${firstOffset}, has no snapshot of the ` +
        'machine; call snapshot() on a replica that still has the state, or restore a backup; to start again ' +
        `without the earlier state, call client.cursor(${name}).save(${firstOffset})`;
      throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
    }
    try {
      await cursor[internal](start, { ifAbsent: true }, { signal }).catch((error: unknown) => {
        // A client without the append permission may create a cursor only at the start of the log.
        if (start === firstOffset || asLogLogError(error).code !== 'PERMISSION_DENIED') throw error;
        return cursor.save(firstOffset, { signal });
      });
      return (await cursor.position({ signal })) ?? start;
    } catch (error) {
      // Reclaiming has passed the offset meanwhile.
      const { code, firstOffset: later = 0 } = asLogLogError(error);
      if (code !== 'OFFSET_TRIMMED' || later <= firstOffset) throw error;
      return this.#begin(reading, later);
    }
  }

  /**
   * The offset from which the log may have entries of this machine. Skipping the rest spares a new machine the archive.
   * A reclaimed range has only entries of machines that have a cursor or a tombstone.
   */
  async #startOf(
    firstOffset: number,
    { signal, lineage }: Reading,
  ): Promise<{ readonly start: number; readonly hasExisted: boolean }> {
    const { client, cursor, store, startsAtEnd } = this.#parts;
    const { end, reclaimed } = await client.end({ signal });
    // After the end was determined: without a cursor now, no replica has written before that offset.
    const position = await cursor.position({ signal });
    const tombstone = await client.cursor(tombstoneOf(cursor.name)).position({ signal });
    const { applied, metadata } = store;
    // A restore may have gone back to before the machine's first start.
    const hasState = applied > 0 && !lineagesDiffer(metadata?.lineage, lineage);
    const hasExisted = tombstone !== undefined || (hasState && applied < firstOffset);
    if (position !== undefined || tombstone !== undefined || hasState)
      return { start: position ?? firstOffset, hasExisted };
    if (startsAtEnd) return { start: end, hasExisted };
    const { to = 0 } = reclaimed ?? {};
    return {
      start: coversGap(reclaimed, firstOffset, to) ? Math.max(firstOffset, to) : firstOffset,
      hasExisted,
    };
  }

  /** Whether the machine has existed before, and the log has no snapshot of it. Release 0.2.0 leaves no tombstone. */
  async #lacksHistory(start: number, hasExisted: boolean, reading: Reading): Promise<boolean> {
    const { found, hasEntries } = await this.#scanRemainder(start, reading);
    return found === undefined && (hasEntries || hasExisted);
  }

  /** No cursor holds the log yet, so retention may overtake the scan. */
  async #scanRemainder(from: number, reading: Reading): Promise<Scanned> {
    try {
      return await this.#scan(from, reading);
    } catch (error) {
      const { code, firstOffset = from } = asLogLogError(error);
      if (code !== 'OFFSET_TRIMMED' || firstOffset <= from) throw error;
      return this.#scanRemainder(firstOffset, reading);
    }
  }

  /**
   * Finds the first complete snapshot at or after an offset, and all skipped commands. The cursor usually is at one,
   * but not always: two replicas that are opened for the first time may both save where the log begins, one of them late.
   */
  async #scan(from: number, reading: Reading): Promise<Scanned> {
    const { client, codec } = this.#parts;
    const { signal } = reading;
    const begun: Snapshot[] = [];
    const skipped = new Set<number>();
    let found: Scanned['found'];
    let hasEntries = false;
    // Without `follow`, reading may end earlier while there is no leader.
    const { end: to } = await client.end({ signal });
    let header: BatchHeader | undefined;
    const onBatch = (next: BatchHeader): void => void (header = next);
    const entries = this.#read({ from, to, ...reading }, { borrowsEntries: true, onBatch });
    for await (const { data, offset, end } of entries) {
      const sent = codec.decode(data);
      hasEntries ||= sent !== undefined;
      if (sent?.kind === 'skip') skipped.add(Number(sent.data));
      if (found !== undefined) continue;
      assert(header !== undefined, 'a header precedes its entries');
      if (sent?.kind === 'begin') {
        const { session, number } = sent;
        begun.push({ session, number, offset, end, point: pointAfter(header), bytes: 0 });
      } else if (sent?.kind === 'piece' || sent?.kind === 'end') {
        const snapshot = begun.findLast((each) => isPartOf(each, sent));
        if (snapshot === undefined) continue;
        const ending = sent.kind === 'end' ? endingIn(sent.data) : undefined;
        if (ending === undefined) snapshot.bytes += sent.data.length;
        // A restore or revert can remove pieces of a snapshot whose author then completes it.
        else if (ending.bytes === snapshot.bytes)
          found = { snapshot, ending, point: pointAfter(header) };
      }
    }
    // An aborted loop just ends. Taking that for a log without snapshots would begin with an empty state.
    if (signal.aborted) throw reasonOf(signal);
    return { found, skipped, hasEntries, end: to };
  }

  async *#pieces(snapshot: Snapshot, reading: Reading): AsyncGenerator<Buffer, void> {
    const hash = createHash('sha256');
    const range = { from: snapshot.end, ...reading };
    for await (const { data } of this.#read(range, { point: snapshot.point })) {
      const sent = this.#parts.codec.decode(data);
      if (sent === undefined || !isPartOf(snapshot, sent)) continue;
      if (sent.kind === 'piece') {
        hash.update(sent.data);
        yield sent.data;
      } else if (sent.kind === 'end') {
        if (endingIn(sent.data).sha256 === hash.digest('hex')) return;
        const message = `the snapshot at offset ${snapshot.offset} does not match its digest`;
        throw new LogLogError('DATA_CORRUPT', message);
      }
    }
    throw new LogLogError('CLOSED', 'reading the snapshot was cancelled');
  }

  #read(range: ReadOptions, replay: Replay): AsyncIterable<Entry> {
    return this.#parts.client[internal].replay({ ...range, follow: true }, replay);
  }
}

/** The pieces of an empty state. */
async function* nothing(): AsyncGenerator<Buffer, void> {}
