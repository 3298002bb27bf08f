import t from 'tap';
import { seededRandom } from '../../testing/seeded-random.js';
import { VirtualClock } from '../../testing/virtual-clock.js';

t.test('timers run by time, then as they were set, and not when cancelled', async (t) => {
  const clock = new VirtualClock();
  const random = seededRandom(3);
  const ran: { readonly atMs: number; readonly order: number }[] = [];
  const cancelled = new Set<number>();
  for (let order = 0; order < 1000; order += 1) {
    const atMs = Math.floor(random.fraction() * 100);
    const timer = clock.after(atMs, () => ran.push({ atMs, order }));
    if (random.fraction() < 0.3) {
      timer.cancel();
      cancelled.add(order);
    }
  }
  await clock.pass(100);
  t.equal(ran.length, 1000 - cancelled.size);
  t.notOk(ran.some(({ order }) => cancelled.has(order)));
  t.same(
    ran,
    ran.toSorted((a, b) => a.atMs - b.atMs || a.order - b.order),
  );
});

t.test('all that promises can do is done before the next timer, however long', async (t) => {
  const clock = new VirtualClock();
  const seen: string[] = [];
  const promises = async () => {
    for (let i = 0; i < 1000; i += 1) await Promise.resolve();
    seen.push('promises');
  };
  clock.after(1, () => void promises());
  clock.after(1, () => seen.push('timer'));
  await clock.pass(2);
  t.same(seen, ['promises', 'timer']);
});

t.test('time can pass at once, with all that is due by then', async (t) => {
  const clock = new VirtualClock();
  const ran: number[] = [];
  const again = () => {
    ran.push(clock.monotonicMs());
    clock.after(10, again);
  };
  clock.soon(again);
  clock.advance(0);
  t.same(ran, [0]);
  clock.advance(25);
  t.same(ran, [0, 10, 20]);
  t.equal(clock.monotonicMs(), 25);
});

t.test('a promise that nothing settles is reported to hang', async (t) => {
  const clock = new VirtualClock();
  await t.rejects(clock.run(new Promise(() => {})), /hangs at 0 ms/);
});
