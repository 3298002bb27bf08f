/** Faults in uploading, evicting and deleting the archived log. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const committed = 'uploads are committed';
const archived = 'eviction loses nothing';
const policy = 'policy belongs to the cluster';
const restorable = 'the archive stays restorable';

export const archiveMutations: readonly Mutation[] = [
  breaks(committed, 'upload-uncommitted', 'uploads batches before their commit', [
    'from, this.#local.readableOffset);',
    'from, this.#local.log.endOffset);',
    'Uploader',
  ]),
  breaks(committed, 'segment-sealed-early', 'uploads a segment that can still grow', [
    '(base) => base < readableOffset',
    '(base) => base <= readableOffset',
    'Uploader',
  ]),
  breaks(archived, 'trim-unarchived', 'removes segments that are not uploaded', [
    'uploader !== undefined && offset <= uploader.segmentsEnd &&',
    'uploader !== undefined &&',
    'UploadSession',
  ]),
  breaks(archived, 'evict-unarchived', 'evicts segments that the store does not have', [
    'if (base === undefined) return; await this.#confirmStored(inventory, offset);',
    'if (base === undefined) return;',
    'ArchiveRemoval',
  ]),
  breaks(archived, 'cold-range-unconfirmed', 'returns entries of another history', [
    'await confirmSegment(bucket, segment);',
    ';',
    'ColdReader',
  ]),
  breaks(archived, 'move-overwrites-history', 'moves the archive over another history', [
    'await checkNoOtherHistory(target, part); const isSameStore',
    'const isSameStore',
    'copyMissing',
  ]),
  breaks(policy, 'evict-in-dispute', 'evicts while a node proposes another location', [
    'isChanging || policy.dispute !== undefined ||',
    'isChanging ||',
    'UploadSession',
  ]),
  breaks(policy, 'trim-before-policy', 'trims a named log before reading the policy', [
    'this.#context.policy.isKnown ? Infinity : 0',
    'Infinity',
    'Archiver',
  ]),
  breaks(policy, 'retention-by-own-flag', "deletes entries by one node's options", [
    '!hasNodeLimits(settings) || own === unlimited[name]',
    'true',
    'RetentionLimits',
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
    'await adopt(target, { ...history.source, from: start, origin, open });',
    '',
    'startAt',
  ]),
  breaks(archived, 'referenced-trimmed', 'trims entries that stored state refers to', [
    'if (lowest === undefined || before <= limit)',
    'if (true)',
    'manualTrim',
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
  breaks(restorable, 'expiry-by-current-cursors', 'trims snapshots that older points need', [
    'const before = Math.min(allowed, needed);',
    'const before = allowed;',
    '#dueOffset',
  ]),
  breaks(restorable, 'expiry-misses-new-machine', 'ignores cursors newer than the oldest point', [
    'return Math.min(lowestProtected(oldest.cursors), ...held);',
    'return lowestProtected(oldest.cursors);',
  ]),
  breaks(restorable, 'tail-deleted-early', 'deletes a tail that no other object contains', [
    'if (tail.end <= coveredEnd)',
    'if (tail.offset <= coveredEnd)',
    'containedTails',
  ]),
];
