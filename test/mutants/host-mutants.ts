/** Faults in what the built-in machines share. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const reopens = 'a replica is reopened after a failure';

export const hostMutations: readonly Mutation[] = [
  breaks(reopens, 'stopped-replica-kept', 'keeps a replica whose machine has stopped', [
    'this.replica === replica',
    'false',
    'Supervisor',
  ]),
  breaks(reopens, 'store-opened-twice', 'reopens a store before its last replica has closed', [
    'Promise.allSettled([closing, pause])',
    'Promise.allSettled([pause])',
    'Supervisor',
  ]),
  breaks(reopens, 'lost-directory-reopened', 'reopens a store in the replacement of a directory', [
    'if (isAfterOpen) this.#host.checkNode();',
    '',
    '#openReplica',
  ]),
  breaks(reopens, 'later-failure-fatal', 'gives up when a replacement fails to open', [
    '!this.#hasStarted &&',
    '',
    '#attempt',
  ]),
];
