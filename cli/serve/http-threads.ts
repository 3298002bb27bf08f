/**
 * `--streams-threads`: worker threads that accept the connections of `--streams`, and do everything that needs no stream
 * data: TLS, HTTP, access control, compression and the fan-out to live readers. The logs and the state machines stay on
 * the node's thread.
 *
 * The threads share the node's limits: see `ThreadLimits` and `SharedUsage`. If one fails, the node stops.
 */
import { createServer } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import type { MessagePort } from 'node:worker_threads';
import { MessageChannel, Worker } from 'node:worker_threads';
import type { Deferred } from '../../common/call-scope.js';
import { deferred } from '../../common/call-scope.js';
import { shareTlsSessions } from '../../common/http-server.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { Logger } from '../../common/logger.js';
import { splitAddress } from '../../common/parse/address.js';
import { systemRandom } from '../../common/system.js';
import type { NodeFacts } from '../../embed/thread/gateway-link.js';
import { createThreadLimits, serveGateway } from '../../embed/thread/gateway-link.js';
import type { Streams } from '../../index.js';
import { assert, LogLogError } from '../../proto/errors.js';
import { createUsageMemory } from '../../server/index.js';
import type { FromHttpThread, HttpSettings } from './http-thread-messages.js';
import type { HttpThreadCommand, HttpThreadData } from './http-thread-messages.js';

/** The young generation of a thread, which is three semi-spaces, has a fixed size. */
const semiSpaceMib = 8;

const ticketSecretBytes = 32;

/** Several threads accept connections on one port with SO_REUSEPORT, which only Linux uses to distribute them. */
export function canShareAPort(platform: string, nodeVersion: string): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  const hasOption = major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
  return platform === 'linux' && hasOption;
}

export class HttpThreads {
  readonly #threads: readonly HttpThread[];
  readonly #logger: Logger;
  readonly #failed = deferred<LogLogError>();
  readonly #denials = new BigUint64Array(new SharedArrayBuffer(BigUint64Array.BYTES_PER_ELEMENT));
  #unlinks: (() => void)[] = [];

  constructor(count: number, settings: HttpSettings, logger: Logger) {
    this.#logger = logger;
    const unwrittenRecords = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const data = {
      ...settings,
      usageMemory: createUsageMemory(),
      denials: this.#denials,
      unwrittenRecords,
    };
    shareTlsSessions(systemRandom.bytes(ticketSecretBytes));
    // The flag with which garbage.ts stops the growth of the node's young generation applies to all threads.
    setFlagsFromString(`--min-semi-space-size=${semiSpaceMib}`);
    this.#threads = createThreadLimits(count).map(
      (limits) =>
        new HttpThread({ ...data, limits }, logger, (error) => this.#failed.resolve(error)),
    );
  }

  /** Resolves if a thread has crashed. */
  get failed(): Promise<LogLogError> {
    return this.#failed.promise;
  }

  /** The number of requests that the threads have denied. */
  get denials(): number {
    return Number(Atomics.load(this.#denials, 0));
  }

  /** Resolves with the bound address. Requests wait until `open`. */
  async listen(wanted: ListenAddress): Promise<string> {
    await Promise.all(this.#threads.map((thread) => thread.started));
    // An exclusive bind chooses the port, and fails if another node shares it among its own threads.
    const probe = createServer((socket) => socket.destroy());
    const bound = await listen(probe, wanted, this.#logger);
    await new Promise((resolve) => probe.close(resolve));
    const at = splitAddress(bound);
    assert(at !== undefined, 'a bound address is valid');
    await this.#all({ type: 'listen', at: { ...at, reusePort: this.#threads.length > 1 } });
    return bound;
  }

  async open(facts: NodeFacts, streams: Streams): Promise<void> {
    const { id, clusterId, address, peerAddress, httpAddress } = facts;
    const node = { id, clusterId, address, peerAddress, httpAddress };
    this.#unlinks = this.#threads.map(({ port }) =>
      serveGateway(port, node, streams, this.#logger),
    );
    await this.#all({ type: 'open', node });
  }

  /** Ends live readers, and waits for the writes in progress. Until the process ends, requests get status 503. */
  async close(): Promise<void> {
    await this.#all({ type: 'close' });
    for (const unlink of this.#unlinks) unlink();
  }

  async #all(command: HttpThreadCommand): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.run(command)));
  }
}

class HttpThread {
  readonly port: MessagePort;
  readonly started: Promise<void>;
  readonly #worker: Worker;
  /** For the one command in progress. */
  #answer: Deferred<void> = deferred();

  constructor(
    data: Omit<HttpThreadData, 'port'>,
    logger: Logger,
    onCrash: (error: LogLogError) => void,
  ) {
    const number = data.limits.thread + 1;
    const { port1, port2 } = new MessageChannel();
    this.port = port1;
    this.started = this.#answer.promise;
    this.#worker = new Worker(new URL('http-thread-main.js', import.meta.url), {
      name: `loglog http ${number}`,
      workerData: { ...data, port: port2 } satisfies HttpThreadData,
      transferList: [port2],
      resourceLimits: { maxYoungGenerationSizeMb: 3 * semiSpaceMib },
    });
    this.#worker.on('message', (message: FromHttpThread) => {
      if (message.type === 'done') return this.#answer.resolve();
      if (message.type === 'failed')
        return this.#answer.reject(new LogLogError(message.code, message.message));
      Atomics.sub(data.unwrittenRecords, 0, 1);
      logger[message.level](message.fields, message.message);
    });
    const crashed = (cause: unknown): void => {
      const error = new LogLogError(
        'INTERNAL',
        `HTTP thread ${number} has exited: ${String(cause)}`,
      );
      this.#answer.reject(error);
      onCrash(error);
    };
    this.#worker.on('error', crashed).on('exit', (status) => crashed(`status ${status}`));
  }

  run(command: HttpThreadCommand): Promise<void> {
    this.#answer = deferred();
    this.#worker.postMessage(command);
    return this.#answer.promise;
  }
}
