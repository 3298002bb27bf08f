/** Ways to lose the state of a machine in a recovery procedure. The simulation in test/disasters must find each. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const kept = 'the last copy is kept';

export const disasterMutations: readonly Mutation[] = [
  breaks(kept, 'previous-log-deleted', 'deletes the log before its replacement is complete', [
    'if (this.#canRebuildMachines(firstOffset))',
    'if (false)',
    'replaceFiles',
  ]),
  breaks(kept, 'partial-log-recovered', 'judges a log without its machines', [
    'return lacksSnapshot && !hasOwnTrim(state, localOffset);',
    'return false;',
  ]),
  breaks(kept, 'lost-segment-unnoticed', 'starts without its newest segment', [
    'record.lastSegment !== segment.baseOffset',
    'false',
    '#writeGroup',
  ]),
];
