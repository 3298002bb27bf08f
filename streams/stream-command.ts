/** What gateways write into the log, in the words of the protocol: a line of JSON, and the bytes after it. */
import { LogLogError } from '../proto/errors.js';
import type { ProducerRequest, Wish } from './stream-record.js';

export interface CreateCommand extends Wish {
  readonly op: 'create';
  readonly path: string;
  /** A fork has that of its source if there is none. */
  readonly contentType?: string | undefined;
  readonly isClosed: boolean;
}

export interface AppendCommand {
  readonly op: 'append';
  readonly path: string;
  readonly contentType?: string | undefined;
  readonly closes: boolean;
  readonly producer?: ProducerRequest | undefined;
  /** `Stream-Seq`. */
  readonly sequence?: string | undefined;
  /** The offset at which the stream must end. */
  readonly ifMatch?: string | undefined;
  /** Forget everything before this offset. */
  readonly trimBefore?: string | undefined;
}

/** A stream may have expired. If not, and somebody reads it, it lives for its time to live again. */
export interface TouchCommand {
  readonly op: 'touch';
  readonly path: string;
  readonly isRead: boolean;
}

export interface DeleteCommand {
  readonly op: 'delete';
  readonly path: string;
}

export type StreamCommand = CreateCommand | AppendCommand | TouchCommand | DeleteCommand;

/** Raised when older nodes must not apply what newer ones write. */
const version = 1;

const lineEnd = '\n';

export function encodeCommand(command: StreamCommand, bytes: Buffer): Buffer {
  const line = JSON.stringify({ version, ...command }) + lineEnd;
  return Buffer.concat([Buffer.from(line), bytes]);
}

export function decodeCommand(entry: Buffer): { command: StreamCommand; bytes: Buffer } {
  const end = entry.indexOf(lineEnd);
  const line = JSON.parse(entry.toString('utf8', 0, end)) as StreamCommand & { version: number };
  const { version: written, ...command } = line;
  // Skipping it would make this node differ from the others.
  if (written !== version) {
    throw new LogLogError(
      'FORMAT_UNKNOWN',
      `stream command version ${written} is not supported (expected ${version}); upgrade LogLog on this node`,
    );
  }
  return { command, bytes: entry.subarray(end + 1) };
}
