/** Faults in direct stream calls and in the directory lock. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const asGiven = 'calls store what they were given';

export const embeddingMutations: readonly Mutation[] = [
  breaks(asGiven, 'stale-pipe-writes', 'lets a pipe write to a new stream at the same path', [
    'this.#producer !== undefined || this.#leaseMs !== undefined',
    'false',
    'Pipe',
  ]),
  breaks(asGiven, 'nested-values-unchecked', 'stores a nested promise or Set as {}', [
    'hasJsonKind(value)',
    'true',
    'checkedValue',
  ]),
  breaks(
    'trims preserve reduced state',
    'shared-references-lost',
    'copies an object that a cached or saved state holds in two places',
    ['exact === undefined ? JSON.parse(state) : decodeExact(exact)', 'JSON.parse(state)'],
  ),
  breaks(
    'a directory has one writer',
    'fallback-lock-skipped',
    'ignores the lock of a process that lacks the native addon',
    ['await hasOtherSocket(directory, socket)', 'false', 'lockVolume'],
  ),
];
