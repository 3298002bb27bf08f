/** Batches of a stream that is not JSON. A command would take the two parts of a divided line for two lines. */
import type { StreamChunk, StreamReadOptions, Streams } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';

export type Chunk = Pick<StreamChunk, 'data' | 'nextOffset'>;

/** A batch of binary data, or of appends that are not aligned with lines, ends with the append that passes this size. */
const batchBytesMax = 16 * 2 ** 20;

const endsLine = ({ data }: Chunk): boolean => data.at(-1) === 0x0a;

/** Like `streams.read`, but extends a chunk that ends within a line to an append that ends a line, or to the tail. */
export async function* readWholeLines(
  streams: Streams,
  path: string,
  options: StreamReadOptions,
): AsyncGenerator<Chunk, void> {
  for (let { from } = options; ;) {
    let divided: Chunk | undefined;
    for await (const chunk of streams.read(path, { ...options, from })) {
      divided = endsLine(chunk) ? undefined : chunk;
      if (divided !== undefined) break;
      yield chunk;
    }
    if (divided === undefined) return;
    const batch = await extended(streams, path, divided, options.signal);
    yield batch;
    from = batch.nextOffset;
  }
}

async function extended(
  streams: Streams,
  path: string,
  { data, nextOffset }: Chunk,
  signal: AbortSignal | undefined,
): Promise<Chunk> {
  const parts = [data];
  let bytes = data.length;
  try {
    for await (const append of streams.read(path, { from: nextOffset, perAppend: true, signal })) {
      parts.push(append.data);
      ({ nextOffset } = append);
      if (endsLine(append) || (bytes += append.data.length) >= batchBytesMax) break;
    }
  } catch (error) {
    // The data of an incomplete stream is delivered first. The next read reports the error again.
    if (asLogLogError(error).code !== 'STREAM_CLOSED') throw error;
  }
  return { data: Buffer.concat(parts), nextOffset };
}
