/** The latency of an isolated append to its handler, and what idle streams and unrelated groups cost. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, Streams } from '../../index.js';
import { withRange } from '../compare/ratios.js';
import { repeat } from '../driving.js';
import { table } from '../report.js';
import { median, medianRatio, ratioText } from '../ratio.js';
import { StreamsCluster } from '../streams/loglog-streams.js';
import { createStreams } from './loglog-queue.js';
import { concurrency, countdown, job } from './queue.js';

const samples = 200;
const appendsPerTurn = 10_000;

/** Lets the previous lease be settled. */
const pauseMs = 5;

interface Latency {
  readonly appendMs: number;
  readonly handlerMs: number;
}

/** The medians of each round. The group is deleted afterwards. */
async function measureLatency(streams: Streams, rounds: number): Promise<Latency[]> {
  let handled = countdown(1);
  let handledMs = 0;
  const worker = await streams.consume('latency', { prefix: 'idle/', from: 'now' }, () => {
    handledMs = performance.now();
    handled.tick();
  });
  const results: Latency[] = [];
  for (let round = -1; round < rounds; round += 1) {
    const times: Latency[] = [];
    for (let i = 0; i < samples; i += 1) {
      handled = countdown(1);
      const startMs = performance.now();
      await streams.append(`idle/first/${i}`, job);
      const appendMs = performance.now() - startMs;
      await handled.done;
      times.push({ appendMs, handlerMs: handledMs - startMs });
      await sleep(pauseMs);
    }
    // The first round warms up.
    if (round >= 0)
      results.push({
        appendMs: median(times.map((each) => each.appendMs)),
        handlerMs: median(times.map((each) => each.handlerMs)),
      });
  }
  await worker.close();
  await streams.groups.delete('latency');
  return results;
}

function latencyRow(title: string, results: readonly Latency[]): string[] {
  return [
    title,
    withRange(
      results.map(({ appendMs }) => appendMs),
      'latency',
    ),
    withRange(
      results.map(({ handlerMs }) => handlerMs),
      'latency',
    ),
    ratioText(medianRatio(results.map(({ appendMs, handlerMs }) => handlerMs / appendMs))),
  ];
}

/** Appends per second with ten groups on other prefixes, divided by those with no group, in turns. */
async function unrelatedRatios(streams: Streams, turns: number): Promise<number[]> {
  const names = Array.from({ length: 10 }, (_, i) => `other-${i}`);
  const elapsedMs = async (hasGroups: boolean): Promise<number> => {
    for (const name of names) {
      if (hasGroups) await (await streams.consume(name, { prefix: `${name}/` }, () => {})).close();
      else await streams.groups.delete(name);
    }
    let next = 0;
    const startMs = performance.now();
    await repeat(
      appendsPerTurn,
      concurrency,
      async () => void (await streams.append(`idle/first/${next++ % 1000}`, job)),
    );
    return performance.now() - startMs;
  };
  await elapsedMs(true);
  const ratios: number[] = [];
  for (let turn = 0; turn < turns; turn += 1) {
    const [one, other] = [await elapsedMs(turn % 2 === 0), await elapsedMs(turn % 2 === 1)];
    ratios.push(turn % 2 === 0 ? other / one : one / other);
  }
  return ratios;
}

export async function measureOverheads(directory: string, rounds: number): Promise<string[]> {
  const cluster = await StreamsCluster.start(directory, 3);
  try {
    await using client = await connect(cluster.addresses);
    await using streams = await Streams.open(client, { replica: false });
    await createStreams(streams, 'idle/first/', 1000);
    const ratios = await unrelatedRatios(streams, 3 * rounds);
    const replica = await Streams.open(client);
    const rows = [
      latencyRow(
        '1,000 idle streams, worker with a replica',
        await measureLatency(replica, rounds),
      ),
    ];
    await replica.close();
    rows.push(
      latencyRow('1,000 idle streams, stateless worker', await measureLatency(streams, rounds)),
    );
    await createStreams(streams, 'idle/more/', 99_000);
    rows.push(
      latencyRow('100,000 idle streams, stateless worker', await measureLatency(streams, rounds)),
    );
    return [
      ...table([
        ['isolated append, p50', 'to its acknowledgement', 'to its handler', 'ratio'],
        ...rows,
      ]),
      '',
      `With ten groups on other prefixes, the append rate divided by that without groups is ${ratioText(medianRatio(ratios))}.`,
    ];
  } finally {
    await cluster.stop();
  }
}
