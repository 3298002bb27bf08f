/** Cuts data for display. Text is never cut inside a character. */
import { kindOf } from '../../common/data-kind.js';
import type { Slice } from './console-messages.js';
import { sliceBytesMax } from './console-messages.js';

/** The most bytes of a UTF-8 character that follow its first. */
const continuationBytesMax = 3;

export function isContinuation(byte = 0): boolean {
  return (byte & 0xc0) === 0x80;
}

/** The start of the UTF-8 character that contains the byte at `at`. */
export function characterStart(data: Buffer, at: number): number {
  let start = at;
  while (start > Math.max(0, at - continuationBytesMax) && isContinuation(data[start])) start -= 1;
  return start;
}

/** Both ends move back to the start of a character, so adjacent slices neither overlap nor leave a gap. */
export function sliceOf(data: Buffer, at: number, bytesMax = sliceBytesMax): Slice {
  const isText = data.length > bytesMax && kindOf(data) !== 'binary';
  const aligned = (position: number): number =>
    isText ? characterStart(data, position) : position;
  const start = aligned(at);
  return {
    at: start,
    bytes: data.length,
    data: data.toString('base64', start, aligned(at + bytesMax)),
  };
}

/** The first bytes, in base64. */
export function previewOf(data: Buffer, bytesMax: number): string {
  return sliceOf(data, 0, bytesMax).data;
}
