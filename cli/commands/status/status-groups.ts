/** What `loglog status` reports about consumer groups: the data that was removed before they handled it. */
import { Scope, untilAborted } from '../../../common/call-scope.js';
import { internal } from '../../../client/internal.js';
import { formatSize } from '../../../common/wording.js';
import type { Client, ClusterStatus, Streams } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';

/** A loss cannot be repaired, so after this time it no longer changes the exit status. */
const recentMs = 24 * 3_600_000;

export interface GroupsCheck {
  readonly problems: readonly string[];
  readonly notices: readonly string[];
}

type Backlog = Awaited<ReturnType<Streams['groups'][typeof internal]['backlog']>>;

const nothing: GroupsCheck = { problems: [], notices: [] };

/** Asks a node that serves the streams, if there is one. Never rejects. */
export async function checkGroups(
  client: Client,
  { leader }: ClusterStatus,
  timeoutMs: number,
): Promise<GroupsCheck> {
  if (leader === null) return nothing;
  const listed = await client.logs.list({ linearizable: false, timeoutMs }).catch(() => undefined);
  if (!listed?.nodes.some(({ reachable, services }) => reachable && services.includes('streams')))
    return nothing;
  const { Streams } = await import('../../../index.js');
  const scope = new Scope(client.environment.clock, 'counting their backlogs', { timeoutMs });
  try {
    await using streams = await Streams.open(client, { replica: false });
    return findingsIn(await untilAborted(streams.groups[internal].recentBacklogs(), scope.signal));
  } catch (error) {
    const { code, message } = asLogLogError(error);
    // Releases before 0.3.0 have no groups.
    if (code === 'PROTOCOL_VERSION') return nothing;
    return { problems: [], notices: [`consumer groups were not checked: ${message}`] };
  } finally {
    scope.end();
  }
}

function findingsIn(backlogs: readonly Backlog[]): GroupsCheck {
  const problems: string[] = [];
  const notices: string[] = [];
  for (const { group, lag, error, missedAgoMs = Infinity } of backlogs) {
    const subject = `consumer group ${group.name}`;
    if (error !== undefined) notices.push(`${subject} was not checked: ${error.message}`);
    else if (lag.missedBytes === 0) continue;
    else if (missedAgoMs >= recentMs)
      notices.push(`${subject} has missed ${formatSize(lag.missedBytes)} in the past`);
    else
      problems.push(
        `${subject} has missed data that was trimmed, deleted or expired before it was handled, ${formatSize(lag.missedBytes)} in total; ` +
          'keep its workers running, and give its streams no TTL or higher limits',
      );
  }
  return { problems, notices };
}
