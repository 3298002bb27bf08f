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
    '[...required, ...later]',
    'later',
    'NamedLogsRestore',
  ]),
  breaks(covered, 'restore-predecessor', 'restores a lineage that lacks later entries', [
    'lineages.slice(lineages.indexOf(lineage) + 1)',
    'lineages',
    'lineageToRestore',
  ]),
  breaks(covered, 'resume-other-command', 'mixes the logs of two different restores', [
    'earlier !== undefined && earlier.command !== command',
    'false',
    'restoreAll',
  ]),
  breaks(covered, 'resume-other-time', 'lets the restore point move between attempts', [
    'earlier?.untilMs ?? given.until?.timeMs',
    'given.until?.timeMs',
    'restoreAll',
  ]),
  breaks(covered, 'resume-after-start', 'adds old copies to a node that has run since', [
    '.term === lastTerm + 1',
    '.term > lastTerm',
    'checkNeverStarted',
  ]),
  breaks(covered, 'resume-unknown-copy', 'takes a copy of unknown origin for restored', [
    'this.#progress.earlierKeys.includes(key)',
    'this.#progress.earlierKeys.includes(null)',
    'NamedLogsRestore',
  ]),
  breaks(covered, 'listing-not-retried', 'fails when a listing is throttled', [
    'retrying(source, () => source.store.list(prefix, source.signal))',
    'source.store.list(prefix, source.signal)',
    'listObjects',
  ]),
];
