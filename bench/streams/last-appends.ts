/** The time to read the last appends of a long stream, compared with a short one. */
import assert from 'node:assert/strict';
import type { Streams } from '../../index.js';
import { open } from '../../index.js';
import { table } from '../report.js';

const last = 50;
const shortAppends = 100;
const concurrentAppends = 2000;
const warmUpReads = 500;
const measuredReads = 2000;

async function fill(streams: Streams, path: string, appends: number): Promise<void> {
  await streams.create(path, { contentType: 'application/json' });
  for (let first = 0; first < appends; first += concurrentAppends) {
    const length = Math.min(concurrentAppends, appends - first);
    await Promise.all(
      Array.from({ length }, (_, i) =>
        streams.append(path, { number: first + i, text: 'a message of a usual length in a chat' }),
      ),
    );
  }
}

async function readMs(streams: Streams, path: string, appends: number): Promise<number> {
  const numbers: number[] = [];
  const beginMs = performance.now();
  for await (const { messages } of streams.read<{ number: number }>(path, { last }))
    numbers.push(...messages.map(({ number }) => number));
  const elapsedMs = performance.now() - beginMs;
  assert.deepEqual(
    numbers,
    Array.from({ length: last }, (_, i) => appends - last + i),
  );
  return elapsedMs;
}

export async function measureLastAppends(directory: string, longAppends: number): Promise<string> {
  const { streams, close } = await open({ directory });
  try {
    const subjects = [shortAppends, Math.max(shortAppends, longAppends)].map((appends, i) => ({
      path: `chat/${i}`,
      appends,
      timesMs: new Array<number>(),
    }));
    for (const { path, appends } of subjects) await fill(streams, path, appends);
    // The reads alternate, so that background work affects both streams alike.
    for (let i = 0; i < warmUpReads + measuredReads; i += 1) {
      for (const { path, appends, timesMs } of subjects) {
        const elapsedMs = await readMs(streams, path, appends);
        if (i >= warmUpReads) timesMs.push(elapsedMs);
      }
    }
    const mediansMs = subjects.map(
      ({ timesMs }) => timesMs.sort((a, b) => a - b)[measuredReads / 2] ?? Number.NaN,
    );
    const [shortMs = Number.NaN] = mediansMs;
    const rows = mediansMs.map((ms, i) => [
      subjects[i]?.appends.toLocaleString('en') ?? '',
      `${ms.toFixed(3)} ms`,
      (ms / shortMs).toFixed(2),
    ]);
    const head = [
      'appends in the stream',
      `median read of the last ${last}`,
      'ratio (target: at most 2)',
    ];
    return table([head, ...rows]).join('\n');
  } finally {
    await close();
  }
}
