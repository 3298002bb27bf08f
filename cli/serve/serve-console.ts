/** The web console, for `loglog serve --console`, `loglog dev` and `npm start`. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createServer, request as sendRequest } from 'node:http';
import { pipeline } from 'node:stream';
import { listen } from '../../common/listen.js';
import { quiet } from '../../common/logger.js';
import type { Sources } from '../../console/backend/cluster-overview.js';
import type { ConsoleOptions } from '../../console/backend/web-console.js';
import type { StartedNode } from '../../embed/start-node.js';
import type { StartOptions } from '../../server/index.js';
import { LogLogError } from '../../proto/errors.js';
import type { ConsoleHandler } from '../../server/index.js';
import { consolePath, isConsoleRequest, openSecurity, routeUpgrades } from '../../server/index.js';
import { targetFlags } from '../shared/suggested-command.js';
import { localHost } from './local-cluster.js';

export interface ConsoleFlags {
  readonly http?: string;
  readonly console?: boolean;
  readonly consoleOrigins?: readonly string[];
}

/** Throws CONFIG_INVALID. */
export function checkConsoleFlags(flags: ConsoleFlags): void {
  if (flags.console && flags.http === undefined) {
    throw new LogLogError(
      'CONFIG_INVALID',
      '--console requires --http, such as --http 127.0.0.1:7690',
    );
  }
}

/** Loaded on demand, because most nodes run without it. */
export async function openConsole(options: ConsoleOptions): Promise<ConsoleHandler> {
  const { WebConsole } = await import('../../console/backend/web-console.js');
  return new WebConsole(options);
}

/** Serves the console until the node stops, and returns its URL. */
export async function serveNodeConsole(
  node: StartedNode,
  options: StartOptions,
  { consoleOrigins: origins = [] }: ConsoleFlags,
  streams: ConsoleOptions['streams'],
): Promise<string> {
  const { facts, monitoring } = node;
  const { clusterName, retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs } = options;
  const handler = await openConsole({
    clusterName,
    target: targetFlags({ cluster: [facts.address] }),
    streams,
    origins,
    access: monitoring.access,
    client: node.client(),
    retention: { retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs },
    addresses: [options.http, options.listen, options.advertise].filter(
      (each) => each !== undefined,
    ),
  });
  monitoring.observer.mount(handler);
  return `${(options.tls ?? options.secret) === undefined ? 'http' : 'https'}://${facts.httpAddress}${consolePath}`;
}

/** Either the port of `--http`, whose other requests are forwarded to n1, or a port to use if it is free. */
export type DevPorts =
  { readonly http: number; readonly nodeHttp: number } | { readonly preferred: number };

/** Serves the console from the parent process of the nodes, so that it outlives each of them. Returns its URL. */
export async function serveDevConsole(
  sources: Omit<Sources, 'streams'>,
  cluster: readonly string[],
  ports: DevPorts,
): Promise<string> {
  const clusterName = 'dev';
  const { access } = await openSecurity({ clusterName, logger: quiet });
  const { Streams } = await import('../../index.js');
  const streams = await Streams.open(sources.client, { replica: false });
  const handler = await openConsole({
    ...sources,
    streams: () => streams,
    target: targetFlags({ cluster }),
    clusterName,
    access,
    addresses: [],
    origins: [],
  });
  const server = createServer((request, response) => {
    if (isConsoleRequest(request)) handler.request(request, response);
    else if ('http' in ports) forward(request, response, ports.nodeHttp);
    else response.writeHead(404).end('metrics and probes require --http\n');
  });
  routeUpgrades(server, handler);
  const bind = (port: number): Promise<string> => listen(server, { host: localHost, port }, quiet);
  const address = await ('http' in ports
    ? bind(ports.http)
    : bind(ports.preferred).catch(() => bind(0)));
  return `http://${address}${consolePath}`;
}

function forward(
  { method, url: path }: IncomingMessage,
  response: ServerResponse,
  port: number,
): void {
  const request = sendRequest({ host: localHost, port, method, path, agent: false }, (reply) => {
    response.writeHead(reply.statusCode ?? 502, reply.headers);
    pipeline(reply, response, () => undefined);
  });
  request.on('error', () => {
    if (!response.headersSent) response.writeHead(502).end('n1 is not running\n');
  });
  response.once('close', () => request.destroy());
  request.end();
}
