/**
 * Copies of the state in the log itself. A machine that has no state begins with the newest copy, and not with the first
 * command. So old commands may be removed from the log, and the log alone is always enough: for a new node, for a state in
 * memory, and for a backup.
 *
 * When enough has been written since the last copy, one of the machines appends `begin`, then the pieces of the state as
 * of that offset, and `end`. Whoever reads the log sees the same `begin` first, so only one copy is written at a time. A
 * cursor keeps its offset. The log is not removed from there on.
 */
import { createHash } from 'node:crypto';
import type { CallOptions, Deferred } from '../client/call-scope.js';
import { deferred, reasonOf, sleep, untilAborted } from '../client/call-scope.js';
import type { Client } from '../client/client.js';
import type { Cursor } from '../client/cursor.js';
import type { Timer } from '../common/clock.js';
import { tombstoneOf } from '../proto/protective-cursors.js';
import type { Entry } from '../proto/entries.js';
import { asLogLogError, LogLogError } from '../proto/errors.js';
import { lineagesDiffer } from '../proto/service.js';
import type { CommandCodec, Sent } from './command.js';
import type { StateMetadata, StateStore } from './state-store.js';

const pieceBytes = 2 ** 20;

/** A copy costs at most a quarter of what was written since the last one. */
const growthMin = 4;

/** Whoever wrote a copy is gone if its next piece does not come for so long. */
const silenceMsMax = 30_000;

/** So that not all machines begin a copy at the same time. */
const delayMsMax = 2000;

/** How soon after the log has moved a replica checks whether a manual trim has removed the last snapshot. */
const trimCheckMs = 5000;

/** What `end` says. */
interface Ending {
  readonly bytes: number;
  readonly sha256: string;
  /** The version of the state; absent in snapshots of LogLog 0.1.0. */
  readonly version?: number;
}

/** What a rebuilt store starts with. */
export interface Restored {
  readonly version: number;
  /** Commands that the other replicas have skipped. A fixed `apply` must not apply them either. */
  readonly skipped: ReadonlySet<number>;
}

/** Reads of one restore must not mix histories. */
interface Reading {
  readonly signal: AbortSignal;
  readonly lineage: number | undefined;
}

interface CopyId {
  /** Of the machine that wrote it. */
  readonly session: Buffer;
  readonly number: number;
}

/** Where its `begin` is. */
interface Copy extends CopyId {
  readonly offset: number;
  readonly end: number;
}

interface Scanned extends Restored {
  readonly copy: Copy | undefined;
  /** Whether the machine has written anything to that part of the log. */
  readonly hasEntries: boolean;
}

interface Writing extends CopyId {
  /** Of its `begin`. */
  readonly offset: number;
  /** Of its last entry. */
  timeMs: number;
}

export class Snapshots<State> {
  readonly #client: Client;
  readonly #codec: CommandCodec;
  readonly #session: Buffer;
  readonly #store: StateStore<State>;
  readonly #cursor: Cursor;
  /** At least so much log lies between two copies. */
  readonly #bytesMin: number;
  readonly #onFailed: (error: unknown) => void;
  /** The copy that somebody writes. */
  #writing: Writing | null = null;
  /** Where the last one begins, and its length. */
  #last: NonNullable<StateMetadata['snapshot']>;
  /** When an entry of a copy has arrived here last. */
  #heardMs = -Infinity;
  #lastNumber = 0;
  #timer: Timer | null = null;
  #trimCheck: Timer | undefined;
  #isClosed = false;
  /** Explicit requests by their number: true when complete, false if another snapshot took precedence. */
  readonly #requests = new Map<number, Deferred<boolean>>();

  constructor(parts: {
    client: Client;
    name: string;
    codec: CommandCodec;
    session: Buffer;
    store: StateStore<State>;
    bytesMin: number;
    onFailed: (error: unknown) => void;
  }) {
    this.#client = parts.client;
    this.#codec = parts.codec;
    this.#session = parts.session;
    this.#store = parts.store;
    this.#last = parts.store.metadata?.snapshot ?? { offset: 0, bytes: 0 };
    this.#cursor = parts.client.cursor(`machine/${parts.name}`);
    this.#bytesMin = parts.bytesMin;
    this.#onFailed = parts.onFailed;
  }

  get last(): NonNullable<StateMetadata['snapshot']> {
    return this.#last;
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#trimCheck?.cancel();
  }

