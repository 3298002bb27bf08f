/** Output of a running node, which must neither wait for stdout and stderr nor fail with them. */
import type { Writable } from 'node:stream';

/** Lines are dropped while this much is waiting for a reader, such as a stalled log collector. */
const queuedBytesMax = 2 ** 20;

const ignore = (): void => undefined;

/** Writes immediately if the stream can take the text, so the last line before an exit is not lost. */
export function writeOrDrop(stream: Writable, text: string): void {
  if (stream.listenerCount('error', ignore) === 0) stream.on('error', ignore);
  if (stream.writableLength < queuedBytesMax) stream.write(text);
}

export function announce(line: string): void {
  writeOrDrop(process.stdout, `${line}\n`);
}
