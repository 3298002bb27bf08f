/** `loglog tail --cursor`: a consumer whose handler passes batches of formatted entries to a file, terminal or command. */
import { internal } from '../../../client/internal.js';
import type { Client, Entry, LogDelivery, ReadOptions } from '../../../index.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import type { BatchTarget } from '../../shared/batch-target.js';
import { warn } from '../../shared/output.js';

export type Parts = readonly (Buffer | string)[];

export interface CursorTail {
  readonly client: Client;
  readonly cursor: string;
  readonly range: ReadOptions;
  readonly target: BatchTarget;
  /** Ends the run after the current batch. */
  readonly interrupted: AbortSignal;
  /** Ends the current batch too. */
  readonly deadline: AbortSignal;
  /** About the size of what `format` returns. */
  readonly formattedBytesOf: (entry: Entry) => number;
  readonly format: (entry: Entry) => Parts | Promise<Parts>;
}

interface Batch {
  readonly entries: Entry[];
  bytes: number;
}

const emptyBatch = (): Batch => ({ entries: [], bytes: 0 });

export async function tailCursor(tail: CursorTail): Promise<void> {
  const { client, cursor, range, target, interrupted, deadline } = tail;
  const { from, since, last, follow = false, limit = Infinity, lineage, node } = range;
  const done = new AbortController();
  const stop = (): void => done.abort(new LogLogError('CANCELLED', 'the command has ended'));
  let [batch, count] = [emptyBatch(), 0];
  let failure: Error | undefined;
  /** The delivery in progress. The consumer gives up waiting for it when it loses the cursor. */
  let delivering: Promise<void> | undefined;
  const stopIfIdle = (): void => {
    if (delivering === undefined && (interrupted.aborted || deadline.aborted)) stop();
  };
  for (const each of [interrupted, deadline]) each.addEventListener('abort', stopIfIdle);
  stopIfIdle();
  const joinGroup = (entry: Entry): boolean => {
    const [{ length }, bytes] = [batch.entries, batch.bytes + tail.formattedBytesOf(entry)];
    if (length > 0 && (count + length >= limit || bytes > target.batchBytesMax)) return false;
    batch.entries.push(entry);
    batch.bytes = bytes;
    return true;
  };
  const handler = async ({ signal }: LogDelivery): Promise<void> => {
    const own = batch;
    // The batch was acknowledged just as the lease expired, and the consumer tries again.
    if (own.entries.length === 0) return;
    const delivery = (delivering = deliver(tail, own.entries, signal));
    try {
      await delivery;
      if (batch === own) batch = emptyBatch();
      if ((count += own.entries.length) >= limit) stop();
    } catch (error) {
      // After the loss of the lease, the consumer repeats the batch if the cursor is still before it.
      if (!signal.aborted) {
        failure ??= error as Error;
        stop();
      }
      throw error;
    } finally {
      if (delivering === delivery) delivering = undefined;
      stopIfIdle();
    }
  };
  // An error that ends the consumer is thrown, but a last save that fails after a stop is only reported.
  const onError = (error: unknown, entry?: Entry): void => {
    if (entry !== undefined) return;
    if (done.signal.aborted && asLogLogError(error).code !== 'UNAVAILABLE')
      failure ??= asLogLogError(error);
    else if (!follow) warn(asLogLogError(error).message);
  };
  const options = { from, since, last, follow, signal: done.signal, onError };
  const parts = { lineage, node, joinGroup, onStart: () => (batch = emptyBatch()) };
  try {
    await client[internal].consumer(cursor, options, handler, parts).start();
  } catch (error) {
    if (!done.signal.aborted || asLogLogError(error).code !== 'CANCELLED') throw error;
    if (failure !== undefined) throw failure;
    if (!follow && count < limit) deadline.throwIfAborted();
  } finally {
    await delivering?.catch(() => {});
  }
}

async function deliver(
  { format, target, deadline }: CursorTail,
  entries: readonly Entry[],
  lease: AbortSignal,
): Promise<void> {
  const buffers: Buffer[] = [];
  for (const entry of entries) {
    const parts = format(entry);
    for (const part of parts instanceof Promise ? await parts : parts)
      buffers.push(typeof part === 'string' ? Buffer.from(part) : part);
  }
  await target.deliver(Buffer.concat(buffers), [lease, deadline]);
}
