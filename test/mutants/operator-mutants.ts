/** Faults that only a mistake of the operator reveals. */
import { breaks } from './mutation.js';
import type { Mutation } from './mutation.js';

export const operatorMutations: readonly Mutation[] = [
  breaks('eviction loses nothing', 'archive-trusted-by-name', 'continues another history', [
    'await auditLocalPart(inventory, local, localOffset);',
    '',
    'UploadSession',
  ]),
  breaks('policy belongs to the cluster', 'archive-by-own-flag', 'trims without the option', [
    'recorded?.url ?? this.#within(this.#source.policy.expectedUrl)',
    'recorded?.url ?? this.#parts.settings.archive',
    'InheritedPolicy',
  ]),
  breaks('checks cover every log', 'status-of-default-log', 'reports a move as complete early', [
    'await checkLeader(client, log, url, timeoutMs)',
    '{ archive: archiveIn(status) }',
    'checkLogs',
  ]),
];
