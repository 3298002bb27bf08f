/**
 * Machine version 8: appends to several streams that all take effect, or none. The store has no savepoints, so every
 * append is checked before the first is made.
 */
import { rawOf } from '../../machine/store/key-values.js';
import { assert } from '../../proto/errors.js';
import type { Reply } from './rejected.js';
import { isAccepted, Rejected } from './rejected.js';
import { expireStream } from './removal.js';
import { checkFits } from './retention-checks.js';
import { checkUnrouted } from './routes.js';
import type { Step } from './stream-changes.js';
import {
  checkEnd,
  checkFree,
  checkType,
  closedRejection,
  contentTypeDefault,
  existingStream,
  replyTo,
} from './stream-changes.js';
import type { AppendCommand, AtomicCommand, AtomicItem } from './stream-command.js';
import { issuedOffset } from './stream-offsets.js';
import type { Limits } from './stream-record.js';
import { streamAt } from './stream-record.js';

/** What the later appends of a command need to know of a stream, which an earlier one may create. */
type Target = Limits & { readonly contentType: string };

export interface ItemWithData {
  readonly item: AtomicItem;
  readonly bytes: Buffer;
}

export function itemsWithData(items: readonly AtomicItem[], payload: Buffer): ItemWithData[] {
  let end = 0;
  return items.map((item) => {
    end += item.length;
    assert(item.length > 0 && end <= payload.length, 'a command has the appends that it lists');
    return { item, bytes: payload.subarray(end - item.length, end) };
  });
}

/** Begins the message of an error that concerns one append of a call. */
export function itemName(index: number, path?: string): string {
  return `item ${index} of appendAll${path === undefined ? '' : ` (${path})`}`;
}

/** Runs a step for one append, and names that append in a rejection. */
export function forItem<Result>(index: number, path: string, step: () => Result): Result {
  try {
    return step();
  } catch (error) {
    if (!(error instanceof Rejected)) throw error;
    throw new Rejected(error.reply.code, `${itemName(index, path)}: ${error.message}`);
  }
}

export function applyAtomic(step: Step, { items }: AtomicCommand): Reply {
  const appends = itemsWithData(items, step.bytes);
  // First for all, because the expiry of a fork can free the path of its deleted source.
  for (const { path } of items) if (expireStream(step, path, step.timeMs)) step.changed.push(path);
  const targets = new Map<string, Target>();
  try {
    for (const [index, append] of appends.entries())
      forItem(index, append.item.path, () => checkItem(step, append, targets));
  } catch (error) {
    if (error instanceof Rejected) return error.reply;
    throw error;
  }
  return { code: 'DONE', offsets: appends.map((append, index) => appendItem(step, append, index)) };
}

/** `targets` has the streams of the earlier appends, by path. */
function checkItem(step: Step, { item, bytes }: ItemWithData, targets: Map<string, Target>): void {
  const key = item.path.toWellFormed();
  const earlier = targets.get(key);
  if (earlier !== undefined && item.expect !== undefined) {
    const message = 'an earlier item appends to this stream; pass expect only with the first';
    throw new Rejected('INVALID_ARGUMENT', message);
  }
  const target = earlier ?? targetOf(step, item);
  checkType(item.contentType ?? contentTypeDefault, target.contentType);
  checkFits(target, bytes);
  targets.set(key, target);
}

function targetOf({ store }: Step, { path, expect, contentType }: AtomicItem): Target {
  if (expect === null) {
    checkUnrouted(store, path);
    checkFree(streamAt(store, path));
    return { contentType: contentType ?? contentTypeDefault };
  }
  const stream = existingStream(store, path);
  if (stream.isClosed) throw closedRejection(stream);
  // A new fork ends at an offset of its source.
  if (expect !== issuedOffset(rawOf(store), stream, stream.tail)) checkEnd(stream, expect);
  return stream;
}

/** Returns the offset after the append. */
function appendItem(step: Step, { item, bytes }: ItemWithData, index: number): string {
  const { path, contentType = contentTypeDefault } = item;
  const isFirst = item.expect === null || undefined;
  const command: AppendCommand = { op: 'append', path, contentType, closes: false, isFirst };
  // The places are those of a batch: consecutive, and below the id of the next command.
  const place = step.id + index;
  const reply = replyTo({ ...step, id: isFirst ? place : step.id, place, bytes }, command);
  assert(isAccepted(reply) && reply.stream !== undefined, 'an append that was checked is accepted');
  return issuedOffset(rawOf(step.store), reply.stream, reply.stream.tail);
}
