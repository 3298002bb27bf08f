/** Faults in `reclaim --erase`: deleted data that stays, success that is false, and live data that goes. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const complete = 'an erasure leaves nothing';
const harmless = 'an erasure keeps live data';

export const erasureMutations: readonly Mutation[] = [
  breaks(complete, 'erasure-ignores-holds', 'succeeds although deleted data remains', [
    'if (this.#holds.size > 0) throw remains([...this.#holds]);',
    '',
    'Erasure',
  ]),
  breaks(complete, 'erasure-keeps-dropped', 'leaves what a trim has dropped in its chunk', [
    'await Promise.all(paths.map((path) => this.#eraseIn(path)));',
    'await Promise.all([]);',
    'DroppedData',
  ]),
  breaks(complete, 'erasure-keeps-extents', 'leaves dropped data in tiered extents', [
    'if (items.length === 0) return;',
    'return;',
    '#eraseIn',
  ]),
  breaks(complete, 'erasure-skips-events', 'leaves the events of deleted jobs', [
    'await this.#erase(eventCalls(queue, found), timeMs - newestMs);',
    '',
    'RecordPurge',
  ]),
  breaks(complete, 'erasure-keeps-results', 'leaves deleted paths in the results of sessions', [
    'if (removedIds.size === 0) return;',
    'return;',
    '#purgeSessions',
  ]),
  breaks(complete, 'erasure-overlooks-letters', 'succeeds beside a dead letter of dropped data', [
    'itemHold(store, group, item) ?? droppedDataHold(store, group, item)',
    'itemHold(store, group, item)',
    '#findDependents',
  ]),
  breaks(harmless, 'erasure-trims-unordered', 'gives up entries or restore points unasked', [
    'if (!isOrdered(found, this.#orders))',
    'if (false)',
    '#trim',
  ]),
  breaks(harmless, 'erasure-trims-uncopied', 'trims entries without moving them', [
    'this.#movedTo.push(await move.copy(part.producerEnds));',
    'this.#movedTo.push(await move.destination());',
    '#trim',
  ]),
  breaks(harmless, 'move-repeats-entries', 'copies entries again after an interruption', [
    'if (entry.end <= copiedTo) continue;',
    '',
    'EntryMove',
  ]),
  breaks(harmless, 'move-passes-cursor', 'advances a cursor past unread entries', [
    'throw this.#unread(name);',
    'continue;',
    'advanceCursors',
  ]),
  breaks(harmless, 'move-fails-readers', 'fails a reader that has missed nothing', [
    'return Math.min(dataEnd, role.entriesEnd ?? dataEnd);',
    'return dataEnd;',
    'entriesEndOf',
  ]),
];
