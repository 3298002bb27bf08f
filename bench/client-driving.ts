/** Drives LogLog, or what speaks its protocol, by its own client. */
import { appendFor, bulkFor, fill, readAllOf, tailFor } from '../cli/commands/bench/client-load.js';
import type { Span } from '../cli/commands/bench/measurement.js';
import type { Client } from '../index.js';
import type { Load, Measured } from './contender.js';
import { rampSeconds } from './driving.js';
import type { Workload } from './workloads.js';

export async function clientLoad(client: Client, workload: Workload): Promise<Load> {
  if (workload.kind === 'read') await fill(client, workload);
  return { turn: (seconds) => measure(client, workload, { seconds, warmUpSeconds: rampSeconds }) };
}

async function measure(client: Client, workload: Workload, span: Span): Promise<Measured> {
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
