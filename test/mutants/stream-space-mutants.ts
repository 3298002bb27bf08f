/** Faults in the limits of streams, and in the removal of their keys. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const limits = 'limits drop the oldest appends';
const space = 'the store follows live streams';

export const streamSpaceMutations: readonly Mutation[] = [
  breaks(limits, 'size-drops-too-much', 'drops an append that fits exactly', [
    'stream.tail - maxBytes',
    'stream.tail - maxBytes + 1',
    'withinLimits',
  ]),
  breaks(limits, 'size-drops-too-little', 'keeps one byte more than the limit', [
    'stream.tail - maxBytes',
    'stream.tail - maxBytes - 1',
    'withinLimits',
  ]),
  breaks(limits, 'size-splits-append', 'drops part of an append in tiered data', [
    'marks.find(([end]) => end >= position)',
    '[position, 0]',
    'boundaryFrom',
  ]),
  breaks(limits, 'age-drops-early', 'drops appends at the time of the first in their mark', [
    'marks.with(-1, mark)',
    'marks.with(-1, mark.with(1, last[1]))',
    'withTail',
  ]),
  breaks(limits, 'age-waits-for-write', 'drops aged appends only when the stream is used', [
    'Math.min(deadlineMs(stream), ageDeadlineMs(stream))',
    'deadlineMs(stream)',
    'scheduled',
  ]),
  breaks(space, 'trim-takes-fork-data', 'removes trimmed data that a fork reads', [
    'position = Math.max(position, to)',
    'position = Math.max(position, from)',
    'unsharedBefore',
  ]),
  breaks(space, 'trim-takes-live-chunk', 'removes a chunk that is only partly trimmed', [
    'chunkEnd(store, key) > to',
    'false',
    'removeTrimmed',
  ]),
  breaks(space, 'append-joins-across-gap', 'adds an append to a chunk that only a fork needs', [
    'start + lengthOf(last) === end',
    'true',
    'chunkEndingAt',
  ]),
  breaks(space, 'due-key-stays', 'keeps the expiry key of a deleted stream', [
    'stream.dueMs ?? deadlineMs(stream)',
    '0',
    'removeStream',
  ]),
  breaks(space, 'expired-is-listed', 'lists a stream that has expired', [
    'deadlineMs(stream) > nowMs',
    'true',
    'list',
  ]),
  breaks(space, 'sweeper-ignores-leader', 'keeps sweeping by a clock that is ahead', [
    'this.#clock.monotonicMs() + this.#offsetMs - this.#clock.wallMs()',
    '0',
    'LogTime',
  ]),
];
