/** The consumers of feeds, for `loglog status`, `loglog cursors` and the console. */
import type { ClusterStatus } from '../../client/calls.js';
import type { LogsCheck } from '../../client/checks/catalogue-checks.js';
import { checkConsumers } from '../../client/checks/consumer-lags.js';
import type { Consumers } from '../../client/checks/consumer-rows.js';
import { feedRows, joinedConsumers } from '../../client/checks/consumer-rows.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { asLogLogError } from '../../proto/errors.js';
import type { Streams } from '../streams.js';
import { onServedStreams } from './served-streams.js';

export { isPosition as isFeedPosition } from '../state/feed-positions.js';

/** A caller without the permission gets none. `open` is set if the caller has opened the streams. Never rejects. */
export async function feedConsumersIn(
  client: Client,
  timeoutMs: number,
  open?: Streams,
): Promise<Consumers> {
  try {
    const feeds = await onServedStreams(client, {
      what: 'listing the feeds',
      timeoutMs,
      open,
      run: (streams, signal) => streams[internal].feeds().list(signal),
    });
    return { rows: feeds?.flatMap(feedRows) ?? [], unchecked: [] };
  } catch (error) {
    const { code, message } = asLogLogError(error);
    return {
      rows: [],
      unchecked: [],
      ...(code !== 'PERMISSION_DENIED' && { feedsFailure: message }),
    };
  }
}

/** The consumers of every log and feed. `status` is that of the default log. Never rejects. */
export async function checkAllConsumers(
  client: Client,
  status: ClusterStatus,
  logs: LogsCheck,
  timeoutMs: number,
  open?: Streams,
): Promise<Consumers> {
  const parts = [checkConsumers(client, status, logs, timeoutMs)];
  if (status.leader !== null) parts.push(feedConsumersIn(client, timeoutMs, open));
  return joinedConsumers(...(await Promise.all(parts)));
}
