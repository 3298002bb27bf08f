/** Tells the user of `--follow` about an outage. A node without a quorum keeps its readers, and looks like an idle log. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../index.js';
import { asLogLogError } from '../../proto/errors.js';
import { warn } from './output.js';

const checkIntervalMs = 1000;

/** An election takes at most this long with default settings. */
const timeoutMs = 3000;

/** Prints one line when the log becomes unavailable, and one when it is back, until the signal is aborted. Never rejects. */
export async function reportOutages(
  client: Client,
  node: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  for (let wasDown = false; ;) {
    await sleep(checkIntervalMs, undefined, { signal }).catch(() => undefined);
    const problem = await problemOf(client, node, signal);
    if (signal.aborted) return;
    const isDown = problem !== undefined;
    if (isDown && !wasDown) warn(`the log is unavailable, and reading waits for it: ${problem}`);
    if (wasDown && !isDown) process.stderr.write('note: the log is available again; resuming\n');
    wasDown = isDown;
  }
}

async function problemOf(
  client: Client,
  node: string | undefined,
  signal: AbortSignal,
): Promise<string | undefined> {
  try {
    await client.end({ timeoutMs, signal });
    if (node === undefined) return undefined;
    const [status] = (await client.status({ node, timeoutMs, signal })).nodes;
    return status?.reachable === false ? status.error.message : status?.impairment?.reason;
  } catch (error) {
    return asLogLogError(error).message;
  }
}
