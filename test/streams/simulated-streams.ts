/** `Streams` on a simulated cluster with an archive, for tests that run in virtual time. */
import type { Test } from 'tap';
import type { Client, StreamChunk, StreamsOptions } from '../../index.js';
import { Machine, Streams } from '../../index.js';
import { applyCommand } from '../../streams/state/apply.js';
import { encodeCommand } from '../../streams/state/stream-command.js';
import { tieredCluster } from './tiered-cluster.js';

export const json = { contentType: 'application/json' };
export const text = { contentType: 'text/plain' };

interface World extends Pick<Awaited<ReturnType<typeof tieredCluster>>, 'cluster' | 'admin'> {
  readonly open: (options?: StreamsOptions) => Promise<Streams>;
  readonly pause: (delayMs: number) => Promise<void>;
}

export function simulated(
  body: (t: Test, world: World) => Promise<void>,
): (t: Test) => Promise<void> {
  return async (t) => {
    const { cluster, admin, run } = await tieredCluster(1);
    let count = 0;
    const open: World['open'] = (options) =>
      Streams.open(cluster.client(`gateway ${count++}`), { authorize: () => true, ...options });
    const pause: World['pause'] = (delayMs) =>
      new Promise((resolve) => cluster.clock.after(delayMs, resolve));
    await run(body(t, { cluster, admin, open, pause }));
  };
}

/** Leaves the streams at version 1, as in a cluster that is being upgraded. */
export async function createAsFirstRelease(client: Client, path: string): Promise<void> {
  await using machine = await Machine.open(client, { name: 'streams', apply: applyCommand });
  await machine.submit(
    encodeCommand({ op: 'create', path, isClosed: false, ...json }, Buffer.alloc(0)),
  );
}

export async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = [];
  for await (const item of items) found.push(item);
  return found;
}

export async function messagesOf<Message>(
  chunks: AsyncIterable<StreamChunk<Message>>,
): Promise<Message[]> {
  return (await all(chunks)).flatMap(({ messages }) => messages);
}

/** Decodes each chunk separately, as applications do. */
export async function textOf(chunks: AsyncIterable<StreamChunk>): Promise<string> {
  return (await all(chunks)).map(({ data }) => data.toString()).join('');
}

export function codeOf(call: Promise<unknown>): Promise<string> {
  return call.then(
    () => 'ok',
    (error: Error & { code?: string }) => error.code ?? error.message,
  );
}

export function request(streams: Streams, path: string, init?: RequestInit): Promise<Response> {
  return streams.fetch(new Request(`http://localhost/v1/stream/${path}`, init));
}
