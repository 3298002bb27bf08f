/**
 * Operations and their results in a relayed call. A payload is a sequence of frames, and the reply has one frame for
 * each frame of the request. Lengths are little-endian.
 *
 * | bytes | field                                                |
 * | ----- | ---------------------------------------------------- |
 * | 4     | length of the JSON                                   |
 * | 4     | length of the field `bytes`                          |
 * | n     | JSON: the tag, and the value without its `bytes`     |
 * | m     | the field `bytes`                                    |
 */
import type { ErrorCode, Outcome } from '../../proto/errors.js';
import { errorCodes, LogLogError } from '../../proto/errors.js';
import { handlerFailure } from '../../proto/relay.js';
import type { RelayedReply } from '../reply-status.js';
import { relayedReply, replyIn } from '../reply-status.js';
import type { Reply } from '../state/rejected.js';
import { accepted, Rejected } from '../state/rejected.js';

/** The name of the relay service, and the owner of shard logs. */
export const streamsService = 'streams';

/** The most appends in one call. Other operations are sent alone, because they may wait or have large results. */
export const framesMax = 256;

const headBytes = 8;
const noBytes: Buffer = Buffer.alloc(0);

export interface Frame {
  /** An operation, or `result`, `rejected` or `error`. */
  readonly tag: string;
  readonly value: object;
}

export function encodeFrame({ tag, value }: Frame): Buffer {
  const { bytes = noBytes, ...fields } = value as { bytes?: Buffer };
  const json = JSON.stringify([tag, fields]);
  const length = Buffer.byteLength(json);
  const frame = Buffer.allocUnsafe(headBytes + length + bytes.length);
  frame.writeUInt32LE(length, 0);
  frame.writeUInt32LE(bytes.length, 4);
  frame.write(json, headBytes);
  frame.set(bytes, headBytes + length);
  return frame;
}

/** Throws BAD_FRAMING. */
export function decodeFrames(payload: Buffer): Frame[] {
  const frames: Frame[] = [];
  try {
    for (let at = 0; at < payload.length;) {
      const middle = at + headBytes + payload.readUInt32LE(at);
      const end = middle + payload.readUInt32LE(at + 4);
      if (end > payload.length || frames.length === framesMax) throw new RangeError('too long');
      const [tag, value] = JSON.parse(payload.toString('utf8', at + headBytes, middle)) as [
        unknown,
        object,
      ];
      // Not enumerable, so that it does not end up in commands and responses.
      Object.defineProperty(value, 'bytes', { value: payload.subarray(middle, end) });
      frames.push({ tag: String(tag), value });
      at = end;
    }
  } catch (cause) {
    throw new LogLogError('BAD_FRAMING', 'a relayed stream operation is malformed', { cause });
  }
  return frames;
}

export function resultFrame(value: object): Frame {
  return { tag: 'result', value: 'code' in value ? relayedReply(value as Reply) : value };
}

/**
 * Gateways up to release 0.4.0 expect the rejection of these operations in a `result` frame, and tolerate some, such as
 * a conflict when a schedule creates its stream.
 */
const rejectedInResult: ReadonlySet<string> = new Set(['create', 'append', 'remove']);

export function failureFrame(operation: string, error: unknown): Frame {
  if (error instanceof Rejected) {
    // Those gateways reroute or fail over only after a `rejected` frame.
    const isAnswer = error.reply.code !== 'MISDIRECTED' && error.reply.code !== 'CLOSED';
    const tag = isAnswer && rejectedInResult.has(operation) ? 'result' : 'rejected';
    return { tag, value: relayedReply(error.reply) };
  }
  const { code, message, outcome } = handlerFailure(error);
  return { tag: 'error', value: { code, message, outcome } };
}

/** Throws what the operation threw. */
export function resultIn({ tag, value }: Frame): object {
  if (tag === 'result' && !('status' in value)) return value;
  if (tag === 'result' || tag === 'rejected') return accepted(replyIn(value as RelayedReply));
  const { code, message, outcome } = value as {
    code: ErrorCode;
    message: string;
    outcome: Outcome;
  };
  throw new LogLogError(Object.hasOwn(errorCodes, code) ? code : 'INTERNAL', message, { outcome });
}
