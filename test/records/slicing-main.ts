/**
 * Runs two jobs and holds a lock while it computes in slices of a third of their leases, and prints what happened:
 * node slicing-main.js (immediate|timer) OPTIONS_OF_OPEN
 */
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { deferred } from '../../common/call-scope.js';
import { application, bulkOf } from './application.js';

const [yielding, options = ''] = process.argv.slice(2);
const leaseMs = 3000;
const app = await application({ teardown() {} }, JSON.parse(options) as object);
const [queue, events] = [app.queue(), [] as string[]];
const [started, computed, completed] = [deferred<void>(), deferred<void>(), deferred<void>()];
await queue.addBulk(bulkOf(2));
for (let count = 0; count < 2; count += 1) {
  const handler = async (): Promise<void> => {
    if (events.push('started') === 2) started.resolve();
    await computed.promise;
  };
  app
    .worker(handler, { lockDuration: leaseMs, stalledInterval: 1000 })
    .on('error', ({ message }) => events.push(message))
    .on('completed', () => events.push('completed') >= 4 && completed.resolve());
}
await started.promise;
const hasLock = await app.loglog.locks.request('name', { leaseMs }, async ({ signal }) => {
  for (let slice = 0; slice < 7; slice += 1) {
    await (yielding === 'timer' ? sleep(0) : nextTurn());
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, leaseMs / 3);
  }
  return !signal.aborted;
});
computed.resolve();
await completed.promise;
await app.close();
console.log(JSON.stringify({ events, hasLock }));
