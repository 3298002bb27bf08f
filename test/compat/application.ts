/** An application of either release: a client, a state machine and HTTP streams, with stores on disk. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { listen } from '../../common/listen.js';
import { quiet } from '../../common/logger.js';
import type { Client, Command, Machine } from '../../index.js';
import type { Release } from './releases.js';
import { current } from './releases.js';

export interface Application extends AsyncDisposable {
  readonly client: Client;
  /** Each command returns the number of commands so far. */
  readonly machine: Machine<number>;
  /** The number of commands that this instance has applied itself. */
  applyCalls(): number;
  state(): Promise<unknown[]>;
  /** Rejects unless the response is successful. */
  request(method: string, stream: string, body?: unknown): Promise<Response>;
}

export const snapshotBytes = 64 * 1024;

const keys = ['count', 'digest', 'bytes', 'objet/é😀'] as const;

/** The digest depends on every command and on their order. */
function apply({ command, store }: Command): number {
  const count = (store.get<number>('count') ?? 0) + 1;
  const previous = store.get<string>('digest') ?? '';
  store.set('count', count);
  store.set('digest', createHash('sha256').update(previous).update(command).digest('hex'));
  store.set('bytes', Buffer.from(command.subarray(0, 8)));
  store.set('objet/é😀', { list: [count / 3, null, true], text: ' é\n' });
  return count;
}

export async function openApplication(
  { library }: Release,
  addresses: readonly string[],
  directory: string,
): Promise<Application> {
  const client = await library.connect(addresses);
  let applyCalls = 0;
  const machine = await library.Machine.open(client, {
    name: 'digest',
    directory: join(directory, 'machine'),
    snapshotBytes,
    // Machines of 0.1.0 must tolerate the digest records that newer ones append.
    ...(library === current.library && { compareIntervalMs: 1000 }),
    apply(command: Command) {
      applyCalls++;
      return apply(command);
    },
  });
  const streams = await library.Streams.open(client, {
    authorize: () => true,
    directory: join(directory, 'streams'),
    ...(library === current.library && { hotBytes: 1 }),
  });
  const server = createServer({ keepAliveTimeout: 0 }, streams.handler());
  const address = await listen(server, { host: '127.0.0.1', port: 0 }, quiet);
  return {
    client,
    machine,
    applyCalls: () => applyCalls,
    async state() {
      await machine.barrier();
      return keys.map((key) => machine.store.get(key));
    },
    async request(method, stream, body) {
      const response = await fetch(`http://${address}/v1/stream/${stream}`, {
        method,
        headers: { 'Content-Type': 'application/json' },
        ...(body !== undefined && { body: JSON.stringify(body) }),
      });
      assert.ok(response.ok, `${method} ${stream}: ${response.status}`);
      return response;
    },
    async [Symbol.asyncDispose]() {
      server.close().closeAllConnections();
      await streams.close();
      await machine.close();
      await client.close();
    },
  };
}

/** All messages of a JSON stream after `offset`. */
export async function messagesOf(
  application: Application,
  stream: string,
  offset = '-1',
): Promise<unknown[]> {
  const response = await application.request('GET', `${stream}?offset=${offset}`);
  const messages = (await response.json()) as unknown[];
  if (response.headers.has('Stream-Up-To-Date')) return messages;
  return [...messages, ...(await messagesOf(application, stream, nextOffset(response)))];
}

export function nextOffset({ headers }: Response): string {
  return headers.get('Stream-Next-Offset') ?? assert.fail('the response has no offset');
}
