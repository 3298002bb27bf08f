/** An operator removes the cursor of the jobs, as release 0.4.0 suggests after a rollback. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { HostedRecords } from './hosted-records.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';
import { MemoryStateDisk } from '../../testing/memory-state-disk.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { firstSeed } from '../support/seeds.js';
import { JobProcess, queue } from './job-cluster.js';
import { contentOf } from './store-invariants.js';
import { trimPastCursors } from '../support/trim-past-cursors.js';
import { appendRecord, machineLog } from '../support/machine-log.js';

const lost = { code: 'UNAVAILABLE', message: /may be the last copy.*move jobs\/ out/ };

/** The nodes run without a job store, as in 0.4.0, except while a host is open. */
async function startWithJob() {
  const node = { segmentBytesMax: 64 * 1024 };
  const cluster = await SimulatedCluster.start({ seed: firstSeed, node });
  const { clock } = cluster;
  const client = cluster.client();
  const warnings: string[] = [];
  const logger = { ...quiet, warn: (fields: object) => void warnings.push(JSON.stringify(fields)) };
  const startHost = (files: { disk?: MemoryStateDisk } = {}) => {
    const store = () => KeyValueStore.open((files.disk = new MemoryStateDisk(clock, files.disk)));
    const host = new HostedRecords(client, { logger, store });
    const process = new JobProcess('host', new ProcessClock(clock, 0), client, host);
    return {
      files,
      process,
      content: async () => contentOf(await clock.run(store())),
      hasJob: async () => (await clock.run(process.read('job', { queue, id: '1' }))) !== null,
      close: () => clock.run(host.close()),
    };
  };
  const first = startHost();
  await clock.run(first.process.add({}));
  await clock.pass(20_000);
  const cursor = client.cursor('machine/loglog/jobs');
  const end = async (): Promise<number> => (await clock.run(machineLog(client).end())).end;
  const changes = {
    removed: () => clock.run(cursor.remove()),
    moved: async () => clock.run(cursor.save(await end())),
    async trimmed() {
      for (let i = 0; i < 5; i += 1) await clock.run(appendRecord(client, Buffer.alloc(40_000)));
      await clock.run(trimPastCursors(machineLog(client)));
      await clock.pass(100);
    },
  };
  const position = () => clock.run(cursor.position());
  return { clock, warnings, first, startHost, changes, position };
}

for (const change of ['removed', 'moved'] as const) {
  t.test(`a running replica repairs a ${change} cursor, and warns once`, async (t) => {
    const { clock, warnings, first, startHost, changes, position } = await startWithJob();
    t.same(warnings, []);
    await changes[change]();
    await clock.pass(20_000);
    await first.close();
    t.ok(await position());
    t.ok(await startHost().hasJob(), 'a replica without a store has the job');
    t.equal(warnings.length, 1);
    t.match(warnings[0], /was removed or moved/);
  });

  t.test(`a host repairs a ${change} cursor at startup, before jobs are used`, async (t) => {
    const { clock, first, startHost, changes, position } = await startWithJob();
    await first.close();
    await changes[change]();
    startHost(first.files);
    await clock.pass(4000);
    t.ok(await position());
    t.ok(await startHost().hasJob());
  });
}

for (const steps of [
  ['trimmed'],
  ['removed', 'trimmed'],
  ['removed', 'trimmed', 'moved'],
] as const) {
  t.test(`the last copy is kept and not served: cursor ${steps.join(', ')}`, async (t) => {
    const { clock, warnings, first, startHost, changes } = await startWithJob();
    await first.close();
    const content = await first.content();
    for (const step of steps) await changes[step]();
    const upgraded = startHost(first.files);
    await clock.pass(1000);
    t.match(warnings[0], lost.message, 'it is reported before jobs are used');
    await t.rejects(upgraded.hasJob(), lost);
    await upgraded.close();
    t.same(await upgraded.content(), content);
    await changes.moved();
    t.equal(await startHost().hasJob(), false, 'the remedy starts without the jobs');
  });
}

t.test('an outdated store is rebuilt when another replica has repaired the cursor', async (t) => {
  const { first, startHost, changes } = await startWithJob();
  await startHost().hasJob();
  await first.close();
  await changes.removed();
  await changes.trimmed();
  t.ok(await startHost(first.files).hasJob());
});
