/** The HTTP server of observer.ts. */
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { createHttpServer } from '../../common/http-server.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { LogMetrics } from '../../common/metrics.js';
import type { Check, KnownStatus } from '../../common/node-checks.js';
import { isPassed, readinessOf } from '../../common/node-checks.js';
import { systemClock } from '../../common/system.js';
import { asLogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import { allLogs } from '../../proto/logs.js';
import { isMachineLog } from '../../proto/machine-log.js';
import type { ConsoleHandler } from './console-routes.js';
import { isConsoleRequest, routeUpgrades } from './console-routes.js';
import { exportFeeds } from './feed-metrics.js';
import { exportGroups } from './group-metrics.js';
import { exportJobs } from './job-metrics.js';
import type { ObservedService, Observer, ObserverOptions } from './observer.js';
import { PrometheusMetrics } from './prometheus.js';
import { exportZones } from './zone-metrics.js';

/** For a request, and for a client to take more of the answer. */
const silenceMsMax = 5_000;

/** The oldest is closed for a new one, so a client that holds connections open cannot make a probe fail. */
const connectionsMax = 64;

interface Answer {
  readonly status: number;
  readonly body: string;
  readonly headers?: Readonly<Record<string, string>>;
}

export class HttpObserver implements Observer {
  readonly metrics = new PrometheusMetrics();
  address: string | undefined;
  readonly #options: ObserverOptions;
  readonly #http: Server;
  /** Oldest first. */
  readonly #sockets = new Set<Socket>();
  #service: ObservedService | undefined;
  #console: ConsoleHandler | undefined;
  /** Shared by all who ask at the same time. */
  #reading: Promise<string> | undefined;

  constructor(options: ObserverOptions) {
    this.#options = options;
    const limits = {
      headersTimeout: silenceMsMax,
      requestTimeout: silenceMsMax,
      connectionsCheckingInterval: 1000,
    };
    this.#http = createHttpServer(
      limits,
      (request, response) => void this.#serve(request, response),
      options.certificates,
      false,
    );
    this.#http.setTimeout(silenceMsMax);
    this.#http.on('connection', (socket: Socket) => this.#evictFor(socket));
  }

  async listen(at: ListenAddress): Promise<void> {
    this.address = await listen(this.#http, at, this.#options.logger);
  }

  metricsOf(log: string): LogMetrics {
    return this.metrics.forLog(log);
  }

  opened(service: ObservedService): void {
    this.#service = service;
    const help = '0 if a replica that is placed on this node has failed or is still being opened.';
    this.metrics.gauge({ name: 'replica_is_running', help, label: 'log' }, () =>
      runningReplicas(service, this.#options.nodeId),
    );
    this.metrics.gauge(
      {
        name: 'catalogue_has_leader',
        help: '1 if a reachable node leads the log. It covers logs that have no running replica.',
        label: 'log',
      },
      async () =>
        new Map((await knownLogs(service)).map(({ name, leader }) => [name, leader ? 1 : 0])),
    );
    this.metrics.gauge(
      {
        name: 'machine_log_is_ready',
        help: '0 while a reserved log is being created, or is following a change of its members.',
        label: 'log',
      },
      async () =>
        new Map(
          (await knownLogs(service))
            .filter(({ name }) => isMachineLog(name))
            .map(({ name, state }) => [name, Number(state === 'ready')]),
        ),
    );
    this.metrics.gauge({ name: 'server_is_ready', help: '1 if /readyz succeeds.' }, async () =>
      Number(isPassed(readinessOf(await this.#status()))),
    );
    exportZones(this.metrics, service);
    exportFeeds(this.metrics, service.relays, systemClock);
    exportGroups(this.metrics, service.relays, systemClock);
    exportJobs(this.metrics, service.relays, systemClock);
  }

  mount(console: ConsoleHandler): void {
    this.#console = console;
    routeUpgrades(this.#http, console);
  }

  async close(): Promise<void> {
    const closed = new Promise<void>((resolve) => this.#http.close(() => resolve()));
    this.#console?.close();
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (this.#console && isConsoleRequest(request)) return this.#console.request(request, response);
    const { status, body, headers } = await this.#answer(request);
    response.writeHead(status, {
      'Content-Type': 'text/plain; charset=utf-8',
      'Cache-Control': 'no-store',
      // Probes and scrapes are rare, so no client needs to keep its connection.
      Connection: 'close',
      ...headers,
    });
    response.end(request.method === 'HEAD' ? undefined : body);
  }

  async #answer(request: IncomingMessage): Promise<Answer> {
    const { method, url = '' } = request;
    const [path = '', query = ''] = url.split('?', 2);
    if (method !== 'GET' && method !== 'HEAD') {
      const body = `${method} is not allowed here; use GET\n`;
      return { status: 405, body, headers: { Allow: 'GET, HEAD' } };
    }
    const isVerbose = new URLSearchParams(query).has('verbose');
    switch (path) {
      case '/metrics':
        return this.#metricsAnswer(request);
      case '/livez':
        // A supervisor that gets no answer restarts the node. That cures a process that hangs. It does not bring
        // back a leader, or room on the disk, and takes one more node from a cluster in trouble.
        return checksAnswer('livez', [{ name: 'process' }], isVerbose);
      case '/readyz':
        return checksAnswer('readyz', readinessOf(await this.#status()), isVerbose);
      case '/console':
      case '/console/':
        return {
          status: 404,
          body: 'the console is not running; it requires --console and an open log\n',
        };
      default:
        return { status: 404, body: 'there is /metrics, /livez and /readyz\n' };
    }
  }

  async #metricsAnswer(request: IncomingMessage): Promise<Answer> {
    try {
      await this.#options.checkObserver(request);
    } catch (error) {
      return { status: 403, body: `${asLogLogError(error).message}\n` };
    }
    try {
      this.#reading ??= this.metrics.read().finally(() => (this.#reading = undefined));
      const body = await this.#reading;
      return { status: 200, body, headers: { 'Content-Type': this.metrics.contentType } };
    } catch (error) {
      this.#options.logger.error({ err: error }, 'cannot read the metrics');
      return { status: 500, body: 'cannot read the metrics; see the log of the node\n' };
    }
  }

  async #status(): Promise<KnownStatus> {
    try {
      return await this.#service?.status({}, new AbortController().signal);
    } catch (error) {
      return asLogLogError(error);
    }
  }

  #evictFor(socket: Socket): void {
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    const [oldest] = this.#sockets;
    if (this.#sockets.size > connectionsMax) oldest?.destroy();
  }
}

/** Empty while the node stops. */
async function knownLogs(service: ObservedService): Promise<readonly LogInfo[]> {
  const { signal } = new AbortController();
  const reply = await service.listLogs({ linearizable: false }, signal).catch(() => undefined);
  return reply === undefined ? [] : allLogs(reply);
}

/** A replica that is not running exports no other series. */
async function runningReplicas(
  service: ObservedService,
  nodeId: string,
): Promise<Map<string, number>> {
  const running = new Map<string, number>();
  for (const { name, replicas } of await knownLogs(service)) {
    const own = replicas.find(({ node }) => node === nodeId);
    if (own !== undefined) running.set(name, Number(own.running));
  }
  return running;
}

/** In the form that Kubernetes made known: `[+]leader ok`. */
function checksAnswer(path: string, checks: readonly Check[], isVerbose: boolean): Answer {
  const isGood = isPassed(checks);
  if (isGood && !isVerbose) return { status: 200, body: 'ok\n' };
  const lines = checks.map(({ name, problem }) =>
    problem === undefined ? `[+]${name} ok` : `[-]${name} failed: ${problem}`,
  );
  const verdict = `${path} check ${isGood ? 'passed' : 'failed'}`;
  return { status: isGood ? 200 : 503, body: `${[...lines, verdict].join('\n')}\n` };
}
