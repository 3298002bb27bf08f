import t from 'tap';
import { internal } from '../../client/internal.js';
import { Topics } from '../../host/topics.js';
import { applyDelayMs, delayedPageBytesMax, eagerMs } from '../../machine/lazy-apply.js';
import type { MachineParts } from '../../machine/machine-options.js';
import { Machine } from '../../machine/machine.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';

/** Two replicas of one machine: a writer, and one that records when it applies each command. */
async function start({ isBuiltIn = true } = {}) {
  const cluster = new SimulatedCluster({ seed: 1, size: 1 });
  const { clock, clients, nodes } = cluster;
  await clock.run(Promise.all(nodes.map((node) => node.start())));
  clients.delayMsMax = 0;
  const readers = new Topics(clock);
  const open = (name: string, times: number[], parts: MachineParts = {}) => {
    const apply = () => times.push(clock.monotonicMs());
    return clock.run(Machine[internal](cluster.client(name), { name: 'm', apply }, parts));
  };
  const [written, applied]: [number[], number[]] = [[], []];
  const writer = await open('writer', written);
  const replica = await open('replica', applied, isBuiltIn ? { builtIn: { readers } } : {});
  const write = async (durationMs: number, pauseMs = 2, command = 'a') => {
    for (const endMs = clock.monotonicMs() + durationMs; clock.monotonicMs() < endMs;) {
      await clock.run(writer.submit(command));
      await clock.pass(pauseMs);
    }
  };
  const backlog = () => written.length - applied.length;
  const longestLagMs = () => Math.max(...applied.map((atMs, i) => atMs - (written[i] ?? atMs)));
  return { clock, readers, replica, write, backlog, longestLagMs };
}

t.test('an unused replica applies a busy log late, but within the limit', async (t) => {
  const { clock, write, backlog, longestLagMs } = await start();
  await write(2 * eagerMs);
  await clock.pass(applyDelayMs);
  t.equal(backlog(), 0);
  t.equal(Math.round(longestLagMs()), applyDelayMs);
});

type Site = Awaited<ReturnType<typeof start>>;

const uses: Record<string, (site: Site) => unknown> = {
  'a barrier': ({ replica }) => replica.barrier(),
  'a command': ({ replica }) => replica.submit('b'),
  'a reader': ({ readers }) => readers.subscribe('topic', () => {}),
};

for (const [name, use] of Object.entries(uses)) {
  t.test(`${name} ends the delay at once`, async (t) => {
    const site = await start();
    const { clock, write, backlog } = site;
    await write(eagerMs + 2 * applyDelayMs);
    // Such a backlog has used up the reader's credits, so no further page arrives.
    for (let count = 0; count < 100 && backlog() !== 5; count += 1) await write(1, 1);
    t.equal(backlog(), 5);
    use(site);
    await clock.pass(1);
    t.equal(backlog(), 0);
  });
}

const undelayed: Record<string, (site: Site) => Promise<void>> = {
  'for a reader that keeps waiting': ({ readers, write }) => {
    readers.subscribe('topic', () => {});
    return write(2 * eagerMs);
  },
  'in a quiet log': ({ write }) => write(2 * eagerMs, applyDelayMs + 1),
  'under a heavy load': ({ write }) => write(2 * eagerMs, 10, 'a'.repeat(delayedPageBytesMax)),
};

for (const [name, run] of Object.entries(undelayed)) {
  t.test(`nothing is delayed ${name}`, async (t) => {
    const site = await start();
    await run(site);
    t.strictSame([site.backlog(), Math.round(site.longestLagMs())], [0, 0]);
  });
}

t.test("an application's machine is never delayed", async (t) => {
  const { write, backlog, longestLagMs } = await start({ isBuiltIn: false });
  await write(2 * eagerMs);
  t.strictSame([backlog(), Math.round(longestLagMs())], [0, 0]);
});
