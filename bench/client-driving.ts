/** Drives LogLog, or what speaks its protocol, by its own client. */
import { appendFor, bulkFor, fill, readAllOf, tailFor } from '../cli/commands/bench/client-load.js';
import type { Span } from '../cli/commands/bench/measurement.js';
import type { Client } from '../index.js';
import type { Measured } from './contender.js';
import { warmUpSecondsFor } from './driving.js';
import type { Workload } from './workloads.js';

export async function measureClient(
  client: Client,
  workload: Workload,
  seconds: number,
): Promise<Measured> {
  await prepare(client, workload);
  return measurePrepared(client, workload, { seconds, warmUpSeconds: warmUpSecondsFor(seconds) });
}

export async function prepare(client: Client, workload: Workload): Promise<void> {
  if (workload.kind === 'read') await fill(client, workload);
}

/** Can be repeated on the same cluster. */
export async function measurePrepared(
  client: Client,
  workload: Workload,
  span: Span,
): Promise<Measured> {
  const { entryBytes } = workload;
  switch (workload.kind) {
    case 'append':
      return appendFor(client, { ...span, entryBytes, inFlight: workload.inFlight });
    case 'bulk':
      return { ...(await bulkFor(client, { ...span, entryBytes })), latencyMs: null };
    case 'read':
      return { ...(await readAllOf(client, span)), latencyMs: null };
    case 'tail': {
      const tailed = await tailFor(client, { ...span, entryBytes });
      return { ...tailed, latencyMs: tailed.fromCallMs };
    }
  }
}
