/** A worker thread's side of worker-thread.ts. Only the program of such a thread may import this module. */
import { parentPort, workerData } from 'node:worker_threads';
import { Scope } from '../../common/call-scope.js';
import type { Logger } from '../../common/logger.js';
import { kindOf } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { noteTermination } from '../../common/termination.js';
import { exitNotice } from '../../common/thread-exit.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import { packageVersion } from '../../proto/generated.js';
import { compareReleases, describedRelease, oldestRelease } from '../../proto/versions.js';
import type { Link } from '../link/link.js';
import { plainError } from '../link/link.js';
import { portLink } from '../link/port-link.js';
import { explainMissingModule } from './incomplete-package.js';
import type { StopRequest, ThreadData, ThreadReport } from './worker-thread.js';

/** Further log records are dropped, like those that a blocked stderr cannot take. */
const unwrittenRecordsMax = 10_000;

const task = (workerData as ThreadData).loglogTask;

export const logger: Logger = {
  debug: logAt('debug'),
  info: logAt('info'),
  warn: logAt('warn'),
  error: logAt('error'),
};

/**
 * Runs the thread's program with each task and link of `WorkerThread`. `stopping` aborts when the parent calls `stop`. A
 * failure makes the parent terminate the thread.
 */
export function runThread(
  program: (task: never, link: Link<object, never>, stopping: AbortSignal) => Promise<void>,
): void {
  const run = (given: ThreadData['loglogTask']): Scope => {
    const scope = new Scope(systemClock, 'the thread', {});
    const start = async (): Promise<void> => {
      checkParent(given.release);
      await program(given as never, portLink(given.port), scope.signal);
    };
    start().catch((error: unknown) =>
      report({ type: 'stopped', error: plainError(explainMissingModule(asLogLogError(error))) }),
    );
    return scope;
  };
  let running = run(task);
  parentPort?.on('message', (request: ThreadData | StopRequest | typeof exitNotice) => {
    if (request === exitNotice) return;
    if ('loglogTask' in request) return void (running = run(request.loglogTask));
    if (request.isTerminating) noteTermination();
    running.abort(new LogLogError('SHUTTING_DOWN', 'the node has stopped'));
  });
}

/** A node would upgrade the data for a process that it cannot serve, and whose release could then no longer open it. */
function checkParent(release: string | undefined): void {
  if (compareReleases(release, oldestRelease) >= 0) return;
  const message = `this process runs ${describedRelease(release)}, but ${packageVersion} has been installed since it started; stop all processes, and start them with the new release`;
  throw new LogLogError('PROTOCOL_VERSION', message);
}

export function report(message: ThreadReport): void {
  parentPort?.postMessage(message);
}

function logAt(level: keyof Logger): Logger['info'] {
  const { unwrittenRecords } = task;
  return (fields, message) => {
    if (unwrittenRecords !== undefined) {
      if (Atomics.load(unwrittenRecords, 0) >= unwrittenRecordsMax) return;
      Atomics.add(unwrittenRecords, 0, 1);
    }
    const plain = Object.entries(fields).map(([name, value]) => [name, withoutCause(value)]);
    report({
      type: 'log',
      level,
      kind: kindOf(fields),
      fields: Object.fromEntries(plain),
      message,
    });
  };
}

/** The cause of an error may hold functions, which cannot be sent to another thread. */
function withoutCause(value: unknown): unknown {
  if (!(value instanceof Error)) return value;
  const { message, stack } = value;
  return Object.assign(new Error(message), { stack });
}
