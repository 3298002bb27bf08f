/** An application of `jobs.slow.ts` whose job handler and lock callback never settle: node hanging-main.js ADDRESS */
import { setDefaultBackendFactory, Worker } from 'bullmq';
import { quiet } from '../../../common/logger.js';
import { open } from '../../../index.js';
import { createBackend } from '../../../records/jobs/bullmq/index.js';

const loglog = await open({ cluster: process.argv.slice(2), logger: quiet });
setDefaultBackendFactory(await createBackend(loglog));
const options = { connection: {}, name: 'hanging', lockDuration: 3000 };
new Worker('jobs', () => new Promise(() => {}), options).on('error', () => {});
process.on('disconnect', () => process.exit());
const lease = { leaseMs: 3000 };
await loglog.locks.request('migrate', lease, () =>
  loglog.locks.request('migrate', lease, () => {}),
);
