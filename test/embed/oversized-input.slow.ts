/** Input far beyond a limit is refused with that limit, before it is copied or encoded. */
import t from 'tap';
import { Machine, open } from '../../index.js';
import { batchEntriesMax } from '../../proto/limits.js';
import { encodeFrame } from '../../streams/socket-io/encoding.js';
import { application } from '../records/application.js';

const mebibyte = 2 ** 20;
const app = await application(t);
const { client, streams, keys, locks } = app.loglog;
const [queue, flows] = [app.queue(), app.flows()];
const storedJob = await queue.add('a', {});
const machine = await Machine.open(client, { name: 'counter', apply() {} });
const hugeBytes = Buffer.alloc(64 * mebibyte, 'a');
const huge = hugeBytes.toString('latin1');
const large = huge.slice(0, mebibyte);
/** Its JSON text would have 5 GB. */
const wide = Array<string>(5000).fill(large);
const nothing = () => undefined;
const tooLong = /is too long: it has 67108864 characters/;

const calls: Readonly<Record<string, readonly [RegExp, () => Promise<unknown>]>> = {
  entry: [/at most 16777215 bytes/, () => client.append(huge)],
  'entry with a key': [/at most 16777215 bytes/, () => client.append(hugeBytes, { key: 'a' })],
  batch: [/at most 16777219 bytes/, () => client.append(Array<string>(100).fill(large))],
  'number of entries': [
    /at most 1048576 entries/,
    () => client.append(Array<string>(batchEntriesMax + 1).fill('a'.repeat(40))),
  ],
  token: [/at most 64 bytes/, () => client.append('a', { token: huge })],
  'idempotency key': [/1 to 256 bytes/, () => client.append('a', { key: huge })],
  'producer name': [/1 to 256 bytes/, async () => client.writer({ producer: huge })],
  'node to read': [tooLong, async () => client.read({ node: huge })[Symbol.asyncIterator]().next()],
  'next leader': [tooLong, () => client.transfer(huge)],
  member: [tooLong, () => client.changeMembers({ type: 'add', id: 'n2', address: huge })],
  'node of a log': [tooLong, () => client.logs.create('a', { nodes: [huge] })],
  'node ID': [tooLong, () => open({ temporary: true, id: huge })],
  archive: [tooLong, () => open({ temporary: true, archive: huge })],
  'time zone': [tooLong, () => streams.schedule('a', '* * * * *', nothing, { timeZone: huge })],
  'JSON message': [
    /over 62914560 bytes, and the limit is 15728640/,
    () => streams.append('a', wide),
  ],
  'bytes in a JSON message': [/limit is 15728640/, () => streams.append('a', { hugeBytes })],
  'state of a reducer': [
    /at most 1048576 bytes/,
    () =>
      open({ temporary: true, reducers: { 'a/': { version: 1, initial: wide, reduce: nothing } } }),
  ],
  key: [/1 to 1024 bytes/, () => keys.get(huge)],
  value: [/at most 1048576 bytes/, () => keys.set('a', wide)],
  'bytes in a JSON value': [/at most 1048576 bytes/, () => keys.set('a', { hugeBytes } as never)],
  lock: [/1 to 1024 bytes/, () => locks.request(huge, nothing)],
  'Socket.IO packet': [/limit is 8388608/, async () => encodeFrame({ wide })],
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
  'new job data': [/data may have at most 4194304 bytes/, () => storedJob.updateData(wide)],
  progress: [/progress may have at most 131072 bytes/, () => storedJob.updateProgress(wide)],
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
    const peakKiB = process.resourceUsage().maxRSS;
    const refused = call();
    const copiedBytes = process.memoryUsage().arrayBuffers - before;
    await t.rejects(refused, { message, outcome: 'none' });
    t.ok(copiedBytes < 16 * mebibyte, `${copiedBytes} bytes were copied`);
    const addedKiB = process.resourceUsage().maxRSS - peakKiB;
    t.ok(addedKiB < 192 * 1024, `the peak memory grew by ${addedKiB} KiB`);
  });
}

await machine.close();
