/**
 * `loglog tail --cursor`: a consumer whose handler writes to standard output. A write to a pipe does not show that its
 * reader has processed the entry, so if the reader leaves, the cursor is put back.
 */
import { cursorCommand } from '../../../client/consume/cursor-commands.js';
import { internal } from '../../../client/internal.js';
import { Scope, sleep, untilAborted } from '../../../common/call-scope.js';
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
 * Only a write finds that the reader of a pipe has left, and a short backlog fits into the pipe at once. The last entry
 * therefore waits this long, which is enough for a reader such as `head` to exit.
 */
const lastWriteDelayMs = 250;

export interface CursorTail {
  readonly client: Client;
  readonly cursor: { readonly name: string; readonly log: string | undefined };
  readonly range: ReadOptions;
  readonly output: Output;
  /** Aborted by an interruption or the deadline. */
  readonly signal: AbortSignal;
  readonly write: (entry: Entry) => Promise<void>;
}

/** Where this run began, and how far it may go back. */
class Rewind {
  start = 0;
  readonly #bytesMax: number;
  /** Ascending boundaries of entries, at most `#bytesMax` before the last written one. */
  #marks: number[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get offset(): number {
    return this.#marks[0] ?? this.start;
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

export async function tailCursor(tail: CursorTail): Promise<void> {
  const { client, cursor, range, output } = tail;
  const { from, since, last, follow = false, limit = Infinity, lineage, node } = range;
  const rewind = new Rewind(follow ? rewindBytesMax : Infinity);
  const done = new AbortController();
  const stop = (): void => done.abort(new LogLogError('CANCELLED', 'the command has ended'));
  const signal = AbortSignal.any([tail.signal, done.signal]);
  const { clock } = client.environment;
  const interrupted = new Scope(clock, 'the command', { signal: tail.signal });
  let [count, backlogEnd] = [0, 0];
  let failure: Error | undefined;
  // A socket whose reader has left unread data behind is reset.
  const hasLeft = (): boolean => output.closed || systemCodeOf(failure) === 'ECONNRESET';
  const handler = async (entry: Entry): Promise<void> => {
    const isLast = entry.end === backlogEnd || count + 1 === limit;
    try {
      if (isLast && count > 0 && output.isPipe)
        await sleep(clock, lastWriteDelayMs, interrupted.signal);
      await untilAborted(tail.write(entry), interrupted.signal);
      if (output.closed) throw new Error('the reader of the output has left');
    } catch (error) {
      if (error !== interrupted.reason) failure = error as Error;
      stop();
      throw error;
    }
    rewind.noteWritten(entry.end);
    if ((count += 1) === limit) stop();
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
    },
    rewindTo: () => (hasLeft() ? rewind.offset : undefined),
  });
  try {
    await consumer.start();
  } catch (error) {
    if (hasLeft()) throw readerLeft(tail, rewind, consumer.finalOffset);
    if (!signal.aborted || asLogLogError(error).code !== 'CANCELLED') throw error;
    if (failure !== undefined) throw failure;
  }
}

function readerLeft({ cursor }: CursorTail, rewind: Rewind, saved: number | undefined): Error {
  const { start, offset } = rewind;
  const title = `cursor ${shown(cursor.name)}`;
  const result =
    saved === undefined ? `${title} could not be put back` : `${title} is now at ${saved}`;
  const advice = `; to repeat them all, run ${cursorCommand('set', cursor, [`${start}`])}`;
  const needsAdvice = saved === undefined || (saved === offset && saved > start);
  const message = `the reader of the output has left, so entries from offset ${start} on may be unprocessed; ${result}${needsAdvice ? advice : ''}`;
  return Object.assign(new Error(message), { code: 'EPIPE' });
}
