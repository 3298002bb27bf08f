/** When `loglog serve` tells systemd that it has started. */
import type { Clock } from '../../common/clock.js';
import { nodeState } from '../../proto/node-state.js';
import type { NodeStatus } from '../../proto/node-status.js';

const pollMs = 100;

/** The next node may only be started after this one, so a missing quorum ends the wait. */
const leaderWaitMs = 3000;

/** Below systemd's default `TimeoutStartSec`, after which it would kill a node that is catching up. */
const waitMsMax = 60_000;

/** Resolves when the node is ready, has stopped, or cannot be expected to become ready soon. */
export async function awaitCatchUp(status: () => Promise<NodeStatus>, clock: Clock): Promise<void> {
  const startMs = clock.monotonicMs();
  let leaderSeenMs = startMs;
  for (;;) {
    const state = await status().then(nodeState, () => undefined);
    if (state === undefined || state.unready.length === 0) return;
    const nowMs = clock.monotonicMs();
    if (!state.lacksQuorum) leaderSeenMs = nowMs;
    if (nowMs - leaderSeenMs >= leaderWaitMs || nowMs - startMs >= waitMsMax) return;
    await new Promise<void>((resolve) => clock.after(pollMs, resolve));
  }
}
