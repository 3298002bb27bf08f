/** Faults in the index of a store, and in its saved copy. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const intact = 'a store returns what was written';

export const indexMutations: readonly Mutation[] = [
  breaks(intact, 'frozen-page-changed', 'changes a page that a snapshot has yet to read', [
    'page.readers === 0',
    'true',
    '#writablePage',
  ]),
  breaks(intact, 'search-outlives-split', 'reuses a search after its page was replaced', [
    'this.#key = undefined;',
    '',
    '#replace',
  ]),
  breaks(intact, 'unwritten-keys-loaded', 'loads keys that never reached the disk', [
    'this.#keys.delete(key);',
    ';',
    'constructor',
  ]),
  breaks(
    intact,
    'removed-keys-unsaved',
    'saves an index without the keys whose deletion is unwritten',
    ['new Map(this.#removed)', 'new Map()', 'image'],
  ),
  breaks(intact, 'changes-during-save-lost', 'omits the batches that were written during a save', [
    'this.#draft?.later.push(record);',
    '',
    'append',
  ]),
  breaks(intact, 'index-checksum-ignored', 'loads a damaged index', [
    'bodyChecksum(body) !== window.readUInt32LE(4)',
    'false',
    'recordsIn',
  ]),
  breaks(intact, 'index-sum-ignored', 'loads an index whose sum is not that of the disk', [
    'found.index.sum === sum',
    'true',
    'SavedIndex',
  ]),
  breaks(intact, 'index-kept-after-damage', 'opens a store that it has found damaged', [
    'void this.#saved.discard();',
    '',
    '#noted',
  ]),
];
