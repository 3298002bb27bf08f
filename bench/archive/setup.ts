/** The nodes of one measurement. */
import type { Test } from 'tap';
import type { Client } from '../../index.js';
import { connect } from '../../index.js';
import { ProcessCluster } from '../../test/support/process-cluster.js';

export type Scope = Pick<Test, 'teardown'>;

export interface ArchiveBenchOptions {
  readonly rounds: number;
  readonly seconds: number;
  readonly gigabytes: number;
  /** The append rate of the history, in MB/s. */
  readonly rate: number;
  readonly signal: AbortSignal;
}

/** Runs the teardowns that `work` registers, in reverse order. */
export async function scoped<T>(work: (scope: Scope) => Promise<T>): Promise<T> {
  const teardowns: (() => unknown)[] = [];
  try {
    return await work({ teardown: (teardown) => void teardowns.unshift(teardown) });
  } finally {
    for (const teardown of teardowns) await teardown();
  }
}

export async function startCluster(
  scope: Scope,
  flags: readonly string[],
): Promise<{ readonly cluster: ProcessCluster; readonly client: Client }> {
  const cluster = await ProcessCluster.start(scope, 3, ['--retain-bytes', '256MiB', ...flags]);
  const client = await connect(cluster.addresses);
  scope.teardown(() => client.close({ timeoutMs: 1000 }).catch(() => undefined));
  await cluster.leader(client);
  return { cluster, client };
}
