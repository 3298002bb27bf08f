// A job queue with leases, retries and dead letters.
//
// A worker takes a job for a while. If it finishes, the job is gone. If it fails or dies, another worker gets the job,
// and after three attempts the job is set aside for a person to look at.

import { Machine, Node } from '@loglog/loglog';

const attemptsMax = 3;

/**
 * Jobs are ordered by their keys: `ready/ID`, `leased/DEADLINE/ID` and `dead/ID`.
 * @typedef {{ id: string, text: string, attempts: number }} Job
 * @param {import('@loglog/loglog').Command} command
 * @returns {Job | null}
 */
function apply({ command, time, offset, store }) {
  const { type, text, lease, leaseMs } = JSON.parse(command.toString());
  const now = time.getTime();
  /** @param {Job} job */
  const again = (job) =>
    store.set(`${job.attempts < attemptsMax ? 'ready' : 'dead'}/${job.id}`, job);

  // Leases that have run out: their workers are gone.
  for (const [key, job] of store.entries({ prefix: 'leased/', to: `leased/${padded(now)}` })) {
    store.delete(key);
    again(/** @type {Job} */ (job));
  }
  if (type === 'expire') return null;
  if (type === 'add') {
    const job = { id: padded(offset), text, attempts: 0 };
    store.set(`ready/${job.id}`, job);
    return job;
  }
  if (type === 'take') {
    const [next] = store.entries({ prefix: 'ready/', limit: 1 });
    if (next === undefined) return null;
    const job = /** @type {Job} */ (next[1]);
    const taken = {
      ...job,
      attempts: job.attempts + 1,
      lease: `${padded(now + leaseMs)}/${job.id}`,
    };
    store.delete(next[0]);
    store.set(`leased/${taken.lease}`, taken);
    return taken;
  }
  // Whoever comes too late has no lease any more: somebody else has the job.
  const leased = /** @type {Job | undefined} */ (store.get(`leased/${lease}`));
  if (leased === undefined) return null;
  store.delete(`leased/${lease}`);
  if (type === 'fail') again(leased);
  return leased;
}

/** @param {number} number */
function padded(number) {
  return String(number).padStart(16, '0');
}

const node = await Node.start({ id: 'n1', clusterName: 'jobs', directory: 'job-queue-data' });
/** @type {Machine<any>} */
const queue = await Machine.open(node, { name: 'jobs', apply });
/** @param {object} command */
const submit = (command) => queue.submit(JSON.stringify(command));

/** @param {string} prefix */
const firstKey = (prefix) => [...queue.store.entries({ prefix, limit: 1 })][0]?.[0];

/** Only a command can expire a lease, so this submits one when the earliest lease is due. */
async function expireLeases() {
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  let isOpen = true;
  const schedule = () => {
    clearTimeout(timer);
    const deadline = isOpen ? firstKey('leased/')?.split('/')[1] : undefined;
    if (deadline === undefined) return;
    // By the leader's clock, the lease may not be due yet.
    const expire = () => void submit({ type: 'expire' }).then(schedule, schedule);
    timer = setTimeout(expire, Math.max(10, Number(deadline) - Date.now()));
  };
  for await (const _ of queue.watch({ prefix: 'leased/' })) schedule();
  isOpen = false;
  clearTimeout(timer);
}

/**
 * Sleeps until a job is ready, whichever node has added it. A real worker would not stop when the queue is empty.
 * @param {string} name
 * @param {(text: string) => void} work
 */
async function worker(name, work) {
  for await (const _ of queue.watch({ prefix: 'ready/' })) {
    if (firstKey('ready/') !== undefined) await runJob(name, work);
    else if (firstKey('leased/') === undefined) return;
  }
}

/**
 * @param {string} name
 * @param {(text: string) => void} work
 */
async function runJob(name, work) {
  const job = await submit({ type: 'take', leaseMs: 30_000 });
  if (job === null) return;
  try {
    work(job.text);
    const isMine = (await submit({ type: 'done', lease: job.lease })) !== null;
    console.log(`${name}: ${job.text} ${isMine ? 'is done' : 'took too long'}`);
  } catch (error) {
    console.log(`${name}: ${job.text} has failed: ${/** @type {Error} */ (error).message}`);
    await submit({ type: 'fail', lease: job.lease });
  }
}

for (const text of ['send the invoice', 'divide by zero']) await submit({ type: 'add', text });

// Anna takes the first job, and dies before she has done it.
const lost = await submit({ type: 'take', leaseMs: 500 });
console.log(`anna: takes '${lost.text}', and is never seen again`);

const expiring = expireLeases();
await worker('bert', (text) => {
  if (text === 'divide by zero') throw new Error('no result');
});
for (const [, job] of queue.store.entries({ prefix: 'dead/' })) {
  console.log(`set aside: ${/** @type {Job} */ (job).text}`);
}

await queue.close();
await expiring;
await node.stop();
