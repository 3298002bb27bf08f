/** The directory of `open()` in stored-release.ts: background work from 0.3.0, reclaiming from 0.4.0, jobs from 0.5.0. */
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import { spaceIn } from '../../client/checks/log-checks.js';
import type { LogLog } from '../../index.js';
import { open } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { machineLog } from '../support/machine-log.js';
import { threadAtFullSize } from '../support/sizes.js';
import { application } from '../records/application.js';
import { addBacklog, backlogOf, nextFence } from '../records/backlog.js';
import { all } from '../streams/simulated-streams.js';
import { billing, storeBillingGroup } from './billing-group.js';
import type { Release, Version } from './releases.js';
import { isAtLeast, recordsLog, withBullmq } from './releases.js';

const options = { segmentBytesMax: 256 * 1024, handleSignals: false, logger: quiet };

export interface Jobs {
  readonly backlog: string;
  readonly fence: number;
}

/** The start of the log in which `version` keeps the records of machines. */
async function firstOffsetOf({ client }: LogLog, version: Version): Promise<number> {
  const [node] = (await recordsLog(client, version).status()).nodes;
  return node?.reachable === true ? node.firstOffset : 0;
}

/** Leaves a group with one parked stream and one pending append, and a schedule. */
async function storeBackgroundWork({ streams }: LogLog): Promise<void> {
  await storeBillingGroup(streams);
  await (await streams.schedule('report', '@yearly', () => {})).close();
}

async function reclaim(loglog: LogLog, version: Version): Promise<void> {
  const { streams } = loglog;
  await until('reclaiming', async () => {
    await streams.create('scratch');
    await streams.append('scratch', Buffer.alloc(2 ** 18));
    await streams.delete('scratch');
    return (await firstOffsetOf(loglog, version)) > 0;
  });
}

export async function storeEmbedded(
  t: Test,
  release: Release,
  directory: string,
): Promise<Jobs | null> {
  const { name, library } = release;
  {
    await using loglog = await library.open({ ...options, directory });
    await storeBackgroundWork(loglog);
    if (isAtLeast(name as Version, '0.4.0')) await reclaim(loglog, name as Version);
  }
  if (!isAtLeast(name as Version, '0.5.0')) return null;
  const app = await application(t, { ...options, directory }, await withBullmq(release));
  await addBacklog(app.queue());
  const jobs = {
    backlog: JSON.stringify(await backlogOf(app.queue())),
    fence: await nextFence(app),
  };
  await app.close();
  return jobs;
}

export async function checkEmbedded(
  t: Test,
  version: Version,
  directory: string,
  jobs: Jobs | null,
): Promise<void> {
  {
    await using loglog = await open({ ...options, ...threadAtFullSize, directory });
    const { streams } = loglog;
    t.equal(
      (await firstOffsetOf(loglog, version)) > 0,
      isAtLeast(version, '0.4.0'),
      'reclaimed history',
    );
    await machineLog(loglog.client).end();
    const { reclaims } = spaceIn(await machineLog(loglog.client).status()) ?? {};
    t.equal(reclaims, isAtLeast(version, '0.4.0'), 'older data is reclaimed only on request');
    t.match(await streams.groups.list(), [{ name: 'billing', parked: 1 }, { name: 'report' }]);
    t.match(await all(streams.groups.failures('billing')), [{ error: /card declined/ }]);
    await streams.groups.retry('billing');
    const delivered: string[] = [];
    await streams.consume('billing', billing, ({ data }) => delivered.push(data.toString()));
    await until('the deliveries', () => delivered.length >= 2);
    t.same(delivered.toSorted(), [', second', 'first of orders/bad']);
  }
  if (jobs === null) return;
  const app = await application(t, { ...options, ...threadAtFullSize, directory });
  t.equal(JSON.stringify(await backlogOf(app.queue())), jobs.backlog);
  t.ok((await nextFence(app)) > jobs.fence);
}
