/** The latency of an isolated append to its handler, and what idle streams cost. */
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, Streams } from '../../index.js';
import { withRange } from '../compare/ratios.js';
import { table } from '../report.js';
import { median, medianRatio, ratioText } from '../ratio.js';
import { StreamsCluster } from '../streams/loglog-streams.js';
import { createStreams } from './loglog-queue.js';
import { countdown, job } from './queue.js';

const samples = 200;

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

export async function measureOverheads(directory: string, rounds: number): Promise<string[]> {
  const cluster = await StreamsCluster.start(directory, 3);
  try {
    await using client = await connect(cluster.addresses);
    await using streams = await Streams.open(client, { replica: false });
    await createStreams(streams, 'idle/first/', 1000);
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
    return table([
      ['isolated append, p50', 'to its acknowledgement', 'to its handler', 'ratio'],
      ...rows,
    ]);
  } finally {
    await cluster.stop();
  }
}
