/**
 * Completes the snapshots that a short-lived process would otherwise never finish. A machine waits for them when it is
 * closed, and when it is opened while one is long overdue, because its process may exit without closing it.
 *
 * The wait is bounded. It ends early if another replica is writing the snapshot, if the log stands still, or after a
 * signal.
 */
import { Scope, sleep, untilAborted } from '../../common/call-scope.js';
import type { Clock } from '../../common/clock.js';
import { isTerminating } from '../../common/termination.js';
import type { SnapshotSchedule } from './snapshot-schedule.js';

/** The wait grows from the first limit to the second with what earlier attempts have written, which was not enough. */
const waitMsMin = 5000;
const waitMsMax = 60_000;
const extensionBytesPerMs = (20 * 2 ** 20) / 1000;

/** Without a quorum, the wait ends after this long if it has not started, and after `stalledMs` otherwise. */
const reportMsMax = 500;
const stalledMs = 2500;

const pollMs = 5;

/** `machines` share a log. Each snapshot can leave another machine as the one that holds it. Never rejects. */
export async function completeSnapshots(
  machines: readonly SnapshotSchedule[],
  clock: Clock,
  signal?: AbortSignal,
): Promise<void> {
  if (isTerminating()) return;
  const abandonedBytes = machines.reduce((sum, each) => sum + each.abandonedBytes, 0);
  const timeoutMs = Math.min(
    waitMsMax,
    Math.ceil(waitMsMin + abandonedBytes / extensionBytesPerMs),
  );
  const scope = new Scope(clock, 'completing snapshots', { timeoutMs, signal });
  try {
    await untilAborted(Promise.all(machines.map((each) => each.measure())), scope.signal);
    for (let left = machines; left.length > 0;) {
      const offsets = left.map(({ lastOffset }) => lastOffset);
      await runRound(
        left.filter((each) => each.hasWork),
        clock,
        scope.signal,
      );
      const unchanged = left.filter(({ lastOffset }, i) => lastOffset === offsets[i]);
      left = unchanged.length < left.length ? unchanged : [];
    }
  } catch {
    // The next process continues, and the snapshots report their own failures.
  } finally {
    scope.end();
    for (const each of machines) each.relax();
  }
}

async function runRound(
  machines: readonly SnapshotSchedule[],
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const scope = new Scope(clock, 'asking the leader', { timeoutMs: reportMsMax, signal });
  const reports = Promise.all(machines.map((each) => each.hurry()));
  await untilAborted(reports, scope.signal).finally(() => scope.end());
  let moved = { applied: -1, atMs: 0 };
  while (!isTerminating() && machines.filter((each) => each.proceed(stalledMs)).length > 0) {
    const applied = Math.max(...machines.map((each) => each.applied));
    if (applied !== moved.applied) moved = { applied, atMs: clock.monotonicMs() };
    else if (clock.monotonicMs() - moved.atMs > stalledMs) return;
    await sleep(clock, pollMs, signal);
  }
}
