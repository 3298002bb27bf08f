/** A worker without a signal handler of its own. Its argument is the data directory. */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { application, bulkOf } from './application.js';

const [directory = ''] = process.argv.slice(2);
const app = await application({ teardown() {} }, { directory, handleSignals: true });
await app.queue().addBulk(bulkOf(3));
const worker = app.worker(() => sleep(3000));
await once(worker, 'active');
process.kill(process.pid, 'SIGTERM');
