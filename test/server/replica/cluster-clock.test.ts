/** How entries are dated when a clock is wrong. */
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { apartMsMax, ClusterClock } from '../../../server/replica/cluster-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';

const daysMs = 86_400_000;

/** The clocks of a node and of its peers, in milliseconds after a common start. */
function clockOf(nodesCount: number) {
  const own = { wallMs: 1e12, monotonicMs: 500 };
  const warnings: { readonly aheadMs: number; readonly message: string }[] = [];
  const clock = new ClusterClock(
    {
      wallMs: () => own.wallMs,
      monotonicMs: () => own.monotonicMs,
      after: () => ({ cancel: () => undefined }),
      soon: () => undefined,
    },
    {
      ...quiet,
      warn: (fields, message) =>
        void warnings.push({ ...(fields as { aheadMs: number }), message: String(message) }),
    },
    () => nodesCount,
  );
  const pass = (ms: number) => {
    own.wallMs += ms;
    own.monotonicMs += ms;
  };
  return { own, clock, pass, warnings };
}

t.test('a leader takes its own clock, while a majority has one like it', async (t) => {
  const { own, clock, pass, warnings } = clockOf(3);
  clock.heard('n2', own.wallMs - 300);
  clock.heard('n3', own.wallMs - 400 * daysMs);
  pass(5000);
  t.equal(clock.next(0), own.wallMs);
  pass(365 * daysMs);
  t.equal(clock.next(own.wallMs - 365 * daysMs), own.wallMs, 'however long ago the last batch was');
  t.equal(clock.next(own.wallMs + 7), own.wallMs + 7, 'time does not go back');
  t.strictSame(warnings, []);
});

t.test('a clock that is far off dates entries like the others, and is reported once', async (t) => {
  for (const days of [400, -400]) {
    const { own, clock, pass, warnings } = clockOf(3);
    const rightMs = own.wallMs;
    clock.heard('n2', rightMs);
    clock.heard('n3', rightMs);
    own.wallMs += days * daysMs;
    t.equal(clock.next(0), rightMs + Math.sign(days) * apartMsMax);
    pass(1000);
    t.equal(clock.next(0), rightMs + 1000 + Math.sign(days) * apartMsMax);
    t.match(warnings, [{ aheadMs: days * daysMs, message: /clock skew/ }]);
    t.equal(warnings.length, 1);
    own.wallMs -= days * daysMs;
    t.equal(clock.next(0), rightMs + 1000, 'once it is right, it counts again');
    own.wallMs += days * daysMs;
    clock.next(0);
    t.equal(warnings.length, 2, 'and may be off again');
  }
});

t.test('of two clocks that are known, the earlier one counts', async (t) => {
  const { own, clock } = clockOf(3);
  clock.heard('n2', own.wallMs - 400 * daysMs);
  t.equal(clock.next(0), own.wallMs - 400 * daysMs + apartMsMax);
});

t.test('a node alone takes its clock, and says when the log is ahead of it', async (t) => {
  const { own, clock, warnings } = clockOf(1);
  t.equal(clock.next(0), own.wallMs);
  const lastMs = own.wallMs + 400 * daysMs;
  t.equal(clock.next(lastMs), lastMs);
  t.equal(clock.next(lastMs), lastMs);
  t.match(warnings, [
    { aheadMs: -400 * daysMs, message: /behind the last entry/, reason: /no lock/ },
  ]);
  t.equal(warnings.length, 1);
});

t.test('a leader whose clock jumps by 400 days does not take the log along', async (t) => {
  const cluster = await SimulatedCluster.start();
  const client = cluster.client();
  const lastTime = async () => {
    const { offset } = await cluster.clock.run(client.append('x'));
    const { value } = await cluster.clock.run(
      client.read({ from: offset })[Symbol.asyncIterator]().next(),
    );
    return Number(value?.time);
  };
  const leader = await cluster.leader();
  leader.clock.jump(400 * daysMs);
  const isNow = (time: number) => Math.abs(time - cluster.clock.wallMs()) < 2 * apartMsMax;
  t.ok(isNow(await lastTime()));
  leader.clock.jump(-400 * daysMs);
  await cluster.clock.pass(2 * apartMsMax);
  t.ok(isNow(await lastTime()));
  for (const node of cluster.nodes) node.crash();
  await cluster.clock.pass(1000);
  cluster.nodes.forEach((node) => void node.start());
  await cluster.leader();
  t.ok(isNow(await lastTime()), 'also the first batches of a new leader');
});
