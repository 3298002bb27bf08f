/** Faults in stream tiering. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const rule = 'tiering preserves streams';

export const tieringMutations: readonly Mutation[] = [
  breaks(rule, 'pack-of-other-bytes', 'replaces chunks that differ from those in the pack', [
    '&& checksumOf(values) === replaces',
    '',
    'replacedKeys',
  ]),
  breaks(rule, 'pack-skips-hot-data', 'leaves chunks below the packed position', [
    '|| leavesHotData(store, stream, from)',
    '',
    'applyPack',
  ]),
  breaks(rule, 'cursor-past-live-pack', 'lets the log be trimmed past a live pack', [
    'oldest ?? machine.applied',
    'machine.applied',
    '#saveCursor',
  ]),
  breaks(rule, 'pack-never-released', 'keeps packs of deleted streams forever', [
    'countReferences(store, extent.pack, -1)',
    'undefined',
    'removeData',
  ]),
  breaks(rule, 'stale-position', 'uses a position that was resolved before a trim', [
    'resolved.start === stream.start && resolved.position',
    'resolved.position',
    'pointFor',
  ]),
];
