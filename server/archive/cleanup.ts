/**
 * Deletes objects that no restore needs: tails that another object contains, and the trimmed part of the log.
 *
 * A restore that lacks the `trim` batch expects the trimmed objects, and a running restore or a lagging node may
 * still read them. So they are deleted only some time after that batch is archived. A marker object records
 * that moment, so the delay survives restarts and leader changes.
 */
import { assert } from '../../proto/errors.js';
import type { LogState } from '../log/log-state.js';
import type { Inventory } from './inventory.js';
import type { StoredObject } from './object-store.js';
import type { Uploader } from './uploader.js';

export const deleteDelayMsDefault = 24 * 60 * 60 * 1000;

/** Uploads continue after this many deletions. */
const deletesPerRunMax = 32;

export class Cleanup {
  readonly #delayMs: number;
  /** A trim without a marker, and an offset after its batch. */
  #unmarked: { readonly offset: number; readonly batchEnd: number } | null = null;

  constructor(delayMs: number) {
    this.#delayMs = delayMs;
  }

  /** Returns whether more is to be deleted now. */
  async run(uploader: Uploader, committed: LogState, nowMs: number): Promise<boolean> {
    const { inventory, segmentsEnd } = uploader;
    await this.#markTrim(uploader, committed, nowMs);
    const due = inventory.all('trim').filter(({ timeMs }) => timeMs + this.#delayMs <= nowMs);
    const obsolete = [
      ...containedTails(inventory, committed.firstOffset, segmentsEnd),
      ...objectsBefore(inventory, Math.min(committed.firstOffset, due.at(-1)?.offset ?? 0)),
      ...due,
    ];
    for (const { name } of obsolete.slice(0, deletesPerRunMax)) {
      assertObsolete(uploader, committed, name);
      await inventory.delete(name);
    }
    return obsolete.length > deletesPerRunMax;
  }

  async #markTrim(
    uploader: Uploader,
    { firstOffset, endOffset }: LogState,
    nowMs: number,
  ): Promise<void> {
    const { inventory } = uploader;
    const marked = inventory.all('trim').at(-1)?.offset ?? 0;
    if (marked >= firstOffset || objectsBefore(inventory, firstOffset).length === 0) return;
    this.#unmarked ??= { offset: firstOffset, batchEnd: endOffset };
    if (uploader.endOffset < this.#unmarked.batchEnd) return;
    await inventory.put(inventory.bucket.names.trim(this.#unmarked.offset, nowMs), []);
    this.#unmarked = null;
  }
}

/** Checks from the name alone, independently of how the object was chosen, that no restore needs it. */
function assertObsolete(uploader: Uploader, committed: LogState, name: string): void {
  const { inventory, segmentsEnd } = uploader;
  const object = inventory.bucket.names.parse(name);
  assert(object !== undefined, 'only objects of this lineage are deleted');
  assert(object.type !== 'manifest', 'the manifest is never deleted');
  if (object.type === 'trim' || object.offset < committed.firstOffset) return;
  assert(object.type === 'tail', 'segments and bases are deleted only after a committed trim');
  let coveredEnd = Math.max(segmentsEnd, object.offset);
  for (const other of inventory.all('tail'))
    if (other.name !== name && other.offset <= coveredEnd)
      coveredEnd = Math.max(coveredEnd, other.end);
  assert(object.end <= coveredEnd, 'a tail is deleted only if other objects contain it');
}

/** Bases come first, so that the oldest remaining base is always followed by its segments. */
function objectsBefore(inventory: Inventory, before: number): StoredObject[] {
  if (before === 0) return [];
  return (['base', 'tail', 'segment', 'index', 'link'] as const)
    .flatMap((type) => inventory.all(type))
    .filter(({ offset }) => offset < before);
}

function containedTails(
  inventory: Inventory,
  firstOffset: number,
  segmentsEnd: number,
): StoredObject[] {
  const tails = inventory.all('tail').sort((a, b) => a.offset - b.offset || b.end - a.end);
  const contained: StoredObject[] = [];
  let coveredEnd = segmentsEnd;
  for (const tail of tails) {
    if (tail.offset < firstOffset) continue;
    if (tail.end <= coveredEnd) contained.push(tail);
    else if (tail.size === tail.end - tail.offset) coveredEnd = tail.end;
  }
  return contained;
}
