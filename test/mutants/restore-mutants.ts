/** Faults in verifying and restoring all logs. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

const covered = 'checks cover every log';

export const restoreMutations: readonly Mutation[] = [
  breaks(covered, 'verify-listed-only', 'verifies only the logs that the source has', [
    'examined.flatMap(requiredLogs)',
    '[]',
    'withNamedLogs',
  ]),
  breaks(covered, 'verify-any-lineage', 'accepts an abandoned lineage for the current one', [
    'lineage === null || lineage === identity.lineage',
    'true',
    'mismatch',
  ]),
  breaks(covered, 'restore-listed-only', 'restores only the logs that the source has', [
    '[...logsInCatalogue(this.#catalogue), ...(await this.#newerLogs(stored))]',
    'stored',
    'RestoredReplicas',
  ]),
  breaks(covered, 'restore-predecessor', 'restores a lineage that lacks later entries', [
    'lineages.slice(lineages.indexOf(lineage) + 1)',
    'lineages',
    'lineageToRestore',
  ]),
  breaks(covered, 'repeat-keeps-replicas', 'does not start over after a failed restore', [
    'ownsLogs === true',
    'false',
    'discard',
  ]),
  breaks(covered, 'repeat-discards-replicas', 'deletes replicas that it has not written', [
    'ownsLogs === true',
    'true',
    'discard',
  ]),
  breaks(covered, 'partial-unasked', 'lets a node start although a log has failed', [
    'failed.length > 0 && request.acceptPartial !== true',
    'false',
    'restoreAll',
  ]),
  breaks(covered, 'listing-not-retried', 'fails when a listing is throttled', [
    'retrying(source, () => source.store.list(prefix, source.signal))',
    'source.store.list(prefix, source.signal)',
    'listObjects',
  ]),
];

const oneMoment = 'a restore is one moment';

export const cutMutations: readonly Mutation[] = [
  breaks(oneMoment, 'restore-without-cut', 'restores each log as far as it goes', [
    "upTo === 'end' || (until ?? from) !== undefined",
    'true',
    'chooseCut',
  ]),
  breaks(oneMoment, 'cut-unconfirmed', 'accepts an end that has moved', [
    'current?.term !== term || current.end !== end',
    'current?.term !== term',
    'CommitHold',
  ]),
  breaks(oneMoment, 'cut-without-hold', 'finds no cut under load', [
    'Math.min(offset, leader.commitLimit ?? Infinity)',
    'offset',
    'commitByQuorum',
  ]),
  breaks(oneMoment, 'hold-without-end', 'stops a log when the release of its hold is lost', [
    'Math.min(durationMs, commitHoldMsMax)',
    'durationMs',
    'CommitHold',
  ]),
  breaks(oneMoment, 'cut-ignores-offers', 'omits entries that a follower has revealed', [
    'Math.max(log.commitOffset, ...role.peers.map(({ offeredOffset }) => offeredOffset))',
    'log.commitOffset',
    'visibleEnd',
  ]),
  breaks(oneMoment, 'replacement-before-cut', 'removes the copy that the previous cut needs', [
    'if (previous === undefined) await commitReplacement(disk, directory); else isStaged = true;',
    'await commitReplacement(disk, directory);',
    '#replace',
  ]),
  breaks(oneMoment, 'old-cut-unasked', 'gives up the writes of failed runs without asking', [
    'cut.isFarBehind && upTo === undefined',
    'false',
    'chooseCut',
  ]),
];
