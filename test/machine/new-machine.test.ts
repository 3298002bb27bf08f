/** A machine that is opened for the first time in an old log does not read its history. */
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { Machine } from '../../index.js';
import { HostedRecords } from '../records/hosted-records.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { JobProcess } from '../records/job-cluster.js';
import { churn, KiB, MiB, SmallCluster } from '../simulation/space/small-cluster.js';
import { add } from './machine-fixture.js';
import { appendRecord, machineArchive, machineStatus } from '../support/machine-log.js';

const archive = 's3://bucket/new';

async function withArchiveDown(
  node: { retainBytes?: number },
  fill: (small: SmallCluster) => Promise<void>,
) {
  const small = await SmallCluster.start({ node: { archive, ...node } });
  await small.run(fill(small));
  await small.cluster.clock.pass(120_000);
  const { firstOffset, archive: status } = await small.run(machineStatus(small.cluster.node('n1')));
  t.ok(firstOffset === 0 && (status?.localOffset ?? 0) > MiB, 'the history is only in the archive');
  small.cluster.objectStore(machineArchive(archive)).get = () =>
    Promise.reject(new Error('the archive was read'));
  return small;
}

t.test('the first jobs need no archive, whatever it holds, on any number of nodes', async (t) => {
  const small = await withArchiveDown({ retainBytes: 128 * KiB }, async ({ admin }) => {
    for (let i = 0; i < 40; i += 1) await appendRecord(admin, Buffer.alloc(40 * KiB));
  });
  const { cluster } = small;
  const warnings: object[] = [];
  const logger = { ...quiet, warn: (fields: object) => void warnings.push(fields) };
  const adding = [0, 1, 2, 3, 5, 8].map(async (delayMs) => {
    await cluster.sleep(delayMs);
    const client = cluster.client(`host ${delayMs}`);
    const host = new HostedRecords(client, { logger });
    return new JobProcess('host', new ProcessClock(cluster.clock, 0), client, host).add({});
  });
  const ids = (await small.run(Promise.all(adding))).flat();
  t.same(new Set(ids), new Set(['1', '2', '3', '4', '5', '6']));
  await cluster.clock.pass(20_000);
  t.same(warnings, []);
});

t.test("an application's machine skips what was reclaimed", async (t) => {
  const small = await withArchiveDown({}, (each) => churn(each.on(), 3 * MiB));
  const machine = await small.run(Machine.open(small.admin, { name: 'late', apply: add }));
  t.equal(await small.run(machine.submit('1')), 1);
});
