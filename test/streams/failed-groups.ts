/** Consumer groups with failures, for tests on real nodes. */
import { internal } from '../../client/internal.js';
import type { ConsumeOptions, Streams } from '../../index.js';
import { until } from '../support/embedded-cluster.js';

/** Appends one text to each of `paths`, and lets the group fail on it. No worker remains. */
export async function failOn(
  streams: Streams,
  name: string,
  options: Pick<ConsumeOptions, 'prefix' | 'onFailure'>,
  paths: readonly string[],
  { data = 'order', error = 'card declined' } = {},
): Promise<void> {
  for (const path of paths) {
    await streams.create(path, { contentType: 'text/plain' });
    await streams.append(path, data);
  }
  const worker = await streams.consume(name, { ...options, attempts: 1, onError() {} }, () => {
    throw new Error(error);
  });
  await until(`the failures of ${name}`, async () => {
    const { lag } = await streams.groups[internal].backlog(name);
    return lag?.scanning === false && lag.parked + lag.deadLetters === paths.length;
  });
  await worker.close();
}

/** Runs a worker for `count` deliveries, and returns their paths and data. */
export async function drain(
  streams: Streams,
  name: string,
  options: Pick<ConsumeOptions, 'prefix' | 'onFailure'>,
  count: number,
): Promise<string[]> {
  const received: string[] = [];
  const worker = await streams.consume(name, options, ({ path, data }) =>
    received.push(`${path} ${data.toString()}`),
  );
  await until(`${count} deliveries to ${name}`, () => received.length >= count);
  await worker.close();
  return received.sort();
}
