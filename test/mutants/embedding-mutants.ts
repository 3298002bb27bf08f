/** Faults in direct stream calls and in the directory lock. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const enforced = 'no condition is ignored';
const asGiven = 'calls store what they were given';

export const embeddingMutations: readonly Mutation[] = [
  breaks(enforced, 'undefined-condition-ignored', 'writes unconditionally for expect: undefined', [
    'value === undefined && type.insteadOfUndefined !== undefined',
    'false',
    'checkOptions',
  ]),
  breaks(enforced, 'stale-delete-accepted', 'deletes a stream that has grown', [
    'checkEnd(existing(found), command.ifMatch);',
    ';',
    'carryOut',
  ]),
  breaks(enforced, 'stale-close-accepted', 'confirms a close at another offset', [
    'checkEnd(reply.stream, command.ifMatch);',
    ';',
    '#appendConditionally',
  ]),
  breaks(enforced, 'header-ignored', 'ignores a header that a request cannot enforce', [
    'headers[name] !== undefined',
    'false',
    'checkEnforceable',
  ]),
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
