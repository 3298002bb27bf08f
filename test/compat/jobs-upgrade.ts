/** Jobs and locks on data and nodes of 0.4.0, which reclaims the log but does not know them. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client, Streams } from '../../index.js';
import { open } from '../../index.js';
import { createBackend } from '../../records/jobs/bullmq/index.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { sized } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Application } from '../records/application.js';
import { application } from '../records/application.js';
import { addBacklog, backlogOf, churnUntilReclaimed, nextFence } from '../records/backlog.js';
import { all } from '../streams/simulated-streams.js';
import type { Release } from './releases.js';
import { current } from './releases.js';
import { lead, switchNode } from './rolling-restart.js';
import { patient } from './shop.js';

const flags = ['--streams', '127.0.0.1:0', '--segment-bytes', '256KiB'];
const mebibyte = 2 ** 20;
const json = { contentType: 'application/json' };

/** A leader looks for reclaimable segments every second. */
const reclaimerRoundsMs = 2500;

async function ordersIn(streams: Streams): Promise<number[]> {
  return (await all(streams.read<number>('orders'))).flatMap(({ messages }) => messages);
}

async function churn(streams: Streams, bytes = mebibyte): Promise<void> {
  await streams.create('scratch');
  await streams.append('scratch', Buffer.alloc(bytes));
  await streams.delete('scratch');
}

async function isReclaimed(client: Client, offset: number): Promise<boolean> {
  const { nodes } = await client.status();
  return nodes.every((node) => node.reachable && node.firstOffset > offset);
}

/** Leaves only the cursor of the jobs to protect their entries. While it holds the log, a snapshot takes 64 MiB. */
async function supersedeLog(client: Client, streams: Streams): Promise<void> {
  const { end } = await client.end();
  await until('a snapshot of the streams', async () => {
    await churn(streams, 2 * mebibyte);
    return ((await client.cursor('machine/streams').position()) ?? 0) > end + 4 * mebibyte;
  });
  await sleep(reclaimerRoundsMs);
}

export async function refusesJobs(t: Test, previous: Release): Promise<void> {
  const cluster = await ProcessCluster.plan(t, 1, flags);
  await cluster.start(previous.program);
  await using loglog = await open({ cluster: cluster.addresses, handleSignals: false });
  const refusal = { code: 'UNAVAILABLE', outcome: 'none', message: /0\.5\.0 or later/ };
  const lock = loglog.locks.request('name', () => {});
  await Promise.all([t.rejects(createBackend(loglog), refusal), t.rejects(lock, refusal)]);
  await t.resolves(loglog.streams.create('orders'));
}

export async function keepsJobsEmbedded(t: Test, previous: Release): Promise<void> {
  const directory = await temporaryDirectory(t);
  const options = { directory, segmentBytesMax: 2 * mebibyte, handleSignals: false, logger: quiet };
  {
    await using old = await previous.library.open(options);
    await old.streams.create('orders', json);
    await old.streams.append('orders', [1, 2]);
    for (let round = 0; round < 6; round++) await churn(old.streams);
    await until('reclaiming', () => isReclaimed(old.client, 0));
  }
  const upgraded = await application(t, options);
  t.same(await ordersIn(upgraded.loglog.streams), [1, 2]);
  await addBacklog(upgraded.queue());
  const [backlog, fence] = [await backlogOf(upgraded.queue()), await nextFence(upgraded)];
  await upgraded.close();
  {
    await using old = await previous.library.open(options);
    await old.streams.append('orders', [3]);
    await supersedeLog(old.client, old.streams);
  }
  // The store would hide a loss from the log.
  await rm(join(directory, 'jobs'), { recursive: true });
  const again = await application(t, options);
  t.same(await backlogOf(again.queue()), backlog, 'jobs that no snapshot has covered');
  t.same(await ordersIn(again.loglog.streams), [1, 2, 3]);
  t.ok((await nextFence(again)) > fence);
}

/** Calls `write` with 0, 1, … while `work` runs, and returns those numbers. */
export async function underLoad(
  write: (value: number) => Promise<unknown>,
  work: () => Promise<void>,
): Promise<number[]> {
  const values: number[] = [];
  let isOver = false;
  const load = async (): Promise<void> => {
    for (; !isOver; await sleep(sized(250, 50))) {
      await write(values.length);
      values.push(values.length);
    }
  };
  await Promise.all([load(), work()].map((task) => task.finally(() => (isOver = true))));
  return values;
}

interface Site {
  readonly cluster: ProcessCluster;
  readonly client: Client;
  /** Of an application that stays on 0.4.0. */
  readonly streams: Streams;
}

/** Uses jobs from the first upgraded node onward. Returns the values of those that were completed. */
async function upgradeWithJobs(t: Test, { cluster, client }: Site, app: Application) {
  const work = app.queue('jobs');
  const worker = app.worker(async () => {});
  const added = await underLoad(
    (value) => work.add('job', value),
    async () => {
      await lead(cluster, client, 'n2');
      await churnUntilReclaimed(client, app.queue('scratch'));
      t.pass('a leader of 0.4.0 reclaims the entries of jobs, and its nodes keep running');
      for (const id of ['n2', 'n3']) await switchNode(cluster, client, id, current);
    },
  );
  await until('the jobs', async () => (await work.getJobCountByTypes('waiting', 'active')) === 0);
  await worker.close();
  return added;
}

async function rollBackAndForth(t: Test, site: Site, previous: Release): Promise<void> {
  const { cluster, client, streams } = site;
  for (const id of cluster.ids) await switchNode(cluster, client, id, previous);
  const { end } = await client.end(patient);
  for (let round = 0; round < 3; round++) await churn(streams);
  await sleep(reclaimerRoundsMs);
  t.notOk(await isReclaimed(client, end), 'a rollback reclaims no space');
  // The store would hide a loss from the log.
  await rm(join(cluster.process('n1').plan.directory, 'jobs'), { recursive: true });
  await switchNode(cluster, client, 'n1', current);
  await until('one upgraded node to resume reclaiming', () => isReclaimed(client, end));
}

export async function rollsWithJobs(t: Test, previous: Release): Promise<void> {
  const cluster = await ProcessCluster.plan(t, 3, flags);
  await cluster.start(previous.program);
  await using client = await previous.library.connect(cluster.addresses, patient);
  await using streams = await previous.library.Streams.open(client, { replica: false });
  const site = { cluster, client, streams };
  await streams.create('orders', json);
  const append = (sequence: number) =>
    streams.append('orders', [sequence], { producer: { id: 'shop', epoch: 0, sequence } });

  const orders = await underLoad(append, async () => {
    await switchNode(cluster, client, 'n1', current);
    const app = await application(t, { cluster: cluster.addresses, logger: quiet });
    const [queue, work] = [app.queue('backlog'), app.queue()];
    await addBacklog(queue);
    const [backlog, fence] = [await backlogOf(queue), await nextFence(app)];
    const added = await upgradeWithJobs(t, site, app);
    const check = async (what: string): Promise<void> => {
      const completed = (await work.getCompleted()).map(({ data }) => data as number);
      t.same([await backlogOf(queue), completed.sort((a, b) => a - b)], [backlog, added], what);
      t.ok((await nextFence(app)) > fence);
    };
    await check('after the upgrade');
    await rollBackAndForth(t, site, previous);
    await check('after a rollback, from the log');
    await switchNode(cluster, client, 'n2', current);
    await cluster.process('n1').stop();
    await check('from a store that is older than the log');
  });
  t.same(await ordersIn(streams), orders);
}
