/** Faults that mix entries and machines, or take the steps of their separation in the wrong order. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const apart = 'a log holds entries or machines';
const whole = 'machines move whole';
const follows = 'the reserved log follows the members';
const safe = 'reclaiming loses nothing';

export const migrationMutations: readonly Mutation[] = [
  breaks(apart, 'kinds-mixed', 'appends entries to a log of machines', [
    "this.#content === (isMachine ? 'entries' : 'machines')",
    'false',
    'Orderer',
  ]),
  breaks(apart, 'old-records-read', 'returns the records of an earlier release', [
    'isOldRecord(result.value, this.#recordsEnd)',
    'false',
    'WantedEntries',
  ]),
  breaks(apart, 'new-entries-skipped', 'hides any entry that looks like a record', [
    'entry.offset < recordsEnd && machineNameIn(entry.data) !== undefined',
    'machineNameIn(entry.data) !== undefined',
  ]),
  breaks(whole, 'copy-served-early', 'lets machines write while one node is its own quorum', [
    "record?.state === 'creating' && isMachineLog(record.name)",
    'false',
    'LogHost',
  ]),
  breaks(whole, 'cursors-leave-early', 'drops the cursors before the copy is complete', [
    "role?.holds === 'entries' && this.#isCopied",
    "role?.holds === 'entries'",
    'Separation',
  ]),
  breaks(whole, 'cursors-leave-unarchived', 'drops the cursors before the archive has the copy', [
    'leading.isArchived === true',
    'true',
    'Separation',
  ]),
  breaks(whole, 'version-before-space', 'raises the version without space for the copy', [
    'await awaitSpaceForCopy(environment, defaultLog, settings.logger);',
    '',
    'LogHost',
  ]),
  breaks(whole, 'builder-awaited', 'waits forever for the node that was to build the copy', [
    'if (stalled !== undefined)',
    'if (false)',
    'decideMachineLogs',
  ]),
  breaks(whole, 'packs-left-behind', 'forgets the packs that only the archive has', [
    'archive !== null && [...cursors].some(isEvicted)',
    'false',
  ]),
  breaks(whole, 'removed-cursor-forgotten', 'omits the snapshot of a store without a cursor', [
    'held.push(tip.firstOffset)',
    'held.push(end)',
    'copyStartOf',
  ]),
  breaks(whole, 'placeholder-kept', 'never reclaims the records of a store without a cursor', [
    'placeholder !== undefined && cursors.has(placeholder)',
    'false',
    'Orderer',
  ]),
  breaks(whole, 'store-of-other-lineage', 'takes the new log for a restored one', [
    'copied?.lineage === lineage',
    'false',
    'Service',
  ]),
  breaks(safe, 'reclaims-own-entries', "removes an application's entries", [
    'if (found !== undefined) return found;',
    '',
    'Separation',
  ]),
  breaks(safe, 'reclaims-imports', 'trusts the header of an entry without a cursor', [
    '!(cursors.has(cursor) || cursors.has(tombstoneOf(cursor)))',
    'false',
    'hasEntry',
  ]),
  breaks(follows, 'default-log-first', 'removes a voter before the reserved log has replaced it', [
    '(await this.#changeMachineLog(change))',
    'undefined',
    'MemberRequests',
  ]),
];
