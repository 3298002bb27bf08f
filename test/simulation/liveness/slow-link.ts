/** Transfers of a client whose link has limited bandwidth. Each takes longer than an attempt, and less than its deadline. */
import assert from 'node:assert/strict';
import { transferMs } from '../../../testing/bandwidth.js';
import type { Caller, RunOptions } from './deployment.js';
import { Deployment } from './deployment.js';
import type { Report } from './recorder.js';
import { Recorder } from './recorder.js';

/** The time of a transfer, divided by the time that the link needs for the payload. */
const slowdownMax = 1.5;

const mebibyte = 2 ** 20;
const path = 'large';

interface Payload {
  readonly bytes: number;
  readonly bitsPerSecond: number;
  write(caller: Caller, data: Buffer): Promise<unknown>;
  read(caller: Caller, follow: boolean): AsyncIterable<{ readonly data: Buffer }>;
}

/** Omits the commands of the built-in machines. */
async function* readLog({ client }: Caller, follow: boolean): ReturnType<Payload['read']> {
  for await (const entry of client.read({ follow }))
    if (/^[\da-f]{64}$/.test(entry.data.toString('latin1', 0, 64))) yield entry;
}

const payloads: Readonly<Record<string, Payload>> = {
  'large-entry': {
    bytes: 10 * mebibyte,
    bitsPerSecond: 10e6,
    write: ({ client }, data) => client.append(data),
    read: readLog,
  },
  // The control for the large entry: no single message takes long.
  'medium-entries': {
    bytes: 10 * mebibyte,
    bitsPerSecond: 10e6,
    async write({ client }, data) {
      for (let at = 0; at < data.length; at += mebibyte / 2)
        await client.append(data.subarray(at, at + mebibyte / 2));
    },
    read: readLog,
  },
  'small-entries': {
    bytes: 2 * mebibyte,
    bitsPerSecond: 1e6,
    async write({ client }, data) {
      const writer = client.writer();
      for (let at = 0; at < data.length; at += 1024)
        await writer.write(data.subarray(at, at + 1024));
      await writer.flush();
    },
    read: readLog,
  },
  key: {
    bytes: 1_000_000,
    bitsPerSecond: 0.5e6,
    write: ({ keys }, data) => keys.set(path, data.toString()),
    async *read({ keys }, follow) {
      for await (const entry of follow ? keys.watch<string>(path) : [await keys.get<string>(path)])
        yield { data: Buffer.from(entry?.value ?? '') };
    },
  },
  stream: {
    bytes: 2 * mebibyte,
    bitsPerSecond: 1e6,
    write: ({ streams }, data) => streams.append(path, data),
    read: ({ streams }, follow) => streams.read(path, { follow }),
  },
};

async function transfer(payload: Payload, operation: string, options: RunOptions): Promise<Report> {
  const deployment = await Deployment.start(options);
  const { cluster } = deployment;
  const recorder = new Recorder(deployment);
  const { bytes, bitsPerSecond } = payload;
  const limitMs = slowdownMax * transferMs(bytes, bitsPerSecond);
  // The period of the pattern divides no entry or page, so that a reordering is visible.
  const data = Buffer.alloc(bytes, cluster.random.bytes(4099).toString('hex'));
  const verify = async (caller: Caller, follow = false): Promise<void> => {
    let at = 0;
    for await (const { data: piece } of payload.read(caller, follow)) {
      assert.ok(
        piece.equals(data.subarray(at, (at += piece.length))),
        'the data is read as written',
      );
      if (follow && at === bytes) break;
    }
    assert.equal(at, bytes);
  };
  const run = async (): Promise<void> => {
    cluster.clients.limitBandwidth('slow', bitsPerSecond);
    const [slow, fast] = [await deployment.caller('slow'), await deployment.caller('fast')];
    await fast.streams.create(path, { contentType: 'application/octet-stream' });
    const fail = (error: unknown) => recorder.fail(slow, operation, error);
    const measure = (work: Promise<unknown>) =>
      Promise.race([recorder.time(slow, operation, work.catch(fail)), cluster.sleep(3 * limitMs)]);
    if (operation === 'write') {
      await measure(payload.write(slow, data));
      return verify(fast).catch(fail);
    }
    const following = operation === 'follow' ? verify(slow, true).catch(fail) : undefined;
    await cluster.sleep(1000);
    await payload.write(fast, data);
    await measure(following ?? verify(slow));
  };
  await cluster.clock.run(run());
  return recorder.report(() => limitMs);
}

export const slowLinkScenarios = Object.entries(payloads).flatMap(([name, payload]) =>
  ['write', 'read', 'follow'].map(
    (operation) =>
      [
        `link/${name}-${operation}`,
        (options: RunOptions) => transfer(payload, operation, options),
      ] as const,
  ),
);
