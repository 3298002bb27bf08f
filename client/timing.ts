/**
 * The durations by which a client detects failures. Three layers each answer one question:
 *
 * 1. A connection (connection/) asks whether its session still works. It pings a session that owes a reply, dials a
 *    second one if the silence lasts, and switches only when that one has answered. A slow link or a stopped node
 *    therefore costs no session, and a running client recovers whenever a new one could connect.
 * 2. `NodeHealth` (health/) asks whether another node would be better. It requests statuses while a reply is late, and
 *    moves a call only to a node that has reported a better state. That is cheap to undo, so it acts much sooner.
 * 3. A call asks how long its caller waits. It repeats its attempts until its deadline.
 *
 * Silence means that no bytes move. It is counted in timer ticks, so a pause of this process counts as a single tick.
 */
import type { Limits } from '../common/call-scope.js';
import { backoffMsMax } from '../common/call-scope.js';
import { assert } from '../proto/errors.js';

/**
 * Behind a batch that is unanswered for this long, the next one waits at any load. An entry that times out during an outage
 * then has the outcome `none`, which lets its caller retry it.
 */
export const lateReplyMs = 100;

/** The tick while a reply is late or a connection is being opened. */
export const checkMs = 250;

/** The tick while waiting is normal, as for a reader at the end of the log. */
export const slowCheckMs = 1000;

/** How often a client verifies what it has no reason to doubt: the members, the leader and the end of the log. */
export const idleCheckMs = 5000;

/** A status request fails after this much silence, and its node counts as unreachable. */
export const unreachableMs = 1000;

/** Without progress for this long, a short call is repeated, a session is pinged, and another dial begins. */
export const attemptMs = 2000;

/** The same limit for work that may be slow: reading a page, changing the logs, or one stage of a dial. */
export const slowAttemptMs = 10_000;

/** The longest silence of a working connection. On a saturated link, TCP can stall for seconds. */
export const stallMsMax = 5000;

/** A silent session is closed after this long, even without a successor. */
export const silenceMsMax = 45_000;

/** The interval of pings that keep an idle session in the tables of NATs and proxies. */
export const keepaliveMs = 30_000;

/** A session without calls is closed after this long, which frees a client that was dropped unclosed. */
export const unusedMsMax = 30 * 60_000;

/** The longest normal election with default settings. */
export const electionMsMax = 3000;

/** The default deadline of a call. */
export const callTimeoutMsDefault = 30_000;

/** The slowest supported link, 128 kbit/s. Status replies and pings stay below this rate. */
export const bytesPerMsMin = 16;

/** An upload of this size can take most of `stallMsMax` on the slowest link. */
export const largeUploadBytes = 64 * 1024;

/** The limits of a short step within a call. */
export function inTicks(timeoutMs: number): Limits {
  return { timeoutMs, stepMsMin: checkMs };
}

/** The limits of docs/guide/guarantees.md. */
export const guaranteedMs = {
  followerPause: 3000,
  recovery: 5000,
  silentRecovery: 10_000,
} as const;

assert(
  slowCheckMs + unreachableMs + 2 * checkMs < guaranteedMs.followerPause,
  'a waiting reader leaves a frozen follower in time',
);
assert(
  attemptMs + unreachableMs + backoffMsMax < guaranteedMs.recovery,
  'a stalled dial is overtaken, and its call repeated, in time',
);
assert(
  attemptMs + stallMsMax + slowCheckMs + backoffMsMax < guaranteedMs.silentRecovery,
  'a dead session is replaced in time, also if the call has first tried another node',
);
assert(
  2 * guaranteedMs.silentRecovery + electionMsMax < callTimeoutMsDefault,
  'a call outlasts two dead sessions and an election',
);
assert(
  unreachableMs < attemptMs && 2 * attemptMs < stallMsMax,
  'calls move before a session is pinged, and the ping has time for its reply',
);
assert(
  unreachableMs + attemptMs + checkMs < idleCheckMs,
  'the dials of an idle client leave a gap in which its process can exit',
);
assert(
  largeUploadBytes / bytesPerMsMin < stallMsMax,
  'a small upload is not mistaken for a dead session',
);
