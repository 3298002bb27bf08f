/** Faults in replicated state. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const proven = 'state proves its origin';

export const machineMutations: readonly Mutation[] = [
  breaks(
    'applications own their memory',
    'restored-pieces-freed',
    'frees the pieces that a store has kept',
    ['this.#read(range, { point: snapshot.point })', 'this.#read(range, { borrowsEntries: true })'],
  ),
  breaks(
    'commands are applied once',
    'barrier-does-not-wait',
    'reads before what the leader has named was applied',
    ['await this.#reach(lineagesDiffer(own, lineage) ? Infinity : end);', ''],
  ),
  breaks(
    'commands are applied once',
    'result-of-another',
    'gives a caller the result of a command that somebody else submitted',
    ['if (startsWith(session, this.#parts.session)) onResult', 'onResult'],
  ),
  breaks('commands are applied once', 'any-name', 'applies the commands of other machines', [
    '!startsWith(entry, this.#start)',
    'false',
    'CommandCodec',
  ]),
  breaks(
    'commands are applied once',
    'failure-half-applied',
    'keeps what a command had changed when it failed',
    ['for (const [key, before] of undo) this.#put(key, before);', ''],
  ),
  breaks(
    'state outlives its commands',
    'copy-of-changing-state',
    'copies keys as they are now, and not as they were when the copy began',
    ['!isCopied && !kept.has(key)', 'false', 'preserve'],
  ),
  breaks('state outlives its commands', 'two-copies', 'begins a copy while another is written', [
    'if (isBusy) return this.#requestOf(sent)?.resolve(false);',
    '',
  ]),
  breaks(
    'state outlives its commands',
    'copy-not-completed',
    'begins with a copy that was never completed',
    [
      'return { found, skipped, hasEntries, end: to };',
      'return { found: begun[0] && { ...found, snapshot: begun[0] }, skipped, hasEntries, end: to };',
      '#scan',
    ],
  ),
  breaks(
    'state outlives its commands',
    'state-trimmed',
    'removes entries that a machine still needs',
    ['return this.#cursorsBefore(before).some(([name]) => isProtected(name));', 'return false;'],
  ),
  breaks(
    'replicas do not diverge silently',
    'store-of-lost-history',
    'keeps a store from before a restore',
    ['lineage === options.acceptLineage', 'true', '#verify'],
  ),
  breaks(
    'replicas do not diverge silently',
    'barrier-across-lineages',
    'compares offsets of different histories',
    ['lineagesDiffer(own, lineage) ? Infinity : end', 'end'],
  ),
  breaks(
    'replicas do not diverge silently',
    'local-failure-skippable',
    'blames the command for an I/O error',
    [
      'throw asStoreFailure(transientIfFull(error));',
      'throw new FailedCommand(options.name, entry, error);',
      '#transact',
    ],
  ),
  breaks(
    'replicas do not diverge silently',
    'digests-not-compared',
    'ignores the digests of other replicas',
    ['digest !== otherDigest', 'false', '#compare'],
  ),
  breaks(
    'replicas do not diverge silently',
    'skipped-command-replayed',
    'applies a command that the other replicas skipped',
    ["if (sent?.kind === 'skip') skipped.add(Number(sent.data));", ''],
  ),
  breaks(
    'replicas do not diverge silently',
    'version-not-restored',
    'forgets the version of a snapshot',
    [
      'const { version = 1, bytes = 0 } = found?.ending ?? {};',
      'const version = 1; const { bytes = 0 } = found?.ending ?? {};',
    ],
  ),
  breaks(
    'replicas do not diverge silently',
    'lost-batch-unnoticed',
    'opens a LevelDB store that has lost a write',
    ['if (another !== undefined) throw new', 'if (false) throw new', 'checkedMarker'],
  ),
  breaks('state outlives its commands', 'lost-machine-reopens', 'opens empty after a loss', [
    'firstOffset > 0 && (await this.#lacksHistory(start, hasExisted, reading))',
    'false',
    'SnapshotRestore',
  ]),
  breaks('state outlives its commands', 'no-tombstone', 'forgets that a machine has existed', [
    'offset === undefined && cursors.has(name) && machineCursors.test(name)',
    'false',
    'Orderer',
  ]),
  breaks(proven, 'reader-crosses-revert', 'continues reading in another history', [
    'this.#isReconnected && first && point && !adjoins(first, point)',
    'false',
  ]),
  breaks(proven, 'diverged-replica-snapshots', 'writes snapshots after a divergence', [
    "provenance.doubt = 'diverged';",
    '',
  ]),
  breaks(proven, 'snapshot-end-trusted', 'moves the cursor to a snapshot that the log lacks', [
    'if (!isComplete)',
    'if (false)',
    '#release',
  ]),
  breaks(proven, 'cursor-of-other-history', 'saves an offset from before a revert', [
    'return !(await history.contradicts(point));',
    'return true;',
  ]),
];
