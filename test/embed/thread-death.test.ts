/** The cache of keys relies on this order in Node.js: a thread counts as stopped before it loses its locks. */
import { once } from 'node:events';
import { fstatSync, statSync } from 'node:fs';
import type { WorkerOptions } from 'node:worker_threads';
import { Worker } from 'node:worker_threads';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { WorkerThread } from '../../embed/thread/worker-thread.js';

const program = `
  const { parentPort } = require('node:worker_threads');
  const descriptor = require('node:fs').openSync(process.execPath);
  setTimeout(() => parentPort.postMessage({ descriptor }), 20);
  parentPort.on('message', (death) => {
    if (death === 'an exception') throw new Error(death);
    if (death === 'an exit') process.exit(1);
    for (const kept = []; ; ) kept.push({ text: 'x'.repeat(100) });
  });`;

function isOpen(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).ino === statSync(process.execPath).ino;
  } catch {
    return false;
  }
}

for (const death of ['an exception', 'an exit', 'a lack of memory', 'its termination'])
  t.test(`a blocked parent knows that its thread has died of ${death}`, async (t) => {
    let worker = undefined as Worker | undefined;
    const resourceLimits = { maxOldGenerationSizeMb: 16 };
    const start = (options: WorkerOptions): Worker =>
      (worker = new Worker(program, { ...options, eval: true, execArgv: [], resourceLimits }));
    const thread = new WorkerThread('test', {}, quiet, start);
    if (worker === undefined) throw new Error('no thread was started');
    const [{ descriptor }] = (await once(worker, 'message')) as [{ descriptor: number }];
    t.ok(thread.isRunning);
    if (death === 'its termination') void worker.terminate();
    else worker.postMessage(death);
    while (isOpen(descriptor));
    t.notOk(thread.isRunning);
    await thread.ended;
    t.notOk(thread.isRunning);
  });
