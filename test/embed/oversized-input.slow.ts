/** Input far beyond a limit is refused with that limit, before it is copied or encoded. */
import t from 'tap';
import { Machine } from '../../index.js';
import { batchEntriesMax } from '../../proto/limits.js';
import { application } from '../records/application.js';

const mebibyte = 2 ** 20;
const app = await application(t);
const { client, streams } = app.loglog;
const [queue, flows] = [app.queue(), app.flows()];
const machine = await Machine.open(client, { name: 'counter', apply() {} });
const hugeBytes = Buffer.alloc(64 * mebibyte, 'a');
const huge = hugeBytes.toString('latin1');
const large = huge.slice(0, mebibyte);

const calls: Readonly<Record<string, readonly [RegExp, () => Promise<unknown>]>> = {
  entry: [/at most 16777215 bytes/, () => client.append(huge)],
  'entry with a key': [/at most 16777215 bytes/, () => client.append(hugeBytes, { key: 'a' })],
  batch: [/at most 16777219 bytes/, () => client.append(Array<string>(100).fill(large))],
  'number of entries': [
    /at most 1048576 entries/,
    () => client.append(Array<string>(batchEntriesMax + 1).fill('a'.repeat(40))),
  ],
  token: [/at most 64 bytes/, () => client.append('a', { token: huge })],
  command: [/at most 16777215 bytes/, () => machine.submit(hugeBytes)],
  'stream data': [/limit is 15728640/, () => streams.append('a', hugeBytes)],
  'stream path': [/limit of 1024 bytes/, () => streams.inspect(huge)],
  'listed prefix': [/at most 3072 characters/, () => streams.list({ prefix: huge }).next()],
  'quoted value': [
    /got text of 67108864 characters$/,
    () => streams.append('a', 'b', { expect: huge }),
  ],
  'job name': [/name may have at most 131072 bytes/, () => queue.add(huge, {})],
  'job data': [/data may have at most 4194304 bytes/, () => queue.add('a', huge.slice(0, 2 ** 24))],
  'job to read': [/id may have at most/, () => queue.getJob(huge)],
  flow: [
    /at most 15728640 bytes/,
    () => {
      const job = { name: 'a', queueName: 'jobs', data: large };
      return flows.add({ ...job, children: Array.from({ length: 20 }, () => job) });
    },
  ],
};

for (const [name, [message, call]] of Object.entries(calls)) {
  await t.test(name, async (t) => {
    const before = process.memoryUsage().arrayBuffers;
    const refused = call();
    const copiedBytes = process.memoryUsage().arrayBuffers - before;
    await t.rejects(refused, { message, outcome: 'none' });
    t.ok(copiedBytes < 16 * mebibyte, `${copiedBytes} bytes were copied`);
  });
}

await machine.close();
