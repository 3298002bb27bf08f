/**
 * The real Prometheus scrapes a cluster, evaluates the alert rules, and answers what the dashboard asks. It is
 * skipped on machines without the program `prometheus`.
 */
import { spawn, spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Queue } from 'bullmq';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { Streams } from '../../../index.js';
import { createBackend } from '../../../records/jobs/bullmq/index.js';
import { internal } from '../../../client/internal.js';
import { RecordHost } from '../../../records/service/record-host.js';
import { openRecords } from '../../../records/open-records.js';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';
import { freeBasePort } from '../../support/ports.js';
import { owned } from '../../support/processes.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { repositoryRoot } from '../../project/repository.js';
import { failOn } from '../../streams/failed-groups.js';
import { dashboardQueries } from './metrics.js';

const isThere = spawnSync('prometheus', ['--version']).status === 0;
const skip = isThere ? false : 'Prometheus is not installed';

interface Rule {
  readonly name: string;
  readonly health: string;
  readonly lastError?: string;
  readonly state: string;
  readonly alerts: readonly { readonly annotations: { readonly summary: string } }[];
}

async function startPrometheus(t: Test, targets: readonly (string | undefined)[]) {
  const directory = await temporaryDirectory(t);
  const config = join(directory, 'prometheus.yml');
  // JSON is YAML.
  const settings = {
    global: { scrape_interval: '1s', evaluation_interval: '1s' },
    rule_files: [join(repositoryRoot, 'deploy', 'alerts.yml')],
    scrape_configs: [{ job_name: 'loglog', static_configs: [{ targets }] }],
  };
  await writeFile(config, JSON.stringify(settings));
  const address = `127.0.0.1:${await freeBasePort(1)}`;
  const args = ['--config.file', config, '--log.level=error', '--storage.tsdb.path', directory];
  const prometheus = spawn('prometheus', [...args, '--web.listen-address', address], {
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  owned(t, prometheus);
  let errors = '';
  prometheus.stderr.on('data', (data: Buffer) => (errors += data.toString()));
  const ask = async (path: string) => {
    if (prometheus.exitCode !== null) throw new Error(`Prometheus has exited: ${errors}`);
    const response = await fetch(`http://${address}/api/v1/${path}`).catch(() => undefined);
    if (response === undefined || response.status === 503) return undefined; // still starting
    return (await response.json()) as { data?: Record<string, never>; error?: string };
  };
  const query = (text: string) => ask(`query?query=${encodeURIComponent(text)}`);
  const rules = async () => {
    const groups: readonly { rules: readonly Rule[] }[] =
      (await ask('rules'))?.data?.['groups'] ?? [];
    return groups.flatMap((group) => group.rules);
  };
  return { query, rules };
}

t.test('Prometheus accepts metrics, alerts and dashboard', { skip }, async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3, {
    http: '127.0.0.1:0',
    electionTimeoutMs: 2000,
  });
  const client = await cluster.client();
  await client.changeMembers({ type: 'add', id: 'n4', address: await cluster.joinNode('n4') });
  await client.logs.create('orders', { nodes: ['n2', 'n3', 'n4'] });
  const streams = await Streams.open(cluster.node('n2'));
  t.teardown(() => streams.close());
  await (await streams.consume('billing', { prefix: 'orders/', from: 'now' }, () => {})).close();
  const jobsClient = cluster.node('n2').client();
  new RecordHost(streams[internal].service().host);
  const jobs = openRecords(jobsClient, quiet, { host: 'host', pid: 1, program: 'test' });
  t.teardown(() => jobs.close());
  const backend = await createBackend(jobs);
  const queue = new Queue('emails', { connection: {} }, backend as never);
  await queue.add('welcome', {});
  await queue.close();
  const targets = [...cluster.nodes.values()].map(({ httpAddress }) => httpAddress);
  const { query, rules } = await startPrometheus(t, targets);

  await until('a scrape of every replica', async () => {
    const up = await query('sum(loglog_server_has_leader) == 11');
    return (up?.data?.['result'] as unknown as readonly unknown[] | undefined)?.length === 1;
  });
  await until('an evaluation', async () => {
    const all = await rules();
    return all.length > 0 && all.every(({ health }) => health !== 'unknown');
  });
  for (const { name, health, lastError, state } of await rules()) {
    t.equal(health, 'ok', `${name} ${lastError ?? ''}`);
    t.equal(state, 'inactive', name);
  }
  for (const expression of dashboardQueries()) {
    const text = expression.replaceAll('$job', 'loglog').replaceAll('$__rate_interval', '1m');
    const forAllLogs = text.replaceAll('$log', '.*');
    t.match(await query(forAllLogs), { status: 'success' }, text);
    // The forecast is absent for the first 10 minutes.
    if (text.includes('until_full')) continue;
    await until(
      `a result of ${text}`,
      async () => (await query(forAllLogs))?.data?.['result']?.[0] !== undefined,
    );
  }

  await failOn(streams, 'billing', { prefix: 'orders/' }, ['orders/1']);
  await failOn(streams, 'emails', { prefix: 'emails/', onFailure: 'skip' }, [
    'emails/1',
    'emails/2',
  ]);
  const summaries = async (): Promise<string[]> =>
    (await rules()).flatMap(({ alerts }) => alerts.map(({ annotations }) => annotations.summary));
  for (const summary of [
    'Consumer group billing of loglog has stopped processing 1 of its streams',
    'Consumer group emails of loglog has skipped 2 of its appends',
  ])
    await until(summary, async () => (await summaries()).includes(summary));

  const untilLeaderless = (...subjects: string[]): Promise<void> =>
    until(`alerts for ${subjects.join()}`, async () => {
      const { alerts = [] } = (await rules()).find(({ name }) => name === 'LogLogNoLeader') ?? {};
      const found = alerts.map(({ annotations }) => annotations.summary.replace(/ has no.*/, ''));
      return found.toSorted().join() === subjects.join();
    });
  await Promise.all(['n3', 'n4'].map((id) => cluster.stopNode(id)));
  await untilLeaderless('loglog (log orders)');
  await cluster.stopNode('n1');
  await untilLeaderless('loglog', 'loglog (log _machines)', 'loglog (log orders)');
});
