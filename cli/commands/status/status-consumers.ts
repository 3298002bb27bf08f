/** The consumers that `loglog status` shows. They never change its exit status. */
import type { LogsCheck } from '../../../client/checks/catalogue-checks.js';
import { consumersIn } from '../../../client/checks/consumer-lags.js';
import type { Consumers } from '../../../client/checks/consumer-rows.js';
import { isServed } from '../../../client/checks/log-checks.js';
import type { Client, ClusterStatus } from '../../../index.js';
import { consumerLines } from '../../shared/consumer-table.js';

/** `--json` has all consumers. */
const shownConsumersMax = 20;

/** A log without a leader cannot answer, and is already reported as a problem. Never rejects. */
export async function checkConsumers(
  client: Client,
  selected: string | undefined,
  { leader }: ClusterStatus,
  { logs }: LogsCheck,
  timeoutMs: number,
): Promise<{ readonly rows: Consumers['rows']; readonly lines: readonly string[] }> {
  const named = logs.flatMap(({ log }) => (isServed(log) ? [log.name] : []));
  const names = leader === null ? named : [selected ?? null, ...named];
  const consumers = await consumersIn(client, names, timeoutMs);
  return { rows: consumers.rows, lines: consumerLines(consumers, shownConsumersMax) };
}
