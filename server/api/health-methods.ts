/**
 * The health protocol of gRPC (proto/grpc/health/v1/health.proto), for Kubernetes, grpc-health-probe and
 * load balancers. The empty name asks whether the node is alive, and that of the service whether clients can
 * work with it: whoever restarts a node because of the first must not do so for lack of a leader.
 */
import { Metadata } from '@grpc/grpc-js';
import { isPassed, readinessOf } from '../../common/node-checks.js';
import { identifyAcrossCopies } from '../../proto/copies.js';
import { asLogLogError, grpcStatus, LogLogError } from '../../proto/errors.js';
import { healthSchema } from '../../proto/generated.js';
import { statusFromError } from '../../proto/grpc.js';
import type { LogLogService } from '../../proto/service.js';
import { malformed, Schema, WireEnum } from '../../proto/wire.js';
import type { ServerCall } from './server-call.js';
import type { MethodEntry } from './methods.js';
import type { Method, StatusOf } from './server-calls.js';
import { serveUnary } from './server-calls.js';

type Health = 'serving' | 'notServing' | 'serviceUnknown';

const statuses = new WireEnum<Health>(['serving', 'notServing', 'serviceUnknown']);
const schema = new Schema(healthSchema, 'grpc.health.v1');
const request = schema.message<{ service: string }>('HealthCheckRequest');
const reply = schema.message<{ status: number }>('HealthCheckResponse');
const listReply = schema.message<{
  statuses: readonly { key: string; value: { status: number } }[];
}>('HealthListResponse');

const path = (name: string) => `/grpc.health.v1.Health/${name}`;
const encodeHealth = (health: Health) => reply.encode({ status: statuses.encode(health) });
const checkMethod: Method<{ service: string }, Health> = {
  path: path('Check'),
  requestDeserialize: request.decode,
  responseSerialize: encodeHealth,
};
const listMethod: Method<object, ReadonlyMap<string, Health>> = {
  path: path('List'),
  requestDeserialize: () => ({}),
  responseSerialize: (all) =>
    listReply.encode({
      statuses: [...all].map(([key, health]) => ({
        key,
        value: { status: statuses.encode(health) },
      })),
    }),
};

export const watchPath = path('Watch');

/** The name of the service that clients of LogLog call. */
const serviceName = 'loglog.v1.LogLogService';

/** Between two looks while somebody watches. */
const watchIntervalMs = 200;

class UnknownService extends Error {
  static {
    identifyAcrossCopies(this, 'UnknownService');
  }
}

const statusOf: StatusOf = (error) =>
  error instanceof UnknownService
    ? { code: grpcStatus.NOT_FOUND, details: error.message, metadata: new Metadata() }
    : statusFromError(error);

export function healthMethods(service: LogLogService): MethodEntry[] {
  const watch = new HealthWatch(service);
  const check = async ({ service: name }: { service: string }) => {
    const health = (await healthOf(service)).get(name);
    if (health !== undefined) return health;
    throw new UnknownService(`unknown service '${name}'; use '' or '${serviceName}'`);
  };
  return [
    [checkMethod.path, (call) => serveUnary(call, checkMethod, check, statusOf)],
    [listMethod.path, (call) => serveUnary(call, listMethod, () => healthOf(service), statusOf)],
    [watchPath, (call) => watch.add(call)],
  ];
}

async function healthOf(service: LogLogService): Promise<ReadonlyMap<string, Health>> {
  const status = await service
    .status({}, new AbortController().signal)
    .catch((error: unknown) => asLogLogError(error));
  const isAlive = !(status instanceof LogLogError);
  return new Map([
    ['', isAlive ? 'serving' : 'notServing'],
    [serviceName, isPassed(readinessOf(status)) ? 'serving' : 'notServing'],
  ]);
}

interface Watcher {
  readonly call: ServerCall;
  readonly service: string;
  told: Health | undefined;
}

class HealthWatch {
  readonly #service: LogLogService;
  readonly #watchers = new Set<Watcher>();
  #timer: NodeJS.Timeout | undefined;

  constructor(service: LogLogService) {
    this.#service = service;
  }

  add(call: ServerCall): void {
    let watcher: Watcher | undefined;
    const fail = (error: unknown) => call.end(statusOf(error));
    call.start({
      onMessage: (bytes) => {
        call.pause(); // there is only one
        try {
          watcher = { call, service: request.decode(bytes).service, told: undefined };
          this.#watchers.add(watcher);
          void this.#look();
        } catch (error) {
          fail(error);
        }
      },
      onHalfClose: () => fail(malformed('a request must have a message')),
      onProblem: fail,
      onCancelled: () => {
        if (watcher !== undefined) this.#watchers.delete(watcher);
      },
    });
  }

  /** Tells everybody what has changed for them, and looks again later. */
  async #look(): Promise<void> {
    const all = await healthOf(this.#service);
    for (const watcher of this.#watchers) {
      const { call, service, told } = watcher;
      const health = all.get(service) ?? 'serviceUnknown';
      // Whoever does not read hears of the last change only.
      if (health === told || call.queuedMessages > 0) continue;
      watcher.told = health;
      call.send(encodeHealth(health));
    }
    clearTimeout(this.#timer);
    if (all.get('') === 'notServing') this.#end();
    else if (this.#watchers.size > 0) {
      this.#timer = setTimeout(() => void this.#look(), watchIntervalMs);
    }
  }

  /** The node stops, and waits for calls that have not ended. */
  #end(): void {
    for (const { call } of this.#watchers) {
      call.end({ code: grpcStatus.UNAVAILABLE, details: 'the node has stopped' });
    }
    this.#watchers.clear();
  }
}
