/** The positions that forks and trims name. They can depend on the data, so with tiering a gateway may resolve them. */
import type { StreamData } from './chunks.js';
import { endOfMessages } from './json-messages.js';
import { Rejected } from './rejected.js';
import type { AppendCommand, CreateCommand, ResolvedPosition } from './stream-command.js';
import type { Point } from './stamps.js';
import { pointOf } from './stream-offsets.js';
import { readPage } from './stream-page.js';
import type { StreamRecord } from './stream-record.js';
import { isJson, startOf, streamAt, tailOf } from './stream-record.js';

/** Where a fork leaves `stream`, or where `stream` starts after an append. */
export function pointFor(
  store: StreamData,
  stream: StreamRecord,
  command: CreateCommand | AppendCommand,
): Point {
  const { resolved } = command;
  if (
    resolved?.id === stream.id &&
    resolved.start === stream.start &&
    resolved.position <= stream.tail
  ) {
    return resolved;
  }
  if (command.op === 'append') {
    const { trimBefore } = command;
    return trimBefore === undefined ? startOf(stream) : pointOf(store, stream, trimBefore);
  }
  const { anchor, skip = 0 } = command;
  const from = anchor === undefined ? tailOf(stream) : pointOf(store, stream, anchor);
  return skip === 0 ? from : cutInside(store, stream, from.position, skip);
}

/** Undefined if the stream is gone, which `apply` then reports. */
export function resolvePosition(
  store: StreamData,
  command: CreateCommand | AppendCommand,
): ResolvedPosition | undefined {
  const stream = streamAt(store, command.op === 'create' ? (command.source ?? '') : command.path);
  if (stream === undefined || stream.isGone) return undefined;
  return { id: stream.id, start: stream.start, ...pointFor(store, stream, command) };
}

/** Within one append: bytes, or messages of JSON. */
function cutInside(store: StreamData, stream: StreamRecord, from: number, skip: number): Point {
  const { bytes, appends } = readPage(store, stream, from, 1, 1);
  const length = isJson(stream.contentType) ? endOfMessages(bytes, skip) : skip;
  if (length !== undefined && length <= bytes.length)
    return { position: from + length, check: appends[0]?.stamp?.check };
  throw new Rejected(
    'INVALID_ARGUMENT',
    `Stream-Fork-Sub-Offset ${skip} is past the end of the append at Stream-Fork-Offset`,
  );
}
