/**
 * Rebuilds a store from the log: from the first complete snapshot at or after the machine's cursor, or from its first
 * command if there is none.
 */
import { createHash } from 'node:crypto';
import type { CallOptions } from '../common/call-scope.js';
import { reasonOf } from '../common/call-scope.js';
import type { Client } from '../client/client.js';
import type { Cursor } from '../client/read/cursor.js';
import type { BorrowOption, GapOption, ReadOptions } from '../client/read/reader.js';
import { borrowsEntries, withoutGaps } from '../client/read/reader.js';
import type { Entry } from '../proto/entries.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { tombstoneOf } from '../proto/protective-cursors.js';
import { lineagesDiffer } from '../proto/service.js';
import type { CommandCodec } from './command.js';
import type { Ending, SnapshotId } from './snapshot-format.js';
import { endingIn, isPartOf } from './snapshot-format.js';
import type { StateStore } from './state-store.js';

/** What a rebuilt store starts with. */
export interface Restored {
  readonly version: number;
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
}

interface Scanned {
  readonly found: { readonly snapshot: Snapshot; readonly ending: Ending } | undefined;
  readonly skipped: ReadonlySet<number>;
  /** Whether the machine has written anything to that part of the log. */
  readonly hasEntries: boolean;
}

export interface RestoreParts {
  readonly client: Client;
  readonly codec: CommandCodec;
  readonly store: StateStore<unknown>;
  readonly cursor: Cursor;
  readonly keepsLastCopy: boolean;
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
    const { cursor, store } = this.#parts;
    const { signal, lineage } = reading;
    let from = (await cursor.position({ signal })) ?? (await this.#begin(reading));
    let trimmed: LogLogError | undefined;
    for (;;) {
      try {
        const { found, skipped } = await this.#scan(from, reading);
        if (found === undefined && trimmed !== undefined) throw trimmed;
        if (found === undefined && this.#isLastCopy(from, reading)) break;
        const { version = 1, bytes = 0 } = found?.ending ?? {};
        const pieces = found === undefined ? nothing() : this.#pieces(found.snapshot, reading);
        const snapshot = { offset: found?.snapshot.offset ?? from, bytes };
        // After a crash, a store that does not name its snapshot would take the cursor for a moved one.
        const metadata = { lineage, version, ...(this.#parts.keepsLastCopy && { snapshot }) };
        await store.restore(pieces, found?.snapshot.end ?? from, metadata);
        return { version, skipped, snapshot };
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

  /** The machine has no cursor, because it is new or the cursor was removed. The log is kept from here on. */
  async #begin(reading: Reading, trimmedTo = 0): Promise<number> {
    const { client, cursor } = this.#parts;
    const { signal } = reading;
    const firstOffset = Math.max(trimmedTo, await firstOffsetOf(client, { signal }));
    if (firstOffset > 0 && (await this.#lacksHistory(firstOffset, reading))) {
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
      await cursor.save(firstOffset, { signal });
      return firstOffset;
    } catch (error) {
      // Reclaiming has passed the offset meanwhile.
      const { code, firstOffset: later = 0 } = asLogLogError(error);
      if (code !== 'OFFSET_TRIMMED' || later <= firstOffset) throw error;
      return this.#begin(reading, later);
    }
  }

  /** Whether the machine has existed before, and the log has no snapshot of it. Release 0.2.0 leaves no tombstone. */
  async #lacksHistory(firstOffset: number, reading: Reading): Promise<boolean> {
    const { client, cursor, store } = this.#parts;
    const { found, hasEntries } = await this.#scanRemainder(firstOffset, reading);
    if (found !== undefined) return false;
    const { applied, metadata } = store;
    // A restore may have gone back to before the machine's first start.
    const hasState =
      applied > 0 && applied < firstOffset && !lineagesDiffer(metadata?.lineage, reading.lineage);
    const tombstone = client.cursor(tombstoneOf(cursor.name));
    return (
      hasEntries || hasState || (await tombstone.position({ signal: reading.signal })) !== undefined
    );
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
    const range = { from, to, ...reading, [borrowsEntries]: true };
    for await (const { data, offset, end } of this.#read(range)) {
      const sent = codec.decode(data);
      hasEntries ||= sent !== undefined;
      if (sent?.kind === 'skip') skipped.add(Number(sent.data));
      if (found !== undefined) continue;
      if (sent?.kind === 'begin') {
        begun.push({ session: sent.session, number: sent.number, offset, end });
      } else if (sent?.kind === 'end') {
        const snapshot = begun.find((each) => isPartOf(each, sent));
        found = snapshot && { snapshot, ending: endingIn(sent.data) };
      }
    }
    // An aborted loop just ends. Taking that for a log without snapshots would begin with an empty state.
    if (signal.aborted) throw reasonOf(signal);
    return { found, skipped, hasEntries };
  }

  async *#pieces(snapshot: Snapshot, reading: Reading): AsyncGenerator<Buffer, void> {
    const hash = createHash('sha256');
    for await (const { data } of this.#read({ from: snapshot.end, ...reading })) {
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

  #read(range: ReadOptions & BorrowOption): AsyncIterable<Entry> {
    const options: ReadOptions & GapOption = { ...range, follow: true, [withoutGaps]: true };
    return this.#parts.client.read(options);
  }
}

/** The pieces of an empty state. */
async function* nothing(): AsyncGenerator<Buffer, void> {}
