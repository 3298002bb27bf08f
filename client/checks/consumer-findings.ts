/** The findings about consumers that do not advance. Lag alone is never one. */
import { shown } from '../../common/option-types.js';
import { readablePath } from '../../common/readable-path.js';
import {
  cursorCommand,
  missedAppends,
  missedEntries,
  skipCommand,
} from '../consume/cursor-commands.js';
import type { ConsumerRow } from './consumer-rows.js';
import type { Trouble } from './consumer-troubles.js';
import { isSkipAdvised, remedyWithoutSkip, troubleOf } from './consumer-troubles.js';
import type { Finding } from './finding-kinds.js';

/** With the default backoff, this many attempts take 15 s. Fewer do not change the exit status. */
const attemptsUsual = 5;

/** A handler that has not returned is a problem once its entry has waited so long. It matches deploy/alerts.yml. */
const waitMsUsual = 900_000;

type Failure = NonNullable<ConsumerRow['failure']>;

export function consumerFindings(row: ConsumerRow): Finding[] {
  const { log, feed, name, failure } = row;
  const source = feed === undefined ? log && `log ${log}` : `feed ${shown(feed)}`;
  const title = `consumer ${shown(name)}${source ? ` of ${source}` : ''}`;
  const found = (kind: Finding['kind'], text: string): Finding[] => [
    { kind, text: `${title} ${text}`, sourceLogs: [log ?? undefined] },
  ];
  const trouble = troubleOf(row);
  if (trouble === 'gap') return found('consumerMissed', gapText(row));
  if (trouble === undefined || failure === undefined) return [];
  const remedy = isSkipAdvised(row)
    ? `fix the cause or run ${skipCommand(row, failure.offset)}`
    : remedyWithoutSkip(row);
  return found(
    kindOf(trouble, row, failure),
    `${failureText(trouble, row, failure)}: ${failure.error}; see ${cursorCommand('show', row)}, and ${remedy}`,
  );
}

/** Completes a sentence about a cursor that has missed entries, with the remedy. */
export function gapText(row: ConsumerRow): string {
  return row.firstOffset === undefined ? missedAppends(row) : missedEntries(row, row.firstOffset);
}

function kindOf(trouble: Trouble, row: ConsumerRow, { attempts }: Failure): Finding['kind'] {
  if (trouble === 'hang') return row.oldestWaitMs < waitMsUsual ? 'consumerSlow' : 'consumerHangs';
  return attempts < attemptsUsual ? 'consumerRetrying' : 'consumerFailing';
}

function failureText(trouble: Trouble, { feed, next }: ConsumerRow, failure: Failure): string {
  const { offset, attempts } = failure;
  if (trouble === 'general') return `cannot continue, as of attempt ${attempts}`;
  const stream = next?.position === offset ? ` to ${readablePath(next.path)}` : '';
  const place = feed === undefined ? `offset ${offset}` : `an append${stream}`;
  if (trouble === 'crash') return `was interrupted at ${place}`;
  return `${trouble === 'hang' ? 'is waiting' : 'has failed'} at ${place} in attempt ${attempts}`;
}