  /**
   * Begins with a copy of the state, or with the first command. Throws OFFSET_TRIMMED if the log has lost commands that
   * no copy has.
   */
  async restore(signal: AbortSignal, lineage?: number): Promise<Restored> {
    // A copy that is being written here would go on with the restored state.
    this.#writing = null;
    let from =
      (await this.#cursor.position({ signal })) ?? (await this.#begin({ signal, lineage }));
    let trimmed: LogLogError | undefined;
    for (;;) {
      try {
        const { copy, version, skipped } = await this.#scan(from, { signal, lineage });
        if (copy === undefined && trimmed !== undefined) throw trimmed;
        this.#last = { offset: copy?.offset ?? from, bytes: 0 };
        const pieces = copy === undefined ? nothing() : this.#pieces(copy, { signal, lineage });
        await this.#store.restore(pieces, copy?.end ?? from, { lineage, version });
        return { version, skipped };
      } catch (error) {
        const isTrimmed = error instanceof LogLogError && error.code === 'OFFSET_TRIMMED';
        if (!isTrimmed || error === trimmed) throw error;
        // A newer copy has been written since the cursor was read, or the cursor was saved late and went back.
        trimmed = error;
        from = error.firstOffset ?? from;
      }
    }
  }

  /** The skipped commands that a store at this offset has yet to pass. */
  async skippedSince(from: number, reading: Reading): Promise<ReadonlySet<number>> {
    return (await this.#scan(from, reading)).skipped;
  }

  /** The machine has no cursor, because it is new or the cursor was removed. The log is kept from here on. */
  async #begin(reading: Reading): Promise<number> {
    const { signal } = reading;
    const firstOffset = await this.#firstOffset({ signal });
    if (firstOffset > 0 && (await this.#lacksHistory(firstOffset, reading))) {
      // Another replica may have opened the new machine meanwhile, and written to it.
      const position = await this.#cursor.position({ signal });
      if (position !== undefined) return position;
      const name = JSON.stringify(this.#cursor.name);
      const message =
        `cursor ${name} was removed, and the log, which starts at offset ${firstOffset}, has no snapshot of the ` +
        'machine; call snapshot() on a replica that still has the state, or restore a backup; to start again ' +
        `without the earlier state, call client.cursor(${name}).save(${firstOffset})`;
      throw new LogLogError('OFFSET_TRIMMED', message, { firstOffset });
    }
    await this.#cursor.save(firstOffset, { signal });
    return firstOffset;
  }

  /** Whether the machine has existed before, and the log has no snapshot of it. Release 0.2.0 leaves no tombstone. */
  async #lacksHistory(firstOffset: number, reading: Reading): Promise<boolean> {
    const { copy, hasEntries } = await this.#scanRemainder(firstOffset, reading);
    if (copy !== undefined) return false;
    const { applied, metadata } = this.#store;
    // A restore may have gone back to before the machine's first start.
    const hasState =
      applied > 0 && applied < firstOffset && !lineagesDiffer(metadata?.lineage, reading.lineage);
    const tombstone = this.#client.cursor(tombstoneOf(this.#cursor.name));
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

  async #firstOffset(options: CallOptions): Promise<number> {
    const { nodes } = await this.#client.status(options);
    return Math.max(0, ...nodes.map((node) => (node.reachable ? node.firstOffset : 0)));
  }

  /**
   * Finds the first complete snapshot at or after an offset, and all skipped commands.
   * The cursor usually is at one, but not always: two machines that are
   * opened for the first time may both save where the log begins, and one of them late.
   */
  async #scan(from: number, reading: Reading): Promise<Scanned> {
    const { signal } = reading;
    const begun: Copy[] = [];
    const skipped = new Set<number>();
    let copy: Copy | undefined;
    let version = 1;
    let hasEntries = false;
    // Without `follow`, reading may end earlier while there is no leader.
    const { end: to } = await this.#client.end({ signal });
    const entries = this.#client.read({ from, to, follow: true, ...reading });
    for await (const { data, offset, end } of entries) {
      const sent = this.#codec.decode(data);
      hasEntries ||= sent !== undefined;
      if (sent?.kind === 'skip') skipped.add(Number(sent.data));
      if (copy !== undefined) continue;
      if (sent?.kind === 'begin') {
        begun.push({ session: Buffer.from(sent.session), number: sent.number, offset, end });
      } else if (sent?.kind === 'end') {
        copy = begun.find((each) => isPartOf(each, sent));
        if (copy !== undefined) version = endingIn(sent.data).version ?? 1;
      }
    }
    // An aborted loop just ends. Taking that for a log without snapshots would begin with an empty state.
    if (signal.aborted) throw reasonOf(signal);
    return { copy, version, skipped, hasEntries };
  }

  /** An entry of the machine that is no command. The state is that before it. */
  received({ kind, session, number, data }: Sent, { offset, time }: Entry): void {
    const timeMs = time.getTime();
    this.#heardMs = this.#client.environment.clock.monotonicMs();
    const current = this.#writing;
    const isCurrent = current !== null && isPartOf(current, { session, number });
    const isOwn = session.equals(this.#session);
    const request = isOwn ? this.#requests.get(number) : undefined;
    const onFailed = (error: unknown) =>
      request === undefined ? this.#onFailed(error) : request.reject(asLogLogError(error));
    if (kind === 'begin') {
      const isBusy = current !== null && timeMs - current.timeMs < silenceMsMax;
      if (isBusy) return request?.resolve(false);
      const writing = { session: Buffer.from(session), number, offset, timeMs };
      this.#writing = writing;
      if (isOwn) this.#write(writing).catch(onFailed);
    } else if (isCurrent) {
      current.timeMs = timeMs;
      if (kind !== 'end') return;
      this.#writing = null;
      this.#last = { offset: current.offset, bytes: endingIn(data).bytes };
      // Only now is it certain that the whole snapshot is in one history.
      if (isOwn) this.#cursor.save(current.offset).then(() => request?.resolve(true), onFailed);
    }
  }

  /** The state has everything that is in the log up to this offset. */
  caughtUp(end: number): void {
    const { offset, bytes } = this.#last;
    if (end - offset >= Math.max(this.#bytesMin, growthMin * bytes)) this.#beginSoon();
    this.#checkTrimLater();
  }

  /** After a trim past the cursor, neither a new replica nor a backup has the state until the next snapshot. */
  #checkTrimLater(): void {
    if (this.#isClosed) return;
    this.#trimCheck ??= this.#client.environment.clock.after(trimCheckMs, () => {
      this.#trimCheck = undefined;
      // This fails without a leader. The next election moves the log, which repeats the check.
      Promise.all([this.#cursor.position(), this.#firstOffset({})]).then(
        ([position = Infinity, firstOffset]) => position < firstOffset && this.#beginSoon(),
        () => undefined,
      );
    });
  }

  #beginSoon(): void {
    const { offset } = this.#last;
    if (this.#timer !== null || this.#isClosed) return;
    const { clock, random } = this.#client.environment;
    this.#timer = clock.after(random.fraction() * delayMsMax, () => {
      this.#timer = null;
      // Another machine may have begun meanwhile.
      const isBegun = this.#writing !== null && clock.monotonicMs() - this.#heardMs < silenceMsMax;
      if (this.#last.offset !== offset || isBegun) return;
      this.#lastNumber += 1;
      this.#append('begin', this.#lastNumber, Buffer.alloc(0)).catch(this.#onFailed);
    });
  }

  /** Writes a snapshot of this replica, after any that is in progress. */
  async take(signal: AbortSignal): Promise<void> {
    for (;;) {
      this.#lastNumber += 1;
      const number = this.#lastNumber;
      const request = deferred<boolean>();
      this.#requests.set(number, request);
      try {
        await this.#append('begin', number, Buffer.alloc(0));
        if (await untilAborted(request.promise, signal)) return;
      } finally {
        this.#requests.delete(number);
      }
      await sleep(this.#client.environment.clock, delayMsMax, signal);
    }
  }

  async #write(writing: Writing): Promise<void> {
    const { number } = writing;
    const version = this.#store.metadata?.version ?? 1;
    const hash = createHash('sha256');
    let bytes = 0;
    for (const piece of inPieces(this.#store.copy())) {
      hash.update(piece);
      bytes += piece.length;
      await this.#append('piece', number, piece);
      // The state was replaced, or this copy was so slow that another took its place.
      if (this.#writing !== writing || this.#isClosed) return;
    }
    // LogLog 0.1.0 would ignore the version in `end`, but stops at this entry.
    if (version > 1) await this.#append('upgrade', number, Buffer.from(String(version)));
    const ending: Ending = { bytes, sha256: hash.digest('hex'), version };
    await this.#append('end', number, Buffer.from(JSON.stringify(ending)));
  }

  async #append(kind: Sent['kind'], number: number, data: Buffer): Promise<void> {
    const session = this.#session;
    await this.#client.append(this.#codec.encode({ kind, session, number, data }));
  }

  async *#pieces(copy: Copy, reading: Reading): AsyncGenerator<Buffer, void> {
    const hash = createHash('sha256');
    for await (const { data } of this.#client.read({ from: copy.end, follow: true, ...reading })) {
      const sent = this.#codec.decode(data);
      if (sent === undefined || !isPartOf(copy, sent)) continue;
      if (sent.kind === 'piece') {
        hash.update(sent.data);
        yield sent.data;
      } else if (sent.kind === 'end') {
        if (endingIn(sent.data).sha256 === hash.digest('hex')) return;
        const message = `the snapshot at offset ${copy.offset} does not match its digest`;
        throw new LogLogError('DATA_CORRUPT', message);
      }
    }
    throw new LogLogError('CLOSED', 'reading the snapshot was cancelled');
  }
}

function isPartOf(copy: CopyId, { session, number }: CopyId): boolean {
  return copy.number === number && copy.session.equals(session);
}

/** The pieces of an empty state. */
async function* nothing(): AsyncGenerator<Buffer, void> {}

function endingIn(data: Buffer): Ending {
  return JSON.parse(data.toString()) as Ending;
}

/** Of about the same length each. */
function* inPieces(records: Iterable<Buffer>): Generator<Buffer, void> {
  let waiting: Buffer[] = [];
  let waitingBytes = 0;
  for (const record of records) {
    for (let at = 0; at < record.length; at += pieceBytes) {
      const part = record.subarray(at, at + pieceBytes);
      waiting.push(part);
      waitingBytes += part.length;
      if (waitingBytes < pieceBytes) continue;
      yield Buffer.concat(waiting);
      waiting = [];
      waitingBytes = 0;
    }
  }
  if (waitingBytes > 0) yield Buffer.concat(waiting);
}
