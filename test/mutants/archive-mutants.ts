/** Faults in uploading, evicting and deleting the archived log. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const committed = 'uploads are committed';
const archived = 'eviction loses nothing';
const restorable = 'the archive stays restorable';

export const archiveMutations: readonly Mutation[] = [
  breaks(committed, 'upload-uncommitted', 'uploads batches before their commit', [
    'start, this.#local.readableOffset);',
    'start, this.#local.log.endOffset);',
    'Uploader',
  ]),
  breaks(committed, 'segment-sealed-early', 'uploads a segment that can still grow', [
    '(base) => base < readableOffset',
    '(base) => base <= readableOffset',
    'Uploader',
  ]),
  breaks(archived, 'trim-unarchived', 'removes segments that are not uploaded', [
    'if (uploader !== undefined && offset <= uploader.segmentsEnd)',
    'if (uploader !== undefined)',
    'UploadSession',
  ]),
  breaks(archived, 'evict-unarchived', 'evicts segments that the store does not have', [
    'if (stored?.name === name && stored.size === inventory.sizeOf(name))',
    'if (true)',
  ]),
  breaks(archived, 'evict-for-parent', 'obeys the evictions of another lineage', [
    'archive?.lineage === lineage ? archive.evict : null',
    'archive?.evict ?? null',
    'LogState',
  ]),
  breaks(archived, 'evicted-is-trimmed', 'lets readers of a new node skip evicted entries', [
    'committed.archive !== null || this.#parts.expectsArchive()',
    'committed.archive !== null',
    'History',
  ]),
  breaks(archived, 'reuse-while-read', 'downloads into a range that is being read', [
    'reusable && readerCount === 0',
    'reusable',
    'ColdCache',
  ]),
  breaks(archived, 'parent-not-copied', 'starts a lineage without its evicted part', [
    'if (target.firstMissing(from, to) === undefined) return;',
    'return;',
  ]),
  breaks(archived, 'referenced-trimmed', 'trims entries that stored state refers to', [
    'if (position >= offset || !referenceCursors.test(name))',
    'if (true)',
  ]),
  breaks(restorable, 'delete-before-trim', 'deletes objects before their trim is archived', [
    'if (uploader.endOffset < this.#unmarked.batchEnd) return;',
    '',
    'Cleanup',
  ]),
  breaks(restorable, 'delete-at-once', 'deletes trimmed objects without the delay', [
    'timeMs + this.#delayMs <= nowMs',
    'timeMs <= nowMs',
    'Cleanup',
  ]),
  breaks(restorable, 'tail-deleted-early', 'deletes a tail that no other object contains', [
    'if (tail.end <= coveredEnd)',
    'if (tail.offset <= coveredEnd)',
    'containedTails',
  ]),
];
