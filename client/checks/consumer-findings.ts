/** The findings about consumers that do not advance. Lag alone is never one. */
import { shown } from '../../common/option-types.js';
import { cursorCommand, missedEntries, skipCommand } from '../consume/cursor-commands.js';
import type { ConsumerRow } from './consumer-rows.js';
import type { Finding } from './finding-kinds.js';

/** With the default backoff, this many attempts take 15 s. Fewer do not change the exit status. */
const attemptsUsual = 5;

export function consumerFindings(row: ConsumerRow): Finding[] {
  const { log, name, firstOffset, failure } = row;
  const title = `consumer ${shown(name)}${log === null ? '' : ` of log ${log}`}`;
  const found = (kind: Finding['kind'], text: string): Finding[] => [
    { kind, text: `${title} ${text}`, sourceLogs: [log ?? undefined] },
  ];
  if (firstOffset !== undefined) return found('consumerMissed', missedEntries(row, firstOffset));
  if (failure === undefined) return [];
  const { offset, attempts, error } = failure;
  return found(
    attempts < attemptsUsual ? 'consumerRetrying' : 'consumerFailing',
    `has failed at offset ${offset} in attempt ${attempts}: ${error}; see ${cursorCommand('show', row)}, and fix the cause or run ${skipCommand(row, offset)}`,
  );
}
