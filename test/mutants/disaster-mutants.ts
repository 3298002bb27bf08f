/** Ways to lose the state of a machine in a recovery procedure. The simulation in test/simulation/disasters must find each. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const kept = 'the last copy is kept';

export const disasterMutations: readonly Mutation[] = [
  breaks('state proves its origin', 'store-chain-ignored', 'keeps a store from before a revert', [
    'const verdict = await compareWithLog(log, applied, this.#executor.metadata.point, isOtherLineage);',
    "const verdict = applied > end || isOtherLineage ? await compareWithLog(log, applied, this.#executor.metadata.point, isOtherLineage) : { name: 'matches' };",
  ]),
  breaks(kept, 'store-ahead-erased', 'rebuilds a store that is ahead of its log', [
    "provenance.doubt === 'ahead' || (verdict.name === 'ahead' && !isOtherLineage)",
    'false',
  ]),
  breaks(kept, 'previous-log-deleted', 'deletes the log before its replacement is complete', [
    'if (this.#canRebuildMachines(firstOffset))',
    'if (false)',
    'replaceFiles',
  ]),
  breaks(kept, 'partial-log-recovered', 'judges a log without its machines', [
    'return lacksSnapshot && !hasOwnTrim(state, localOffset);',
    'return false;',
  ]),
  breaks(kept, 'empty-replica-recovered', 'replaces a lost log with an empty replica', [
    'endOffset > 0 && !isPartial',
    '!isPartial',
    'checkComplete',
  ]),
  breaks(kept, 'shard-store-rewound', 'recovers a replica that has less than its store', [
    'store.applied > endOffset && isSameHistory',
    'false',
  ]),
  breaks(kept, 'unserved-shard-removed', 'deletes the store of a shard that no node serves', [
    "state !== 'ready' || leader === undefined",
    'false',
    'HostedShards',
  ]),
  breaks(kept, 'lost-segment-unnoticed', 'starts without its newest segment', [
    'record.lastSegment !== segment.baseOffset',
    'false',
    '#writeGroup',
  ]),
];
