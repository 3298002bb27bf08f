import t from 'tap';
import type { Clock, Timer } from '../../common/clock.js';
import { SharedTimers } from '../../common/shared-timers.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { VirtualClock } from '../../testing/virtual-clock.js';
import { firstSeed } from '../support/seeds.js';

function started(): { clock: VirtualClock; timers: Pick<Clock, 'after'> } {
  const clock = new VirtualClock();
  return { clock, timers: new SharedTimers(clock) };
}

t.test('a burst shares one timer, and a callback may cancel a later one', async (t) => {
  const { clock, timers } = started();
  const ran: string[] = [];
  timers.after(1000, () => ran.push('first'));
  timers.after(1000, () => cancelled.cancel());
  const cancelled = timers.after(1000, () => ran.push('cancelled'));
  timers.after(1000, () => ran.push('last'));
  clock.advance(1000);
  t.same(ran, ['first', 'last']);
  t.equal(clock.ran, 1);
});

t.test('no timer outlives its calls, so the process can exit', async (t) => {
  const { clock, timers } = started();
  const burst = [1, 2, 3].map(() => timers.after(1000, () => t.fail('cancelled')));
  for (const timer of burst) timer.cancel();
  clock.advance(2000);
  t.equal(clock.ran, 0);
});

t.test('each timeout expires once unless cancelled; a long one at most 1 ms early', async (t) => {
  const { clock, timers } = started();
  const random = seededRandom(firstSeed);
  const below = (count: number) => Math.floor(count * random.fraction());
  const all: { timer: Timer; delayMs: number; earlyMs: number[]; isCancelled: boolean }[] = [];
  for (let step = 0; step < 5000; step += 1) {
    const delayMs = [999, 2000][below(10)] ?? 1000;
    const dueMs = clock.monotonicMs() + delayMs;
    const earlyMs: number[] = [];
    const timer = timers.after(delayMs, () => earlyMs.push(dueMs - clock.monotonicMs()));
    all.push({ timer, delayMs, earlyMs, isCancelled: false });
    const recent = all.at(-1 - below(4));
    if (recent !== undefined && below(2) === 0) {
      recent.timer.cancel();
      recent.isCancelled = true;
    }
    clock.advance(below(3) / 4);
  }
  clock.advance(2000);
  const wrong = all.filter(
    ({ delayMs, earlyMs, isCancelled }) =>
      earlyMs.length !== (isCancelled ? 0 : 1) ||
      earlyMs.some((ms) => ms < 0 || ms > (delayMs < 1000 ? 0 : 1)),
  );
  t.same(wrong, []);
});
