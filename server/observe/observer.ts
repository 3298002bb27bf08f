/**
 * What a node tells the tools of those who run it, over HTTP: `/metrics` to Prometheus, `/livez` and
 * `/readyz` to whatever starts and stops nodes. It answers from the first moment on, while the log is
 * still being read.
 */
import type { IncomingMessage } from 'node:http';
import type { Certificates } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import type { LogMetrics, Metrics } from '../../common/metrics.js';
import { noMetrics } from '../../common/metrics.js';
import type { CatalogueService } from '../../proto/logs.js';
import type { LocalRelays } from '../../proto/relay.js';
import type { LogLogService } from '../../proto/service.js';
import type { ConsoleHandler } from './console-routes.js';

export type ObservedService = Pick<LogLogService & CatalogueService, 'status' | 'listLogs'> & {
  readonly relays: LocalRelays;
};

export interface Observer {
  readonly metrics: Metrics;
  /** `host:port`, as really bound. */
  readonly address: string | undefined;
  metricsOf(log: string): LogMetrics;
  /** The log is open. */
  opened(service: ObservedService): void;
  /** Serves the console on the same port, and closes it with the port. */
  mount(console: ConsoleHandler): void;
  close(): Promise<void>;
}

/** For a node without an HTTP port. */
export const noObserver: Observer = {
  metrics: noMetrics,
  address: undefined,
  metricsOf: () => ({ ...noMetrics, close: () => undefined }),
  opened: () => undefined,
  mount: () => undefined,
  close: async () => undefined,
};

export interface ObserverOptions {
  readonly nodeId: string;
  readonly certificates: LiveFiles<Certificates> | undefined;
  /** Throws for somebody who may not read the metrics. Probes need no right. */
  readonly checkObserver: (request: IncomingMessage) => Promise<void>;
  readonly logger: Logger;
}
