// A consumer group that runs the jobs of each customer in order, with retries, dead letters and a schedule.

import { open } from '@loglog/loglog';

const { streams } = await open({ directory: 'ordered-work-data' });

// The jobs of one stream run in order, and different streams run in parallel.
/** @type {(customer: string, text: string) => Promise<void>} */
const enqueue = async (customer, text) => {
  await streams.create(`jobs/${customer}`, { contentType: 'application/json' });
  await streams.append(`jobs/${customer}`, { text });
};

// Every process that makes this call is a worker. If one crashes, another takes over its jobs.
await streams.consume(
  'jobs',
  {
    prefix: 'jobs/',
    attempts: 3,
    backoffMs: 200,
    onFailure: 'skip', // after the last attempt, keep the job as a dead letter
    trim: true, // remove finished jobs
    onError: (error, job) => console.log(`${job?.path ?? 'worker'}: ${String(error)}`),
  },
  ({ path, messages, attempt }) => {
    // An append can have several jobs. If one fails, all of them are delivered again.
    for (const { text } of /** @type {{ text: string }[]} */ (messages)) {
      if (text === 'divide by zero') throw new Error(`attempt ${attempt} has no result`);
      if (text === 'send the invoice' && attempt === 1) throw new Error('the mail server is busy');
      console.log(`${path}: '${text}' is done`);
    }
  },
);

// Each tick runs in one of the processes.
await streams.schedule('report', '*/5 * * * * *', async () => {
  for await (const { path, data, error } of streams.groups.failures('jobs'))
    console.log(`report: dead letter ${String(data)} in ${path}: ${error}`);
});

await enqueue('ada', 'send the invoice');
await enqueue('bob', 'divide by zero');
await enqueue('bob', 'send the receipt');
