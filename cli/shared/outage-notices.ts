/** Tells the user of `--follow` about an outage. A node without a quorum keeps its readers, and looks like an idle log. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { CallOptions } from '../../common/call-scope.js';
import type { Client, ReadOptions } from '../../index.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { warn } from './output.js';

const checkIntervalMs = 1000;

/** An election takes at most this long with default settings. */
const timeoutMs = 3000;

/** Prints one line when `check` begins to fail, and one when it passes again, until the signal is aborted. Never rejects. */
export async function reportOutages(
  subject: 'log' | 'stream' | 'feed',
  check: (limits: CallOptions) => Promise<unknown>,
  signal: AbortSignal,
): Promise<void> {
  for (let wasDown = false; ;) {
    await sleep(checkIntervalMs, undefined, { signal }).catch(() => undefined);
    const problem = await check({ timeoutMs, signal }).then(
      () => undefined,
      (error: unknown) => asLogLogError(error).message,
    );
    if (signal.aborted) return;
    const isDown = problem !== undefined;
    if (isDown && !wasDown)
      warn(`the ${subject} is unavailable, and reading waits for it: ${problem}`);
    if (wasDown && !isDown)
      process.stderr.write(`note: the ${subject} is available again; resuming\n`);
    wasDown = isDown;
  }
}

/** Throws if the log, or the node that it is read from, is unavailable. */
export async function checkLog(
  client: Client,
  node: string | undefined,
  limits: CallOptions,
): Promise<void> {
  await client.end(limits);
  if (node === undefined) return;
  const [status] = (await client.status({ node, ...limits })).nodes;
  const problem = status?.reachable === false ? status.error.message : status?.impairment?.reason;
  if (problem !== undefined) throw new LogLogError('UNAVAILABLE', problem);
}

/** Runs `work`, and reports outages meanwhile if the command follows the log. */
export async function withOutageNotices(
  client: Client,
  { follow, node }: Pick<ReadOptions, 'follow' | 'node'>,
  work: () => Promise<void>,
): Promise<void> {
  const ended = new AbortController();
  if (follow === true)
    void reportOutages('log', (limits) => checkLog(client, node, limits), ended.signal);
  await work().finally(() => ended.abort());
}
