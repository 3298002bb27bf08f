/** Streams of a cluster in this process, behind one address: each request goes to the next node. */
import type { RequestListener, Server } from 'node:http';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import type { StreamsOptions } from '../../index.js';
import { Streams } from '../../index.js';
import type { Gateway } from '../../streams/service/gateway.js';
import { requestHandler } from '../../streams/http/http.js';
import { HttpMemory } from '../../streams/http/http-memory.js';
import { StreamService } from '../../streams/service/stream-service.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { settings } from './tiered-cluster.js';

export interface StreamsServer {
  /** Without a path. */
  readonly url: string;
  readonly streams: readonly Streams[];
  readonly cluster: EmbeddedCluster;
  /** Has a store for each node id. */
  readonly directory: string;
}

export async function serveStreams(
  t: Pick<Test, 'teardown'>,
  count: number,
  options: StreamsOptions = {},
): Promise<StreamsServer> {
  const cluster = await EmbeddedCluster.start(t, count);
  const stop = async () => {
    server.closeAllConnections();
    server.close();
    await Promise.all(streams.map((each) => each.close()));
  };
  const directory = await temporaryDirectory(t, stop);
  const streams = await Promise.all(
    [...cluster.nodes.values()].map((node) =>
      Streams.open(node, {
        directory: join(directory, node.id),
        authorize: () => true,
        ...options,
      }),
    ),
  );
  const handlers = streams.map((each) => each.handler());
  let requests = 0;
  const server: Server = createServer((request, response) => {
    requests += 1;
    handlers[requests % count]?.(request, response);
  });
  // A client that is busy for a while must not find its connection closed.
  server.keepAliveTimeout = 60_000;
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}`, streams, cluster, directory };
}

/** One node with tiering, which packs all stream data before it serves a request. */
export async function serveTieredStreams(
  t: Pick<Test, 'teardown'>,
): Promise<{ url: string; gateway: Gateway }> {
  const archive = pathToFileURL(await temporaryDirectory(t)).href;
  const limits = { segmentBytesMax: 2 ** 18, retainBytes: 2 ** 18 };
  const node = (await EmbeddedCluster.start(t, 1, { archive, ...limits })).node('n1');
  await Streams.enableTiering(node);
  const service = await StreamService.open(node, { ...settings, root: { snapshotBytes: 2 ** 18 } });
  const gateway = service.gateway as Gateway;
  t.teardown(() => service.close());
  const context = { ...settings, service, memory: new HttpMemory(service.clock) };
  const handler = requestHandler(context, { base: '/v1/stream', origins: undefined });
  const pack = () => gateway.parts.packer.pack();
  const url = await serveListener(t, (request, response) => {
    // The first round leaves the last chunk of a busy stream.
    void pack()
      .then(pack)
      .then(() => handler(request, response));
  });
  return { url, gateway };
}

/** Serves `listener` on a free port until the test ends, and returns the URL without a path. */
export async function serveListener(
  t: Pick<Test, 'teardown'>,
  listener: RequestListener,
): Promise<string> {
  const server = createServer({ keepAliveTimeout: 60_000 }, listener);
  t.teardown(() => server.close().closeAllConnections());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

export type Call = (
  method: string,
  path: string,
  headers?: Record<string, string>,
  body?: string | Uint8Array,
) => Promise<Response>;

/** Sends requests to paths under the default base of the server at `url`. */
export function callerOf(url: string): Call {
  return (method, path, headers = {}, body) =>
    fetch(`${url}/v1/stream/${path}`, { method, headers, ...(body !== undefined && { body }) });
}

export function nextOffset(response: Response): string {
  return response.headers.get('stream-next-offset') ?? 'missing';
}
