/** Reads a file or standard input until it ends or the command is stopped. */
import { createReadStream, fstatSync, open } from 'node:fs';
import { Socket } from 'node:net';
import type { Readable } from 'node:stream';
import { promisify } from 'node:util';
import { reasonOf, untilAborted } from '../../common/call-scope.js';

const fileChunkBytes = 2 ** 20;

/** A stop throws instead of ending the input, so that half a line is never stored as an entry. */
export async function* chunksOf(
  file: string | undefined,
  stop: AbortSignal,
): AsyncGenerator<Buffer, void> {
  const stream: Readable =
    file === undefined ? process.stdin : await untilAborted(openFile(file), stop);
  const chunks: AsyncIterator<Buffer> = stream[Symbol.asyncIterator]();
  while (!stop.aborted) {
    const chunk = await untilAborted(chunks.next(), stop);
    if (chunk.done === true) return;
    yield chunk.value;
  }
  // The stream has read ahead, and a pipe cannot take those bytes back.
  const buffered = stream.read(stream.readableLength) as Buffer | null;
  stream.destroy();
  if (buffered !== null) yield buffered;
  throw reasonOf(stop);
}

/** A file stream would wait for a named pipe in the thread pool, which blocks the exit. Only Linux can poll one reliably. */
async function openFile(file: string): Promise<Readable> {
  const fd = await promisify(open)(file, 'r');
  if (process.platform === 'linux' && fstatSync(fd).isFIFO())
    return new Socket({ fd, readable: true, writable: false });
  return createReadStream(file, { fd, highWaterMark: fileChunkBytes });
}
