/** A busy client adapts its uploads to a changing link, and a node fails just as the level changes. */
import t from 'tap';
import { createClient } from '../../../client/client.js';
import type { Level } from '../../../client/write/fan-out.js';
import { FanOut, pauseMsMax } from '../../../client/write/fan-out.js';
import { ProcessClock } from '../../../testing/process-clock.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import { SlowLink } from '../../client/slow-link.js';
import { sized } from '../../support/sizes.js';
import { Dice } from './dice.js';

const faults = ['leader crash', 'follower crash', 'follower pause', 'follower cut off'] as const;

/** A fault lasts longer than a stall may, so appends have to resume without the node. */
const stallMsMax = 6000;
const faultMs = 8000;

async function run(seed: number, size: number) {
  const dice = new Dice(seed);
  const cluster = await SimulatedCluster.start({ seed, size });
  const clock = new ProcessClock(cluster.clock, 0);
  const link = new SlowLink(clock, 100);
  const fanOut = new FanOut(clock);
  const client = createClient({
    transport: link.before(cluster.clients.transport('client', clock)),
    clock,
    random: cluster.random,
    seeds: cluster.nodes.map(({ address }) => address),
    stagedBodyBytesMin: 1024,
    createFanOut: () => fanOut,
  });
  const writer = client.writer({ batchBytes: 4000, bytesInFlightMax: 16_000 });
  const acknowledged: string[] = [];
  const seen = { levels: new Set<Level>(), written: 0, stallMs: 0, atMs: clock.monotonicMs() };
  let isOver = false;
  const writing = (async () => {
    while (!isOver) {
      const number = seen.written++;
      const { durable } = await writer.write(String(number).padEnd(1500));
      void durable.then(({ offset }) => {
        acknowledged.push(`${number}@${offset}`);
        seen.levels.add(fanOut.level);
        seen.stallMs = Math.max(seen.stallMs, clock.monotonicMs() - seen.atMs);
        seen.atMs = clock.monotonicMs();
      });
    }
    await writer.flush();
  })();
  for (let count = 0; count < faults.length; count += 1) {
    link.bytesPerMs = dice.scaled(30, 120);
    const { level } = fanOut;
    const endMs = clock.monotonicMs() + 2 * pauseMsMax;
    while (fanOut.level === level) {
      if (clock.monotonicMs() > endMs) throw new Error('the client has stopped its trials');
      await cluster.clock.pass(20);
    }
    await cluster.clock.pass(dice.between(0, 100));
    await inject(cluster, faults[(seed + count) % faults.length], dice);
  }
  isOver = true;
  await cluster.clock.run(writing);
  const chains = new Set((await cluster.settled()).map(({ chain }) => chain));
  const stored: string[] = [];
  const read = async (): Promise<void> => {
    for await (const { data, offset } of client.read()) stored.push(`${Number(data)}@${offset}`);
  };
  await cluster.clock.run(read());
  await cluster.clock.run(client.close());
  await cluster.close();
  return { ...seen, acknowledged, stored, chains };
}

async function inject(
  cluster: SimulatedCluster,
  fault: (typeof faults)[number] | undefined,
  dice: Dice,
): Promise<void> {
  const leader = await cluster.leader();
  const node =
    fault === 'leader crash' ? leader : dice.pick(cluster.nodes.filter((one) => one !== leader));
  if (fault === 'follower pause') node.pause(faultMs);
  else if (fault === 'follower cut off') cluster.clients.cut('client', node.address);
  else node.crash(dice.below(1000));
  await cluster.clock.pass(faultMs);
  cluster.clients.heal();
  if (!node.isRunning) await cluster.clock.run(node.start());
}

for (const seed of sized([1, 5], [1, 2, 3, 4, 5, 6, 7, 8])) {
  const size = seed <= 4 ? 3 : 5;
  t.test(`appends are exact and do not stall on ${size} nodes, seed ${seed}`, async (t) => {
    const { levels, written, stallMs, acknowledged, stored, chains } = await run(seed, size);
    t.equal(levels.size, 3, 'every level was used');
    t.equal(stored.length, written);
    t.ok(
      stored.every((entry, index) => entry.startsWith(`${index}@`)),
      'once each, in order',
    );
    t.ok(stored.join() === acknowledged.join(), 'at the acknowledged offsets');
    t.equal(chains.size, 1, 'on every node');
    t.ok(stallMs < stallMsMax, `the longest stall took ${Math.round(stallMs)} virtual ms`);
  });
}
