/** The consumers of several logs, for `loglog status`, `loglog cursors` and the console. */
import type { Client } from '../client.js';
import { asLogLogError } from '../../proto/errors.js';
import { allLogs } from '../../proto/logs.js';
import type { ClusterStatus } from '../calls.js';
import { internal } from '../internal.js';
import type { LogsCheck } from './catalogue-checks.js';
import { isServed } from './log-checks.js';
import type { ConsumerRow, Consumers } from './consumer-rows.js';
import { joinedConsumers } from './consumer-rows.js';

/** Failures that mean that a log is not the caller's concern. */
const omittedCodes: ReadonlySet<string> = new Set(['PERMISSION_DENIED', 'UNKNOWN_LOG']);

/** Lists the consumers, with the longest wait first. In `logs`, null is the default log. Never rejects. */
export async function consumersIn(
  client: Client,
  logs: readonly (string | null)[],
  timeoutMs: number,
): Promise<Consumers> {
  const unchecked: (string | null)[] = [];
  const rowsOf = async (log: string | null): Promise<ConsumerRow[]> => {
    try {
      const own = log === null ? client : client.log(log);
      return (await own[internal].consumers({ timeoutMs })).map((each) => ({ log, ...each }));
    } catch (error) {
      if (!omittedCodes.has(asLogLogError(error).code)) unchecked.push(log);
      return [];
    }
  };
  const rows = (await Promise.all(logs.map(rowsOf))).flat();
  return joinedConsumers({ rows, unchecked });
}

/** `status` is that of the log `selected`. A log without a leader cannot answer, and has a finding of its own. Never rejects. */
export function checkConsumers(
  client: Client,
  { leader }: ClusterStatus,
  { logs }: LogsCheck,
  timeoutMs: number,
  selected: string | null = null,
): Promise<Consumers> {
  const named = logs.flatMap(({ log }) => (isServed(log) ? [log.name] : []));
  return consumersIn(client, leader === null ? named : [selected, ...named], timeoutMs);
}

/** The names of the logs in the catalogue that the caller may see. It needs no quorum, and is empty if no node answers. */
export async function logNamesOf(client: Client, timeoutMs: number): Promise<string[]> {
  const listed = await client.logs.list({ linearizable: false, timeoutMs }).catch(() => undefined);
  return listed === undefined ? [] : allLogs(listed).map(({ name }) => name);
}
