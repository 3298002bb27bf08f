/** Starts and stops the worker thread of a node, in which an application that computes does not delay it. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { WorkerOptions } from 'node:worker_threads';
import { Worker, workerData } from 'node:worker_threads';
import type { Logger } from '../../common/logger.js';
import { isTerminating } from '../../common/termination.js';
import { LogLogError } from '../../proto/errors.js';
import { errorIn } from '../link/link.js';
import { explainMissingModule, isMissingModule, missingEntryPoint } from './incomplete-package.js';
import type { FromThread, StopRequest, ThreadData } from './thread-messages.js';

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
    if (!isMissingModule(error)) throw error;
    cause = error;
  }
  throw missingEntryPoint(program, cause);
}

export type ThreadNews = Exclude<FromThread, { type: 'log' | 'stopped' }>;

export class WorkerThread {
  /** Resolves when the thread is gone, with the reason if it has crashed, could not start, or could not close everything. */
  readonly ended: Promise<LogLogError | undefined>;
  readonly #worker: Worker;

  constructor(
    name: string,
    task: ThreadData['loglogTask'],
    logger: Logger,
    onNews: (news: ThreadNews) => void,
  ) {
    const worker = (this.#worker = startWorker({
      name: `loglog ${name}`,
      workerData: { loglogTask: task } satisfies ThreadData,
      transferList: 'relayPort' in task ? [task.port, task.relayPort] : [task.port],
      // A loader or a debugger of the application is not meant for the node.
      execArgv: [],
      resourceLimits: { maxYoungGenerationSizeMb },
    }));
    let problem: LogLogError | undefined;
    this.ended = new Promise((resolve) => worker.once('exit', () => resolve(problem)));
    worker.on('message', (message: FromThread) => {
      if (message.type === 'log') return logger[message.level](message.fields, message.message);
      if (message.type !== 'stopped') return onNews(message);
      problem = message.error && errorIn(message.error);
      void worker.terminate();
    });
    worker.on('error', (cause) => {
      const reason = `the node's worker thread has exited: ${String(cause)}`;
      problem = explainMissingModule(
        new LogLogError('INTERNAL', reason, { outcome: 'unknown', cause }),
      );
    });
  }

  stop(): void {
    this.#worker.postMessage({ isTerminating: isTerminating() } satisfies StopRequest);
  }
}

/** Node.js runs the preloads of NODE_OPTIONS in every thread, so each node would start another. */
export function checkNotInNodeThread(): void {
  if (!('loglogTask' in Object(workerData))) return;
  throw new LogLogError(
    'CONFIG_INVALID',
    "a module that NODE_OPTIONS preloads also runs in the node's worker thread; start the node only if isMainThread",
  );
}
