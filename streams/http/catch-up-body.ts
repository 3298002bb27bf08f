/**
 * The body of a catch-up read. Some clients treat one response as the whole stream, so it extends to the tail, and is
 * read from the store only as fast as the client receives it. So is a live page that is not kept in memory.
 */
import { ownedCopy } from '../../proto/owned-bytes.js';
import { asArray } from '../state/json-messages.js';
import type { Follower } from '../service/followers.js';
import type {
  CatchUp,
  PageRequest,
  ResolvedOffset,
  StreamPage,
} from '../service/read-operations.js';
import type { StreamService } from '../service/stream-service.js';
import { pageBytesMax } from '../state/stream-page.js';
import type { StreamRecord } from '../state/stream-record.js';
import { isJson, offsetIdAt } from '../state/stream-record.js';
import type { HttpMemory } from './http-memory.js';
import type { StreamedBody } from './responses.js';

/** Bytes read from the store in one turn of the event loop. Longer bodies are streamed. */
export const pieceBytes = 64 * 2 ** 10;

export function catchUpBody(
  service: StreamService,
  path: string,
  range: CatchUp,
): Buffer | StreamedBody {
  const { stream, from, position: to, bytes } = range;
  if (to - from === bytes.length) return pageBody(stream, bytes);
  // In JSON, two brackets replace the comma after the last message.
  const length = to - from + (isJson(stream.contentType) ? 1 : 0);
  return { length, pieces: piecesOf(service, path, range) };
}

/**
 * Reads the next live page. Readers at the tail share theirs. Each one that is behind reads its own, so it reserves the
 * memory first, or asks for only a piece.
 */
export async function nextPage(
  memory: HttpMemory,
  follower: Follower,
  mode: PageRequest['mode'],
  { stream, position }: ResolvedOffset,
): Promise<StreamPage | undefined> {
  const backlogBytes = Math.min(stream.tail - position, pageBytesMax);
  if (backlogBytes <= pieceBytes) return follower.next(mode, { firstBytesMax: pageBytesMax });
  if (!memory.fits(backlogBytes)) return follower.next(mode, { firstBytesMax: pieceBytes });
  const reserved = memory.open(backlogBytes);
  try {
    return await follower.next(mode, { firstBytesMax: pageBytesMax });
  } finally {
    memory.close(reserved);
  }
}

export function pageStart({ position, bytes, omittedBytes = 0 }: StreamPage): number {
  return position - omittedBytes - bytes.length;
}

/** The range of a live page. It keeps only a piece of the bytes unless all of them fit into the budget. */
export function rangeOf(memory: HttpMemory, page: StreamPage): CatchUp {
  const from = pageStart(page);
  const { stream, position, offset, bytes } = page;
  const isKept =
    bytes.length <= pieceBytes || (bytes.length === position - from && memory.fits(bytes.length));
  return {
    stream,
    position,
    offset,
    from,
    bytes: isKept ? bytes : ownedCopy(bytes.subarray(0, pieceBytes)),
  };
}

function pageBody({ contentType }: StreamRecord, bytes: Buffer): Buffer {
  return isJson(contentType) ? asArray(bytes) : bytes;
}

export async function* piecesOf(
  service: StreamService,
  path: string,
  { stream, from, position: to, offset, bytes }: CatchUp,
): AsyncGenerator<Buffer, void> {
  const isArray = isJson(stream.contentType);
  const end = isArray ? to - 1 : to;
  const release = service.followers.renewals.hold(path, stream);
  try {
    if (isArray) yield Buffer.from('[');
    yield bytes;
    for (let at = from + bytes.length; at < end; at += pieceBytes) {
      await service.nextTurn();
      const request = {
        path,
        id: offsetIdAt(stream, to),
        tail: to,
        seen: offset,
        from: at,
        to: Math.min(at + pieceBytes, end),
      };
      yield (await service.perform('slice', request)).bytes;
    }
    if (isArray) yield Buffer.from(']');
  } finally {
    release();
  }
}
