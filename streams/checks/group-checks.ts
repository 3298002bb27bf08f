/** The findings about consumer groups: their failures, and the data that was removed before they handled it. */
import type { ClusterStatus } from '../../client/calls.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { formatSize } from '../../common/wording.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Streams } from '../streams.js';
import type { Backlog } from '../workers/backlogs.js';
import type { Finding } from '../../client/checks/finding-kinds.js';
import { onServedStreams } from './served-streams.js';

/** A loss cannot be repaired, so after this time it no longer changes the exit status. */
const recentMs = 24 * 3_600_000;

/** Asks `open` if the caller has opened the streams, and otherwise a node that serves them, if there is one. Never rejects. */
export async function checkGroups(
  client: Client,
  { leader }: ClusterStatus,
  timeoutMs: number,
  open?: Streams,
): Promise<Finding[]> {
  if (leader === null) return [];
  const run = ({ groups }: Streams): Promise<readonly Backlog[]> =>
    groups[internal].recentBacklogs();
  try {
    const check = { what: 'counting their backlogs', timeoutMs, open, run };
    return (await onServedStreams(client, check))?.flatMap(groupFindings) ?? [];
  } catch (error) {
    const { message } = asLogLogError(error);
    const text = `consumer groups were not checked: ${message}`;
    return [{ kind: 'unchecked', text, sourceLogs: [undefined] }];
  }
}

function groupFindings({
  group: { name },
  logs,
  lag,
  error,
  missedAgoMs = Infinity,
}: Backlog): Finding[] {
  const findings: Finding[] = [];
  const add = (kind: Finding['kind'], text: string): void =>
    void findings.push({
      kind,
      text: `consumer group ${name} ${text}`,
      sourceLogs: [undefined, ...logs],
    });
  if (error !== undefined) {
    add('unchecked', `was not checked: ${error.message}`);
    return findings;
  }
  const { parked, deadLetters, missedBytes } = lag;
  const remedy = `see 'loglog groups show ${name}', fix the cause, and run 'loglog groups retry ${name}'`;
  if (parked > 0)
    add(
      'groupParked',
      `has parked ${counted(parked, 'stream')} after repeated failures; ${remedy}`,
    );
  // The application has chosen to continue after a failure, so dead letters do not change the exit status.
  if (deadLetters > 0) add('deadLetters', `has ${counted(deadLetters, 'dead letter')}; ${remedy}`);
  if (missedBytes === 0) return findings;
  if (missedAgoMs >= recentMs)
    add('groupMissedEarlier', `has missed ${formatSize(missedBytes)} in the past`);
  else
    add(
      'groupMissed',
      `has missed data that was trimmed, deleted or expired before it was handled, ${formatSize(missedBytes)} in total; ` +
        'keep its workers running, and give its streams no TTL or higher limits',
    );
  return findings;
}

function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`;
}
