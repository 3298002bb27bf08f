/** How a check reaches the streams of a cluster without starting them, or loading them into its own process. */
import { isServed } from '../../client/checks/log-checks.js';
import type { Client } from '../../client/client.js';
import { withinLimits } from '../../common/call-scope.js';
import type { Streams } from '../streams.js';

export interface StreamsCheck<Result> {
  /** Begins the message of a timeout. */
  readonly what: string;
  readonly timeoutMs: number;
  /** Set if the caller has opened the streams. */
  readonly open: Streams | undefined;
  run(streams: Streams, signal: AbortSignal): Promise<Result>;
}

/** Uses the caller's streams, and otherwise a node that serves them. Returns undefined if there is none. */
export async function onServedStreams<Result>(
  client: Client,
  check: StreamsCheck<Result>,
): Promise<Result | undefined> {
  const { what, timeoutMs, open } = check;
  if (!(await servesStreams(client, timeoutMs, open !== undefined))) return undefined;
  const run = (streams: Streams): Promise<Result> =>
    withinLimits(client.environment.clock, what, { timeoutMs }, (signal) =>
      check.run(streams, signal),
    );
  if (open !== undefined) return run(open);
  const { Streams } = await import('../streams.js');
  await using streams = await Streams.open(client, { replica: false });
  return await run(streams);
}

/**
 * False until the log of the streams exists, and while it is unavailable, which has a finding of its own. `isOpen` says that
 * the caller serves them.
 */
export async function servesStreams(
  client: Client,
  timeoutMs: number,
  isOpen = false,
): Promise<boolean> {
  const listed = await client.logs.list({ linearizable: false, timeoutMs }).catch(() => undefined);
  const { machines, nodes = [] } = listed ?? {};
  if (listed !== undefined && (machines === undefined || !isServed(machines))) return false;
  return (
    isOpen || nodes.some(({ reachable, services }) => reachable && services.includes('streams'))
  );
}
