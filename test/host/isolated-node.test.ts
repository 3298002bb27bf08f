/** A node loses its peers, while clients still reach it. */
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { firstSeed } from '../support/seeds.js';
import type { JobProcess } from '../records/job-cluster.js';
import { JobCluster } from '../records/job-cluster.js';

async function start(seed: number) {
  const jobs = await JobCluster.start(seed);
  await jobs.run(jobs.outside().keys.set('first', 1));
  const leader = await jobs.cluster.leader();
  const isolate = (id: string) => jobs.cluster.peers.isolate(id, jobs.ids);
  return { jobs, isolate, leader: leader.id, follower: jobs.cluster.others(leader)[0].id };
}

/** Increments and reads a key for 30 s. Returns the longest round, and throws if a call fails or is repeated. */
async function longestPauseMs(jobs: JobCluster, caller: JobProcess): Promise<number> {
  const endMs = jobs.nowMs + 30_000;
  let longestMs = 0;
  for (let count = 1; jobs.nowMs < endMs; count += 1) {
    const startMs = jobs.nowMs;
    await caller.keys.increment(caller.name);
    if ((await caller.keys.get(caller.name))?.value !== count) throw new Error('wrong count');
    longestMs = Math.max(longestMs, jobs.nowMs - startMs);
    await caller.sleep(500);
  }
  return longestMs;
}

for (const [role, pauseMsMax] of [
  ['follower', 1000],
  ['leader', 5000],
] as const) {
  t.test(`clients keep their locks and keys while the ${role} is isolated`, async (t) => {
    const { jobs, isolate, [role]: victim } = await start(firstSeed);
    const callers = [1, 2, 3].map(() => jobs.outside());
    const signals: AbortSignal[] = [];
    const released = deferred<void>();
    const held = callers.map(({ locks, name }) =>
      locks.request(name, ({ signal }) => (signals.push(signal), released.promise)),
    );
    await jobs.cluster.until('the grants', () => signals.length === 3);
    isolate(victim);
    const pauses = await jobs.run(Promise.all(callers.map((each) => longestPauseMs(jobs, each))));
    t.ok(Math.max(...pauses) < pauseMsMax, `pauses of ${pauses.join(', ')} ms`);
    t.notOk(signals.some(({ aborted }) => aborted));
    released.resolve();
    await jobs.run(Promise.all(held));
  });
}

t.test('a client that connects during the isolation uses the quorum', async (t) => {
  const { jobs, isolate, follower } = await start(firstSeed);
  isolate(follower);
  await jobs.cluster.clock.pass(10_000);
  for (let count = 0; count < 10; count += 1) {
    const startMs = jobs.nowMs;
    await jobs.run(jobs.outside().keys.get('first'));
    t.ok(jobs.nowMs - startMs < 1000);
    const { nodes } = await jobs.run(jobs.admin.logs.list({ linearizable: false }));
    t.same(
      nodes.filter(({ reachable }) => !reachable).map(({ id }) => id),
      [follower],
    );
  }
});

t.test('the application of an isolated follower uses the leader, and then returns', async (t) => {
  const { jobs, isolate, follower } = await start(firstSeed);
  const caller = jobs.on(follower);
  await jobs.run(caller.keys.get('first'));
  isolate(follower);
  const pauseMs = await jobs.run(longestPauseMs(jobs, caller));
  t.ok(pauseMs < 3000, `a pause of ${pauseMs} ms`);
  jobs.cluster.peers.heal();
  await jobs.cluster.clock.pass(6000);
  await jobs.run(caller.keys.set('healed', 1));
  let relayed = 0;
  jobs.losesReply = () => ((relayed += 1), false);
  await jobs.run(caller.keys.set('healed', 2));
  t.equal(relayed, 0);
  await jobs.run(jobs.checkReplicas());
});
