/** A node in a thread of its own: an application that computes does not keep it from answering. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { WorkerOptions } from 'node:worker_threads';
import { MessageChannel, Worker } from 'node:worker_threads';
import type { Logger } from '../../common/logger.js';
import { quiet } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { FromNode, Port, ToNode } from '../../proto/port.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { isolated, isolatedLogger } from './application-callbacks.js';
import type { OnNodeEvent } from '../replica/node-event.js';
import type { NodeOptions } from '../settings/options.js';
import { resolveOptions } from '../settings/options.js';
import { PortRelays } from './relay-port.js';
import type { FromThread, NodeFacts, ThreadData } from './thread-messages.js';
import { decodeError, stopRequest } from './thread-messages.js';

/** Under load, V8 would let the young generation grow to several times this size, and keep dead buffers for as long. */
const maxYoungGenerationSizeMb = 24;

/** The program of the thread is next to this file. A bundler does not see that it is needed. */
function startWorker(options: WorkerOptions): Worker {
  // In a CommonJS bundle `import.meta` is empty.
  const here = import.meta.url === undefined ? __filename : fileURLToPath(import.meta.url);
  const program = join(dirname(here), 'thread-main.js');
  let cause: unknown;
  try {
    if (existsSync(program)) return new Worker(program, options);
  } catch (error) {
    // Turbopack replaces the constructor with a lookup in its bundle.
    if (systemCodeOf(error) !== 'MODULE_NOT_FOUND') throw error;
    cause = error;
  }
  const message =
    `the worker thread's entry point is missing: ${program}; ` +
    'bundle @loglog/loglog/thread-main into this file, or start the node with thread: false; ' +
    "in Next.js, set serverExternalPackages: ['@loglog/loglog']";
  throw new LogLogError('CONFIG_INVALID', message, { cause });
}

export class NodeThread {
  readonly id: string;
  readonly clusterId: string;
  readonly address: string;
  readonly peerAddress: string | undefined;
  readonly httpAddress: string | undefined;
  /** For calls. */
  readonly port: Port<ToNode, readonly FromNode[]>;
  readonly relays: PortRelays;
  /** Resolves with the reason if the node had to stop by itself, for example because its disk failed. */
  readonly failed: Promise<LogLogError>;
  /** Resolves when the thread is gone. */
  readonly ended: Promise<unknown>;
  readonly #events: ThreadEvents;

  /** Starts a node. Throws a LogLogError, and leaves nothing open then. */
  static async start(given: NodeOptions, onEvent: OnNodeEvent): Promise<NodeThread> {
    // What is no option could not be sent to the thread.
    resolveOptions(given);
    const { logger = quiet, ...options } = given;
    const { port1, port2 } = new MessageChannel();
    const relayed = new MessageChannel();
    const workerData: ThreadData<unknown> = { options, port: port2, relayPort: relayed.port2 };
    const worker = startWorker({
      name: `loglog ${options.id}`,
      workerData,
      transferList: [port2, relayed.port2],
      // A loader or a debugger of the application is not meant for the node.
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb },
    });
    const events = new ThreadEvents(
      worker,
      isolatedLogger(logger),
      isolated('an event listener', onEvent),
    );
    return new NodeThread(await events.serving, port1, new PortRelays(relayed.port1), events);
  }

  private constructor(
    facts: NodeFacts,
    port: Port<ToNode, readonly FromNode[]>,
    relays: PortRelays,
    events: ThreadEvents,
  ) {
    this.id = facts.id;
    this.clusterId = facts.clusterId;
    this.address = facts.address;
    this.peerAddress = facts.peerAddress;
    this.httpAddress = facts.httpAddress;
    this.port = port;
    this.relays = relays;
    void events.ended.then(() => relays.abandon());
    this.failed = events.failed;
    this.ended = events.ended;
    this.#events = events;
  }

  /** Hands leadership over, syncs and closes. Safe to call again. */
  stop(): Promise<void> {
    return this.#events.stop();
  }
}

/** What the thread tells, as promises. */
class ThreadEvents {
  readonly serving: Promise<NodeFacts>;
  readonly failed: Promise<LogLogError>;
  /** With what could not be closed. */
  readonly ended: Promise<LogLogError | undefined>;
  readonly #worker: Worker;
  #onServing: (facts: NodeFacts) => void = () => undefined;
  #onFailed: (reason: LogLogError) => void = () => undefined;
  #problem: LogLogError | undefined;

  constructor(worker: Worker, logger: Logger, onEvent: OnNodeEvent) {
    this.#worker = worker;
    this.failed = new Promise((resolve) => (this.#onFailed = resolve));
    this.ended = new Promise((resolve) => worker.once('exit', () => resolve(this.#problem)));
    this.serving = new Promise((resolve, reject) => {
      this.#onServing = resolve;
      void this.failed.then(reject);
      void this.ended.then(reject);
    });
    worker.on('message', (message: FromThread) => {
      if (message.type === 'log') logger[message.level](message.fields, message.message);
      else if (message.type === 'event') onEvent(message.event);
      else this.#received(message);
    });
    worker.on('error', (cause) => {
      const reason = `the node's worker thread has exited: ${String(cause)}`;
      this.#onFailed(new LogLogError('INTERNAL', reason, { outcome: 'unknown', cause }));
    });
  }

  async stop(): Promise<void> {
    this.#worker.postMessage(stopRequest);
    const problem = await this.ended;
    if (problem !== undefined) throw problem;
  }

  #received(message: Exclude<FromThread, { type: 'log' | 'event' }>): void {
    switch (message.type) {
      case 'serving':
        this.#onServing(message.facts);
        break;
      case 'failed':
        this.#onFailed(decodeError(message.error));
        break;
      case 'stopped':
        if (message.error !== undefined) this.#problem = decodeError(message.error);
        void this.#worker.terminate();
    }
  }
}
