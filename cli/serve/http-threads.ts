/**
 * `--streams-threads`: worker threads that accept the connections of `--streams`, and do everything that needs no stream
 * data: TLS, HTTP, access control, compression and the fan-out to live readers. The logs and the state machines stay on
 * the node's thread.
 *
 * The threads share the node's limits: see `ThreadLimits` and `SharedUsage`. If one fails, the node stops.
 */
import { createServer } from 'node:net';
import { setFlagsFromString } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { deferred } from '../../common/call-scope.js';
import { shareTlsSessions } from '../../common/http-server.js';
import type { ListenAddress } from '../../common/listen.js';
import { listen } from '../../common/listen.js';
import type { Logger } from '../../common/logger.js';
import { splitAddress } from '../../common/parse/address.js';
import { systemMemoryLimit, systemRandom } from '../../common/system.js';
import type { NodeFacts } from '../../embed/link/link.js';
import type { ThreadLimits } from '../../embed/thread/gateway-link.js';
import { createThreadLimits, gatewayServices } from '../../embed/thread/gateway-link.js';
import { WorkerThread, youngGenerationMibFor } from '../../embed/thread/worker-thread.js';
import type { Streams } from '../../index.js';
import { assert, LogLogError, withOutcome } from '../../proto/errors.js';
import type { CallServer, ToNode } from '../../proto/port.js';
import type { StreamsSecurityOptions } from '../../server/index.js';
import { createUsageMemory } from '../../server/index.js';

export interface HttpSettings {
  /** The value of `--streams`. */
  readonly address: string;
  readonly security: StreamsSecurityOptions;
  readonly origins: readonly string[] | undefined;
  readonly longPollMs: number | undefined;
}

export interface HttpTask extends HttpSettings {
  readonly limits: ThreadLimits;
  readonly usageMemory: SharedArrayBuffer;
  /** A shared counter of the requests that the threads have denied. */
  readonly denials: BigUint64Array;
}

const ticketSecretBytes = 32;

/** Several threads accept connections on one port with SO_REUSEPORT, which only Linux uses to distribute them. */
export function canShareAPort(platform: string, nodeVersion: string): boolean {
  const [major = 0, minor = 0] = nodeVersion.split('.').map(Number);
  const hasOption = major > 23 || (major === 23 && minor >= 1) || (major === 22 && minor >= 12);
  return platform === 'linux' && hasOption;
}

export class HttpThreads {
  /** Resolves if a thread has failed. */
  readonly failed: Promise<LogLogError>;
  readonly #threads: readonly HttpThread[];
  readonly #logger: Logger;
  readonly #denials = new BigUint64Array(new SharedArrayBuffer(BigUint64Array.BYTES_PER_ELEMENT));

  constructor(count: number, settings: HttpSettings, logger: Logger) {
    this.#logger = logger;
    const unwrittenRecords = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
    const shared = { usageMemory: createUsageMemory(), denials: this.#denials, unwrittenRecords };
    shareTlsSessions(systemRandom.bytes(ticketSecretBytes));
    // The young generation of a thread, which is three semi-spaces, has a fixed size.
    const semiSpaceMib = youngGenerationMibFor(systemMemoryLimit()) / 3;
    // The flag with which garbage.ts stops the growth of the node's young generation applies to all threads.
    setFlagsFromString(`--min-semi-space-size=${semiSpaceMib}`);
    this.#threads = createThreadLimits(count).map(
      (limits) => new HttpThread({ ...settings, ...shared, limits }, logger),
    );
    this.failed = Promise.race(this.#threads.map(({ ended }) => ended)).then(
      // The outcome concerns the thread's requests, and must not set the exit status of `serve`.
      (problem) =>
        withOutcome(problem ?? new LogLogError('INTERNAL', 'an HTTP thread has exited'), 'none'),
    );
  }

  /** The number of requests that the threads have denied. */
  get denials(): number {
    return Number(Atomics.load(this.#denials, 0));
  }

  /** Resolves with the bound address. Requests wait until `open`. */
  async listen(wanted: ListenAddress): Promise<string> {
    await this.#stepDone();
    // An exclusive bind chooses the port, and fails if another node shares it among its own threads.
    const probe = createServer((socket) => socket.destroy());
    const bound = await listen(probe, wanted, this.#logger);
    await new Promise((resolve) => probe.close(resolve));
    const address = splitAddress(bound);
    assert(address !== undefined, 'a bound address is valid');
    const at = { ...address, reusePort: this.#threads.length > 1 };
    for (const { link } of this.#threads) link.send({ call: 0, type: 'listen', at });
    await this.#stepDone();
    return bound;
  }

  async open(facts: NodeFacts, streams: Streams): Promise<void> {
    const services = gatewayServices(facts, streams, this.#logger);
    for (const thread of this.#threads) {
      thread.calls = services.serve(thread.link);
      thread.link.send({ call: 0, type: 'ready', node: services.node });
    }
    await this.#stepDone();
  }

  /** Ends live readers, and waits for the writes in progress. Until the process ends, requests get status 503. */
  async close(): Promise<void> {
    for (const thread of this.#threads) thread.stop();
    await this.#stepDone();
    for (const { link } of this.#threads) link.close();
  }

  /** Resolves when every thread has completed its current step. Rejects if a thread has failed. */
  async #stepDone(): Promise<void> {
    const done = Promise.all(this.#threads.map(({ step }) => step.promise));
    await Promise.race([done, this.failed.then((error) => Promise.reject(error))]);
    for (const thread of this.#threads) thread.step = deferred();
  }
}

class HttpThread extends WorkerThread {
  /** Resolved by the thread's next `done`. */
  step = deferred<void>();
  /** Set once the node's streams are open. */
  calls: CallServer | undefined;

  constructor(task: HttpTask, logger: Logger) {
    const program = new URL('http-thread-main.js', import.meta.url);
    super(
      `http ${task.limits.thread + 1}`,
      task,
      logger,
      (options) => new Worker(program, options),
    );
    this.link.listen(
      (message) =>
        message.type === 'done' ? this.step.resolve() : this.calls?.receive(message as ToNode),
      () => this.calls?.close(),
    );
  }
}
