/**
 * Tells an application's own entries from those of state machines. An entry belongs to a machine only if it has a
 * machine's header and the log has that machine's cursor or tombstone. So an import of another cluster's entries is
 * kept until its machine is opened.
 */
import { BatchReader } from '../../../proto/batch-reader.js';
import { assert } from '../../../proto/errors.js';
import { entryLengthBytes } from '../../../proto/limits.js';
import { machineNameIn } from '../../../proto/machine-entries.js';
import { logPages } from '../../../proto/buffer-owners.js';
import { tombstoneOf } from '../../../proto/protective-cursors.js';
import type { Cursors } from '../../log/cursors.js';
import type { Store } from '../store.js';

const pageBytes = 2 ** 20;

/** The estimate has a standard error of at most 1/16. */
const samples = 64;

export interface ApplicationEntry {
  readonly offset: number;
  /** The machine that its header names, if that machine has no cursor. */
  readonly machine: string | undefined;
}

export function isKnownMachine(cursors: Cursors, name: string | undefined): boolean {
  if (name === undefined) return false;
  return cursors.has(`machine/${name}`) || cursors.has(tombstoneOf(`machine/${name}`));
}

/** Reads one page. `next` is the start of the batch with the entry that was found, or of the next page. */
export async function scanPage(
  store: Store,
  offset: number,
): Promise<{ readonly next: number; readonly found?: ApplicationEntry }> {
  const page = await store.log.read(offset, pageBytes, store.readableOffset);
  for (const batch = new BatchReader(page.bytes); !batch.isAtEnd; batch.advance()) {
    const found = firstApplicationEntry(batch, store.tip.cursors);
    if (found !== undefined) return { next: batch.offset, found };
  }
  logPages.release(page.bytes);
  return { next: page.next };
}

/** Estimates the share of the local log that is an application's entries, from evenly spaced batches. */
export async function applicationShare(store: Store): Promise<number> {
  const { firstOffset } = store.log;
  const end = store.readableOffset;
  let count = 0;
  for (let sample = 0.5; sample < samples; sample += 1) {
    const offset = firstOffset + Math.floor(((end - firstOffset) * sample) / samples);
    const batch = new BatchReader((await store.log.read(offset, 1, end)).bytes);
    if (!batch.isAtEnd && firstApplicationEntry(batch, store.tip.cursors)) count += 1;
  }
  return count / samples;
}

function firstApplicationEntry(batch: BatchReader, cursors: Cursors): ApplicationEntry | undefined {
  assert(batch.checkHeader() === undefined, 'a page holds complete batches');
  if (batch.kind !== 'data') return undefined;
  const { bytes, bodyAt, endAt } = batch;
  let known: string | undefined;
  for (let at = bodyAt; at < endAt;) {
    const end = at + entryLengthBytes + bytes.readUInt32LE(at);
    const machine = machineNameIn(bytes.subarray(at + entryLengthBytes, end));
    if ((machine === undefined || machine !== known) && !isKnownMachine(cursors, machine))
      return { offset: batch.offset + at - batch.at, machine };
    known = machine;
    at = end;
  }
  return undefined;
}
