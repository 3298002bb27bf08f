/** An application that uses every feature of LogLog with default options, as a member or as a remote client. */
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type * as BullMq from 'bullmq';
import type * as Package from '../../index.js';
import type * as Backend from '../../records/jobs/bullmq/index.js';
import { importFrom } from '../checkout.js';
import type { Caller, CallerPlan } from './caller.js';
import { addressesOf } from './caller.js';
import type { Meter } from './meter.js';
import { commonFeatures, features } from './meter.js';

export async function openLogLog(plan: CallerPlan): Promise<Package.LogLog> {
  const { member, servers, checkout, electionTimeoutMs } = plan;
  const { open } = (await importFrom(checkout, '@loglog/loglog')) as typeof Package;
  if (member === undefined) return open({ cluster: addressesOf(plan) });
  return open({
    id: member.id,
    directory: join(member.directory, 'data'),
    listen: `${member.host}:${member.port}`,
    peers: Object.fromEntries(servers.map(({ id, host, peerPort }) => [id, `${host}:${peerPort}`])),
    insecure: true,
    ...(electionTimeoutMs !== undefined && { electionTimeoutMs }),
  });
}

export function loglogCaller(loglog: Package.LogLog, plan: CallerPlan): Caller {
  return {
    async start(meter, load) {
      useKeys(loglog, plan, meter);
      if (load === 'common') return meter.untilRunning(commonFeatures);
      await Promise.all(
        [useLog, useStreams, useLock, useJobs].map((use) => use(loglog, plan, meter)),
      );
      await meter.untilRunning(features);
    },
    // With a key, the data reaches the followers only through the leader.
    fill: (data) => loglog.client.append(data, { key: data.toString('hex', 0, 16) }),
    async leader() {
      const nodes = (await loglog.client.status()).nodes.filter((node) => node.reachable);
      const leader = nodes.find(({ role }) => role === 'leader');
      if (leader?.nodes.filter(({ votes }) => votes).length !== plan.servers.length)
        throw new Error('the cluster has no leader, or not all nodes vote');
      return { id: leader.nodeId, term: leader.term };
    },
  };
}

async function useLog(
  { client }: Package.LogLog,
  { name }: CallerPlan,
  meter: Meter,
): Promise<void> {
  let { end: from } = await client.end();
  meter.repeat(() => client.append(`${name} ${performance.now()}`), 'append');
  meter.repeat(async () => {
    for await (const { data, end } of client.read({ from, follow: true })) {
      const [author, sentMs] = data.toString('latin1', 0, 64).split(' ');
      if (author === name) meter.mark('follow', Number(sentMs));
      from = end;
    }
  });
}

async function useStreams(
  { streams }: Package.LogLog,
  { name }: CallerPlan,
  meter: Meter,
): Promise<void> {
  const path = `${name}/events`;
  await streams.create(path, { contentType: 'application/json' });
  meter.repeat(() => streams.append(path, { sentMs: performance.now() }));
  meter.repeat(async () => {
    for await (const { messages } of streams.read<{ sentMs: number }>(path, { follow: true }))
      for (const { sentMs } of messages) meter.mark('stream', sentMs);
  });
  await streams.consume<{ sentMs: number }>(name, { prefix: `${name}/` }, ({ messages }) => {
    for (const { sentMs } of messages) meter.mark('group', sentMs);
  });
}

function useKeys({ keys }: Package.LogLog, { name }: CallerPlan, meter: Meter): void {
  meter.repeat(() => keys.set(name, performance.now()).then(() => keys.get(name)), 'keys');
  meter.repeat(async () => {
    for await (const { value } of keys.watch(name)) meter.mark('watch', Number(value));
  });
}

async function useLock(
  { locks }: Package.LogLog,
  { name }: CallerPlan,
  meter: Meter,
): Promise<void> {
  await new Promise<void>((onHeld) =>
    meter.repeat(() =>
      locks.request(name, ({ signal }) => {
        onHeld();
        return meter.hold(once(signal, 'abort'));
      }),
    ),
  );
}

async function useJobs(
  loglog: Package.LogLog,
  { name, checkout }: CallerPlan,
  meter: Meter,
): Promise<void> {
  const bullmq = createRequire(join(checkout, 'package.json'))('bullmq') as typeof BullMq;
  const backend = (await importFrom(checkout, '@loglog/loglog/bullmq')) as typeof Backend;
  bullmq.setDefaultBackendFactory(await backend.createBackend(loglog));
  const options = { connection: {} };
  const queue = new bullmq.Queue<number>(name, options);
  const worker = new bullmq.Worker<number>(
    name,
    async ({ data }) => meter.mark('job', data),
    options,
  );
  worker.on('error', (error) => meter.fail(error));
  meter.repeat(() => queue.add('job', performance.now()));
}
