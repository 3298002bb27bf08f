/**
 * `loglog tail --cursor`: a consumer whose handler writes to standard output. A write to a pipe does not show that its
 * reader has processed the entry, so if the reader leaves, the cursor is put back.
 */
import { cursorCommand } from '../../../client/consume/cursor-commands.js';
import { internal } from '../../../client/internal.js';
import { deferred, Scope, sleep, untilAborted } from '../../../common/call-scope.js';
import { shown } from '../../../common/option-types.js';
import { systemCodeOf } from '../../../common/system-codes.js';
import type { Client, Entry, ReadOptions } from '../../../index.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { Output } from '../../shared/output.js';
import { warn } from '../../shared/output.js';

/** With `--follow`, a run can be months old, so the cursor goes back only by far more than a pipeline buffers. */
export const rewindBytesMax: number = 16 * 2 ** 20;

/** The least distance between the offsets that a rewind can return to. */
const markBytes = 64 * 2 ** 10;

/**
 * The time that the reader of a pipe gets to exit, which only a later write can find. The last entry of the backlog waits
 * this long, because a short backlog fits into the pipe at once. So does an interruption, because Ctrl-C also ends the reader.
 */
export const readerExitMs = 250;

/** `PIPE_BUF` of Linux. A pipe takes such a write whole or not at all, so an interruption repeats and splits no entry. */
const pipeWriteBytesMax = 4096;
const fileWriteBytesMax = 64 * 2 ** 10;

export interface CursorTail {
  readonly client: Client;
  readonly cursor: { readonly name: string; readonly log: string | undefined };
  readonly range: ReadOptions;
  readonly output: Output;
  /** Aborted by an interruption or the deadline. */
  readonly signal: AbortSignal;
  /** An upper bound of what `print` writes. */
  readonly printedBytesOf: (entry: Entry) => number;
  readonly print: (entry: Entry) => Promise<void> | undefined;
}

/** Where this run began, and how far it may go back. */
class Rewind {
  start = 0;
  /** False if the reader was found gone only after the last save. */
  isTaken = false;
  readonly #bytesMax: number;
  /** Ascending boundaries of entries, at most `#bytesMax` before the last written one. */
  #marks: number[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get offset(): number {
    return this.#marks[0] ?? this.start;
  }

  take(): number {
    this.isTaken = true;
    return this.offset;
  }

  begin(offset: number): void {
    this.start = offset;
    this.#marks = [offset];
  }

  noteWritten(end: number): void {
    if (this.#bytesMax === Infinity) return;
    if (end - (this.#marks.at(-1) ?? 0) >= markBytes) this.#marks.push(end);
    while (end - this.offset > this.#bytesMax) this.#marks.shift();
  }
}

/** The entries of the next write. */
class Group {
  /** Whether it is the last entry of the backlog or of the limit, which is written alone. */
  isFinal = false;
  readonly #bytesMax: number;
  readonly #entries: Entry[] = [];
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get length(): number {
    return this.#entries.length;
  }

  join(entry: Entry, bytes: number, isFinal: boolean): boolean {
    const isFull = this.isFinal || isFinal || this.#bytes + bytes > this.#bytesMax;
    if (this.length > 0 && isFull) return false;
    this.#entries.push(entry);
    this.#bytes += bytes;
    this.isFinal = isFinal;
    return true;
  }

  take(): readonly Entry[] {
    this.#bytes = 0;
    return this.#entries.splice(0);
  }
}

export async function tailCursor(tail: CursorTail): Promise<void> {
  const { client, cursor, range, output } = tail;
  const { from, since, last, follow = false, limit = Infinity, lineage, node } = range;
  const rewind = new Rewind(follow ? rewindBytesMax : Infinity);
  const done = new AbortController();
  const stop = (): void => done.abort(new LogLogError('CANCELLED', 'the command has ended'));
  const { clock } = client.environment;
  let [count, backlogEnd] = [0, 0];
  const delayMs = (): number => (count > 0 && output.isPipe ? readerExitMs : 0);
  const interrupted = new Scope(clock, 'the command', {});
  untilAborted(deferred().promise, tail.signal).catch(() => {
    const reason = new LogLogError('CANCELLED', 'the command was interrupted');
    clock.after(delayMs(), () => interrupted.abort(reason));
  });
  const signal = AbortSignal.any([interrupted.signal, done.signal]);
  let failure: Error | undefined;
  // A socket whose reader has left unread data behind is reset.
  const hasLeft = (): boolean => output.closed || systemCodeOf(failure) === 'ECONNRESET';
  const group = new Group(output.isPipe ? pipeWriteBytesMax : fileWriteBytesMax);
  const isFinal = ({ end }: Entry): boolean =>
    end === backlogEnd || count + group.length + 1 === limit;
  const handler = async (): Promise<void> => {
    const entries = group.take();
    const end = entries.at(-1)?.end;
    if (end === undefined) return;
    try {
      if (group.isFinal && delayMs() > 0) await sleep(clock, delayMs(), interrupted.signal);
      await untilAborted(write(tail, entries), interrupted.signal);
      if (output.closed) throw new Error('the reader of the output has left');
    } catch (error) {
      if (error !== interrupted.reason) failure = error as Error;
      stop();
      throw error;
    }
    rewind.noteWritten(end);
    if ((count += entries.length) === limit) stop();
  };
  // An error that ends the consumer is thrown, but a last save that fails after a stop is only reported.
  const onError = (error: unknown, entry?: Entry): void => {
    if (entry !== undefined) return;
    if (signal.aborted && asLogLogError(error).code !== 'UNAVAILABLE')
      failure ??= asLogLogError(error);
    else if (!follow) warn(asLogLogError(error).message);
  };
  const options = { from, since, last, follow, signal, onError };
  const consumer = client[internal].consumer(cursor.name, options, handler, {
    lineage,
    node,
    onStart(offset, dataEnd) {
      rewind.begin(offset);
      backlogEnd = dataEnd;
      group.take();
    },
    joinGroup: (entry) => group.join(entry, tail.printedBytesOf(entry), isFinal(entry)),
    rewindTo: () => (hasLeft() ? rewind.take() : undefined),
  });
  try {
    await consumer.start();
  } catch (error) {
    if (hasLeft()) throw readerLeft(tail, rewind, consumer.finalOffset);
    if (!signal.aborted || asLogLogError(error).code !== 'CANCELLED') throw error;
    if (failure !== undefined) throw failure;
  }
}

/** The entries are done when this resolves, so they must have left the process by then. */
async function write({ print, output }: CursorTail, entries: readonly Entry[]): Promise<void> {
  for (const entry of entries) {
    const waiting = print(entry);
    if (waiting !== undefined) await waiting;
  }
  await output.flush();
}

function readerLeft({ cursor }: CursorTail, rewind: Rewind, saved: number | undefined): Error {
  const { start, offset, isTaken } = rewind;
  const title = `cursor ${shown(cursor.name)}`;
  const result =
    saved === undefined ? `${title} could not be put back` : `${title} is now at ${saved}`;
  const advice = `; to repeat them all, run ${cursorCommand('set', cursor, [`${start}`])}`;
  const needsAdvice = saved === undefined || ((saved === offset || !isTaken) && saved > start);
  const message = `the reader of the output has left, so entries from offset ${start} on may be unprocessed; ${result}${needsAdvice ? advice : ''}`;
  return Object.assign(new Error(message), { code: 'EPIPE' });
}
