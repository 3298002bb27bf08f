/** Clients that ask a node for much, send it much, and read nothing of what it sends. */
import type { ClientHttp2Session, ClientHttp2Stream } from 'node:http2';
import { connect } from 'node:http2';
import { setTimeout as sleep } from 'node:timers/promises';
import type { MethodDefinition } from '@grpc/grpc-js';
import type { UploadRequest } from '../../../proto/client-codec.js';
import { encodeEntries } from '../../../proto/entries.js';
import { loglogMethods } from '../../../proto/methods.js';
import { grpcMessage } from '../api/raw-http2.js';
import type { ProcessCluster } from '../../support/process-cluster.js';

/** Twice the usual peak. Buffering the replies to the reads of one connection would take 1,200 MiB. */
export const residentBytesMax = 1024 * 2 ** 20;

const entry = Buffer.alloc(15 * 2 ** 20);
const body = encodeEntries([entry]);
const versions = { min: 1, max: 1 };
/** Of one stream, each with a large body. */
const sequences = [1, 2, 3, 4, 5, 6, 7, 8];

/** Calls on one connection. The log has to hold more than a page. */
export const loads = {
  reads: (client: GreedyClient) =>
    client.call(loglogMethods.read, { offset: 0, limit: 2 ** 22, waitMs: 0 }, 300),
  tails: (client: GreedyClient) => {
    const request = { offset: 0, limit: 2 ** 22 };
    client.call(loglogMethods.tail, { type: 'start', request, pages: 1000 }, 100);
  },
  appends: (client: GreedyClient) => client.call(loglogMethods.append, { entries: [entry] }, 64),
  writes: (client: GreedyClient) => {
    const batches = sequences.map(
      (sequence) => ({ kind: 'data', sequence, stagedAt: [], body }) as const,
    );
    client.upload(loglogMethods.write, { versions, epoch: 0 }, batches, 32);
  },
  stages: (client: GreedyClient) => {
    const bodies = sequences.map((sequence) => ({ epoch: 1, sequence, body }));
    client.upload(loglogMethods.stage, { versions }, bodies, 64);
  },
};

/** All of them. */
export const allLoads = (client: GreedyClient): void =>
  Object.values(loads).forEach((load) => load(client));

type Serializer<Request> = Pick<MethodDefinition<Request, never>, 'path' | 'requestSerialize'>;

export class GreedyClient {
  static #sessions = 0;
  readonly #session: ClientHttp2Session;

  constructor(address: string) {
    this.#session = connect(`http://${address}`).on('error', () => undefined);
  }

  /** Makes the same call `count` times, and keeps the streams open. */
  call<Request>(method: Serializer<Request>, request: Request, count: number): void {
    const message = messageOf(method, request);
    for (let i = 0; i < count; i += 1) this.#open(method.path).write(message);
  }

  /** Uploads the same messages on `count` streams, each with a session of its own. */
  upload<Hello, Message>(
    method: Serializer<UploadRequest<Hello & { session: number }, Message>>,
    hello: Hello,
    messages: readonly Message[],
    count: number,
  ): void {
    const serialized = messages.map((message) => messageOf(method, { type: 'message', message }));
    for (let i = 0; i < count; i += 1) {
      GreedyClient.#sessions += 1;
      const session = GreedyClient.#sessions;
      const stream = this.#open(method.path);
      stream.write(messageOf(method, { type: 'hello', hello: { ...hello, session } }));
      // The welcome.
      stream.once('data', () => {
        stream.pause();
        for (const message of serialized) stream.write(message);
      });
    }
  }

  close(): void {
    this.#session.destroy();
  }

  #open(path: string): ClientHttp2Stream {
    const headers = { ':method': 'POST', ':path': path, 'content-type': 'application/grpc' };
    return this.#session.request(headers).on('error', () => undefined);
  }
}

function messageOf<Request>({ requestSerialize }: Serializer<Request>, request: Request): Buffer {
  const serialized = requestSerialize(request);
  const bytes = Buffer.alloc(serialized.length);
  serialized.copy(bytes);
  return grpcMessage(bytes);
}

/** Puts a load on every node of a cluster for some time, from as many connections to each. */
export async function overload(
  cluster: ProcessCluster,
  load: (client: GreedyClient) => void,
  connections: number,
  forMs: number,
): Promise<void> {
  const clients = cluster.addresses.flatMap((address) =>
    Array.from({ length: connections }, () => new GreedyClient(address)),
  );
  clients.forEach(load);
  await sleep(forMs);
  clients.forEach((client) => client.close());
}

/** The most memory that any node has had since it started. */
export async function highestResidentBytes(cluster: ProcessCluster): Promise<number> {
  return Math.max(...(await Promise.all(cluster.ids.map((id) => cluster.residentBytesPeak(id)))));
}
