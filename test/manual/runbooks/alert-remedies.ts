/**
 * For each alert in deploy/alerts.yml: causes the condition, waits for its metric to show it, executes the remedy
 * and waits for the metric to recover. server/observe/prometheus.slow.ts checks the expressions themselves.
 */
import { randomBytes } from 'node:crypto';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import root from 'tap';
import { parse } from 'yaml';
import { internal } from '../../../client/internal.js';
import { connect, Streams } from '../../../index.js';
import { parseHostPort } from '../../../server/settings/host-port.js';
import { until, untilCommand } from '../../support/embedded-cluster.js';
import { atQuickSize, sized } from '../../support/sizes.js';
import { open, Proxy } from '../../system/nemesis/proxy.js';
import { get, valuesOf } from '../../server/observe/metrics.js';
import { readText } from '../../project/repository.js';
import { drain, failOn } from '../../streams/failed-groups.js';
import { codeOf } from '../../streams/simulated-streams.js';
import { Deployment } from './deployment.js';
import { freesJobKeys } from './job-site.js';
import { issueAll, planWithTls } from './tls-deployment.js';

interface Rule {
  readonly alert: string;
  readonly expr: string;
}

/** `metric` is the one in the expression of the alert. */
type Remedy = (t: Test, metric: string) => Promise<void>;

/** Waits until the highest value of a metric on these nodes satisfies `isWanted`. */
function untilMetric(
  site: Deployment,
  ids: readonly string[],
  metric: string,
  isWanted: (value: number) => boolean,
): Promise<void> {
  return sized(untilCommand, until)(`${metric}: ${String(isWanted)}`, async () => {
    const series = await Promise.all(ids.map((id) => site.metric(id, metric)));
    const values = series.flatMap((each) => [...each.values()]);
    return values.length > 0 && isWanted(Math.max(...values));
  });
}

/** Waits until the samples that a histogram of n1 gains during `work` are above 250 ms, or all below. */
async function untilLatency(
  site: Deployment,
  metric: string,
  wanted: 'slow' | 'fast',
  work: string,
): Promise<void> {
  const count = async (): Promise<{ all: number; slow: number }> => {
    const buckets = [...(await site.metric('n1', metric))].map(([labels, samples]) => ({
      bound: Number(/le="([\d.e-]+)"/.exec(labels)?.[1] ?? Infinity),
      samples,
    }));
    const upTo = (limit: number): number =>
      buckets.reduce((sum, { bound, samples }) => sum + (bound === limit ? samples : 0), 0);
    const threshold = Math.min(
      ...buckets.map(({ bound }) => bound).filter((bound) => bound >= 0.25),
    );
    return { all: upTo(Infinity), slow: upTo(Infinity) - upTo(threshold) };
  };
  await until(`${wanted} samples of ${metric}`, async () => {
    const before = await count();
    await site.run(work);
    const { all, slow } = await count();
    return all > before.all && (slow > before.slow ? 'slow' : 'fast') === wanted;
  });
}

async function startOnVolumes(
  t: Test,
  count: number,
  flags = {},
  size = '24m',
): Promise<Deployment> {
  const site = await Deployment.plan(t, count, { 'segment-bytes': '1MiB', ...flags });
  const ids = site.ids.join(' ');
  await site.run(`for id in ${ids}; do mkdir $id; mount -t tmpfs -o size=${size} volume $id; done`);
  t.teardown(() => site.run(`umount --lazy ${ids}`));
  await site.start(...site.ids);
  return site;
}

const onVolumes: Readonly<Record<string, Remedy>> = {
  async LogLogDiskFull(t, metric) {
    const site = await startOnVolumes(t, 3);
    const fillWithLog = async (): Promise<void> => {
      const fill = `${Deployment.appendKibibytes(30 * 1024)} --timeout 3s`;
      await until('full disks', async () =>
        (await site.attempt(fill)).stderr.includes('loglog trim'),
      );
    };
    const recover = async (remedy: string): Promise<void> => {
      await site.run(remedy);
      await untilMetric(site, site.ids, metric, (value) => value === 0);
      await t.resolves(site.run(Deployment.appendKibibytes(8 * 1024)), remedy);
    };
    await fillWithLog();
    await untilMetric(site, site.ids, metric, (value) => value === 1);
    // The trim has to work after an election, too.
    await site.killAll();
    await site.start(...site.ids);
    await recover('loglog trim end');

    await site.run(
      'loglog append small; for id in n1 n2 n3; do cat /dev/zero > $id/other || true; done',
    );
    await untilMetric(site, site.ids, metric, (value) => value === 1);
    await site.run('loglog trim end');
    await untilMetric(site, site.ids, metric, (value) => value === 0);

    await fillWithLog();
    await recover('rm n?/other');

    // The other two form a quorum, so n3 falls behind and cannot store the trim.
    await site.run('for id in n1 n2; do mount -t tmpfs -o remount,size=96m volume $id; done');
    await site.retry('loglog transfer n1');
    await site.run(Deployment.appendKibibytes(24 * 1024));
    await untilMetric(site, ['n3'], metric, (value) => value === 1);
    await site.run('loglog trim end');
    await site.stop('n3');
    await site.start('n3');
    await t.resolves(site.healthy(({ stalled }) => stalled === null));
  },

  async LogLogSpareSpaceLow(t, metric) {
    const site = await startOnVolumes(t, 1, { streams: '127.0.0.1:0' }, '96m');
    await site.retry('loglog groups list');
    await using client = await connect(site.node('n1').address);
    await using streams = await Streams.open(client, { replica: false });
    const read = async (name: string) => [...(await site.metric('n1', name)).values()][0] ?? NaN;
    const isFiring = async (): Promise<boolean> =>
      (await read(metric)) <= 0.75 * (await read('loglog_space_live_bytes'));
    let count = 0;
    const add = async (): Promise<void> => {
      await streams.create(`files/${count++}`);
      await streams.append(`files/${count - 1}`, randomBytes(2 ** 20));
    };
    while (!(await isFiring())) await add();
    const firedAt = count;
    while ((await codeOf(add())) === 'ok');
    t.ok(count > 1.1 * firedAt, `fires at ${firedAt} MiB, and appends are refused at ${count}`);
    t.match(await site.attempt('loglog status'), { status: 3, stdout: /streams refuse appends/ });
    await site.run('mount -t tmpfs -o remount,size=128m volume n1');
    await until('appends to resume', async () => (await codeOf(add())) === 'ok');
    while (!(await isFiring())) await add();
    await site.run('loglog streams delete files/0 --yes');
    while (count > 1) await streams.delete(`files/${--count}`);
    await untilCommand('the alert to end', async () => !(await isFiring()));
    await t.resolves(add());
    await site.healthy();
  },

  async LogLogMachineLogNotReady(t, metric) {
    const site = await startOnVolumes(t, 1, { streams: '127.0.0.1:0' });
    await site.retry('loglog groups list');
    await site.attempt('cat /dev/zero > n1/filler');
    const append = 'loglog streams append first --create text/plain text --timeout 2s';
    t.match(await site.attempt(append), { stderr: 'RESOURCE_EXHAUSTED' });
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
    t.match(await site.attempt('loglog status'), {
      status: 3,
      stdout: /log _machines on n1: .*ENOSPC/,
    });
    await site.run('rm n1/filler');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
    await site.retry(append);
    await site.healthy();
  },

  async LogLogDiskFillsUp(t, metric) {
    const site = await startOnVolumes(t, 1);
    const isFiring = async (elapsedMs: number): Promise<boolean> => {
      await site.inject('n1', { elapsedMs });
      const seconds = (await site.metric('n1', metric)).get('');
      t.not(seconds, undefined, 'there is a forecast');
      return Number(seconds) < 4 * 86_400;
    };
    await site.metric('n1', metric);
    await site.run(Deployment.appendKibibytes(12 * 1024));
    t.equal(await isFiring(3_600_000), true);
    await site.stop('n1');
    site.node('n1').flags['retain-free'] = '16MiB';
    await site.start('n1');
    await site.metric('n1', metric);
    await site.run(Deployment.appendKibibytes(30 * 1024));
    await untilMetric(site, ['n1'], 'loglog_disk_free_bytes', (bytes) => bytes >= 16 * 2 ** 20);
    await site.run('loglog trim end');
    await untilMetric(site, ['n1'], 'loglog_disk_free_bytes', (bytes) => bytes >= 20 * 2 ** 20);
    t.equal(await isFiring(7_200_000), false);
  },
};

/** A node that serves streams, and an application that is its client. */
async function startWithStreams(
  t: Test,
  flags = {},
): Promise<{ site: Deployment; streams: Streams }> {
  const site = await Deployment.start(t, 1, { streams: '127.0.0.1:0', ...flags });
  await site.retry('loglog groups list');
  const client = await connect(site.node('n1').address);
  const streams = await Streams.open(client, { replica: false });
  t.teardown(() => streams.close().then(() => client.close()));
  return { site, streams };
}

function resolvesFailures(onFailure: 'park' | 'skip'): Remedy {
  return async (t, metric) => {
    const { site, streams } = await startWithStreams(t);
    const options = { prefix: 'orders/', onFailure };
    await failOn(streams, 'billing', options, ['orders/1', 'orders/2']);
    await untilMetric(site, ['n1'], metric, (count) => count === 2);
    t.match(await site.run('loglog groups show billing'), /orders\/1[^]*card declined/);
    await site.run('loglog groups discard billing orders/1 --yes; loglog groups retry billing');
    t.same(await drain(streams, 'billing', options, 1), ['orders/2 order']);
    await untilMetric(site, ['n1'], metric, (count) => count === 0);
  };
}

const remedies: Readonly<Record<string, Remedy>> = {
  ...onVolumes,

  LogLogJobKeysHigh: freesJobKeys,

  LogLogGroupParked: resolvesFailures('park'),
  LogLogGroupDeadLetters: resolvesFailures('skip'),

  async LogLogSpaceHeld(t, metric) {
    const { site, streams } = await startWithStreams(t, { 'segment-bytes': '1MiB' });
    await using client = await connect(site.node('n1').address);
    await streams.create('first');
    await client.log('_machines').cursor('abandoned').save(0);
    for (let round = 0; round < 8; round++) {
      await streams.create('scratch');
      await streams.append('scratch', Buffer.alloc(2 ** 20));
      await streams.delete('scratch');
    }
    await untilMetric(site, ['n1'], 'loglog_space_is_held', (value) => value === 1);
    await untilMetric(site, ['n1'], metric, (bytes) => bytes > 7 * 2 ** 20);
    t.match(
      await site.run('loglog status'),
      /cursor "abandoned" .* 'loglog cursors remove abandoned --log _machines/,
    );
    await site.run('loglog cursors remove abandoned --log _machines');
    await untilMetric(site, ['n1'], 'loglog_space_is_held', (value) => value === 0);
    await untilMetric(site, ['n1'], metric, (bytes) => bytes < 3 * 2 ** 20);
  },

  async LogLogGroupMissesData(t, metric) {
    const { site, streams } = await startWithStreams(t);
    const options = { prefix: 'orders/' };
    await site.run('loglog streams append orders/1 --create text/plain --max-bytes 1KiB a');
    for (const name of ['billing', 'unused']) await drain(streams, name, options, 1);
    for (let round = 0; round < 8; round++) await streams.append('orders/1', 'x'.repeat(512));
    await untilMetric(site, ['n1'], metric, (bytes) => bytes > 0);
    t.match(await site.run('loglog groups show billing'), /missed +[1-9]/);
    t.match(await site.run('loglog streams show orders/1'), /1(\.0)? KiB/);
    let received = '';
    await streams.consume('billing', options, ({ data }) => (received += data.toString()));
    await site.run('loglog groups delete unused --yes');
    await until('the backlog', () => received !== '');
    const { missedBytes } = (await streams.groups[internal].backlog('billing')).lag ?? {};
    for (let round = 0; round < 8; round++) {
      await streams.append('orders/1', `${round}`.repeat(256));
      await until('the delivery', () => received.endsWith(`${round}`));
    }
    await until('one series', async () => (await site.metric('n1', metric)).size === 1);
    t.same([...(await site.metric('n1', metric)).values()], [missedBytes], 'no more is missed');
  },

  async LogLogGroupNotStarted(t, metric) {
    const { site, streams } = await startWithStreams(t);
    const options = { prefix: 'orders/' };
    for (const name of ['billing', 'unused'])
      await (await streams.consume(name, options, () => {})).close();
    await site.run('loglog streams append orders/1 --create text/plain a');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
    t.same(await drain(streams, 'billing', options, 1), ['orders/1 a\n']);
    await site.run('loglog groups delete unused --yes');
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
  },

  async LogLogConsumerBehind(t, metric) {
    const { site } = await startWithStreams(t);
    const consume = 'loglog tail --log orders --cursor mailer > /dev/null';
    await site.run(`loglog logs create orders && ${consume} && loglog append --log orders one`);
    await untilMetric(site, ['n1'], metric, (seconds) => seconds > 1);
    t.match(await site.run('loglog cursors'), /^mailer +orders /m);
    await site.run(consume);
    await t.resolves(untilMetric(site, ['n1'], metric, (seconds) => seconds === 0));
  },

  async LogLogGroupBehind(t, metric) {
    const { site, streams } = await startWithStreams(t);
    const options = { prefix: 'orders/' };
    await site.run('for i in 1 2; do loglog streams append orders/$i --create text/plain a; done');
    await drain(streams, 'unused', options, 2);
    await drain(streams, 'billing', options, 2);
    await site.run('for i in 1 2; do loglog streams append orders/$i b; done');
    await untilMetric(site, ['n1'], metric, (seconds) => seconds > 2);
    const untilShown = (pending: number, leased: number): Promise<void> =>
      until(`${pending} pending and ${leased} leased streams`, async () =>
        new RegExp(`^pending +${pending}\\nleased +${leased}$`, 'm').test(
          await site.run('loglog groups show billing'),
        ),
      );
    await untilShown(2, 0);
    let finish = (): void => {};
    const slow = new Promise<void>((resolve) => (finish = resolve));
    await streams.consume('billing', { ...options, concurrency: 1 }, () => slow);
    await untilShown(1, 1);
    await streams.consume('billing', { ...options, concurrency: 1 }, () => slow);
    await untilShown(0, 2);
    finish();
    await site.run('loglog groups delete unused --yes');
    await t.resolves(untilMetric(site, ['n1'], metric, (seconds) => seconds === 0));
  },

  async LogLogNoLeader(t, metric) {
    const site = await Deployment.start(t, 3);
    await site.stop('n2', 'n3');
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
    t.match((await site.attempt('loglog status')).stdout.toString(), /n2 .*unreachable/);
    await site.start('n2');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
    await t.resolves(site.run('loglog append again'));
  },

  async LogLogNodeNotReady(t, metric) {
    const site = await Deployment.start(t, 3);
    const { flags } = site.node('n1');
    const { peers = '' } = flags;
    await site.stop('n1');
    flags['peers'] = peers.replace(/n2=(.*),n3=(.*)/, 'n2=$2,n3=$1');
    await site.start('n1');
    await site.logged('n1', 'no connection to a peer');
    t.match(site.log('n1'), 'check --peers');
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
    await site.stop('n1');
    flags['peers'] = peers;
    await site.start('n1');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
  },

  async LogLogReplicaDown(t, metric) {
    const site = await Deployment.start(t, 3);
    await site.run('loglog logs create audit; loglog append --log audit first');
    const [, key] = /"key":"(\w+)"/.exec(await site.run('loglog logs list --json')) ?? [];
    await site.stop('n1');
    await site.run(`cp n2/data/logs/${key}/identity n1/data/logs/${key}/`);
    await site.start('n1');
    await site.logged('n1', 'a replica has failed');
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
    await site.stop('n1');
    await site.run(`rm -r n1/data/logs/${key}`);
    await site.start('n1');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
    t.equal(await site.run('loglog cat --log audit --node n1 --timeout 1m'), 'first');
  },

  async LogLogFollowerBehind(t, metric) {
    const site = await Deployment.start(t, 3);
    await site.stop('n3');
    await site.run(Deployment.appendKibibytes(65 * 1024));
    await untilMetric(site, ['n1', 'n2'], metric, (bytes) => bytes > 64 * 2 ** 20);
    await site.start('n3');
    await t.resolves(untilMetric(site, site.ids, metric, (bytes) => bytes === 0));
  },

  async LogLogManyLeaderChanges(t, metric) {
    const site = await Deployment.start(t, 3, { 'election-timeout': '200ms' });
    const pids = async (): Promise<string> =>
      (await site.healthy()).nodes.map(({ pid }) => pid).join(' ');
    const stallEach = (list: string): Promise<string> =>
      site.run(`for pid in ${list}; do kill -STOP $pid; sleep 0.6; kill -CONT $pid; done`);
    const changes = async (): Promise<number> => (await site.metric('n1', metric)).get('') ?? NaN;
    const overloaded = await pids();
    await until('six leader changes', async () => {
      await stallEach(overloaded);
      return (await changes()) > 5;
    });
    for (const id of site.ids) {
      await site.stop(id);
      site.node(id).flags['election-timeout'] = '5s';
      await site.start(id);
    }
    await site.retry('loglog health');
    const before = await changes();
    await stallEach(await pids());
    t.equal(await changes(), before, 'the same stalls cause no election');
  },

  async LogLogSlowDisk(t, metric) {
    const site = await Deployment.start(t, 1, { 'segment-bytes': '1MiB' });
    const { directory, flags } = site.node('n1');
    await site.run('loglog append first');
    await site.inject('n1', { slowDirectory: directory });
    await untilLatency(site, metric, 'slow', 'loglog append slow');
    await site.stop('n1');
    await site.run('cp -a n1/data dedicated; rm -r n1/data');
    flags['data'] = site.path('dedicated');
    await site.start('n1');
    await untilLatency(site, metric, 'fast', 'loglog append fast');
    t.match(await site.run('loglog cat'), /^first(slow)+(fast)+$/);
  },

  async LogLogSlowNetwork(t, metric) {
    const site = await Deployment.plan(t, 3);
    const { peerAddress } = site.node('n2');
    const link = await Proxy.listen(parseHostPort('n2', peerAddress));
    t.teardown(() => link.close());
    const { flags } = site.node('n1');
    flags['peers'] = flags['peers']?.replace(peerAddress, link.address);
    await site.start(...site.ids);
    link.set('forward', { type: 'delayed', delayMs: 600 });
    await untilLatency(site, metric, 'slow', 'sleep 1');
    await site.retry('loglog transfer n3');
    await t.resolves(site.run('loglog append avoids-the-link'));
    link.set('forward', open);
    await untilLatency(site, metric, 'fast', 'sleep 1');
  },

  async LogLogArchiveFailing(t, metric) {
    const site = await Deployment.plan(t, 1);
    const { flags } = site.node('n1');
    const check = (): string => `loglog ${site.serveArguments('n1').join(' ')} --check`;
    // A new cluster would wait for its archive.
    await site.start('n1');
    await site.stop('n1');
    await site.run('touch mistyped');
    flags['archive'] = pathToFileURL(site.path('mistyped')).href;
    await site.start('n1');
    await site.run('loglog append first');
    await untilMetric(site, ['n1'], metric, (value) => value === 1);
    t.match((await site.attempt('loglog status')).stdout.toString(), /cannot archive: .*ENOTDIR/);
    t.match(await site.attempt(check()), { status: 2, stderr: /ENOTDIR/ });
    flags['archive'] = pathToFileURL(site.path('archive')).href;
    await site.run(check());
    await site.stop('n1');
    await site.start('n1');
    await site.retry(`loglog verify ${flags['archive']} | grep ' 1 entries'`);
    await untilMetric(site, ['n1'], metric, (value) => value === 0);
  },

  async LogLogArchiveBehind(t, metric) {
    const site = await Deployment.plan(t, 1, { 'archive-interval': '1s' });
    const url = pathToFileURL(site.path('archive')).href;
    site.node('n1').flags['archive'] = url;
    await site.run('mkdir volume; ln -s volume archive');
    await site.start('n1');
    await site.retry(`loglog verify ${url}`);
    await site.run('mv volume detached; loglog append first');
    await untilMetric(site, ['n1'], metric, (seconds) => seconds > 2);
    await site.run('mv detached volume');
    await untilMetric(site, ['n1'], metric, (seconds) => seconds === 0);
    t.match(await site.run(`loglog verify ${url}`), ' 1 entries');
  },

  async LogLogQuorumInOneZone(t, metric) {
    const site = await Deployment.plan(t, 3);
    for (const [id, zone] of Object.entries({ n1: 'a', n2: 'a', n3: 'b', n4: 'c' }))
      site.node(id).flags['zone'] = zone;
    await site.start(...site.ids);
    await site.retry('loglog logs create orders');
    await site.add('n1', 'n4');
    const endangered = async (): Promise<string> =>
      [...(await site.metric('n1', metric))].flatMap(([log, value]) => (value ? [log] : [])).join();
    t.match(await endangered(), /^,.*orders/);
    await site.retry('loglog logs rebalance');
    t.equal((await site.metric('n1', metric)).get(''), 1, 'a rebalance leaves the default log');
    const advice = (await site.attempt('loglog status')).stdout.toString();
    for (const [, command = ''] of advice.matchAll(/'(loglog [^']+)'/g)) {
      const added = command.endsWith('add') ? ` n2=${site.node('n2').peerAddress}` : '';
      await site.run(command + added);
    }
    await untilMetric(site, ['n1', 'n2', 'n3', 'n4'], metric, (value) => value === 0);
    await site.healthy();
  },

  async LogLogZoneMissing(t, metric) {
    const site = await Deployment.start(t, 3);
    t.notMatch((await get(site.node('n1').httpAddress, '/metrics')).text, /^loglog_zone/m);
    for (const id of site.ids) {
      await site.stop(id);
      site.node(id).flags['zone'] = `host-of-${id}`;
      await site.start(id);
      await untilMetric(site, site.ids, metric, (value) => value === Number(id !== 'n3'));
    }
    await site.healthy();
  },

  async LogLogCertificateExpires(t) {
    const site = await planWithTls(t, 1);
    await site.run(`rm -r certs; loglog certs ca orders --days 5; ${issueAll(site)}`);
    await site.start('n1');
    const url = `https://${site.node('n1').httpAddress}/metrics`;
    const scrape = `curl -sS --noproxy '*' --cacert certs/ca.pem --cert certs/app.pem --key certs/app-key.pem ${url}`;
    const daysLeft = async (): Promise<number> => {
      const series = valuesOf(
        await site.run(scrape),
        'loglog_certificate_expiry_timestamp_seconds',
      );
      return Math.round((Number(series.get('')) - Date.now() / 1000) / 86_400);
    };
    t.equal(await daysLeft(), 5, 'the certificate is valid for years, but its CA is not');
    t.match(
      await site.run('loglog status'),
      /^note: the CA certificate of n1 expires in .*rotate/m,
    );
    await site.run(`loglog certs ca orders --directory new; ${issueAll(site, '--directory new')}`);
    await site.run('cat new/ca.pem >> certs/ca.pem; cp new/n1*.pem new/app*.pem certs/');
    await untilCommand('the new chain', async () => (await daysLeft()) > 14);
    t.notMatch(await site.run('loglog status'), /expires/, 'the old CA is only trusted');
  },

  async LogLogDiskLosesData(t, metric) {
    const site = await Deployment.start(t, 3, { 'segment-bytes': '64KiB', 'scrub-interval': '1s' });
    await site.run(`loglog append first; ${Deployment.appendKibibytes(512)}`);
    await site.healthy();
    const corrupt = 'LC_ALL=C sed -i s/first/fyrst/ n1/data/log/0000000000000000.segment';
    await site.run(corrupt);
    await untilMetric(site, ['n1'], metric, (bytes) => bytes > 0);
    await site.stop('n1');
    await site.run('rm -r n1/data');
    await site.start('n1');
    await site.healthy();
    t.equal((await site.metric('n1', metric)).get(''), 0);
    t.match(await site.run('loglog cat --node n1'), /^firstA{524288}$/);
  },
};

/** One each for the disk, reclaiming, the reserved log, consumer groups, jobs and the archive. */
const quickAlerts = new Set([
  'LogLogSpareSpaceLow',
  'LogLogSpaceHeld',
  'LogLogMachineLogNotReady',
  'LogLogGroupParked',
  'LogLogJobKeysHigh',
  'LogLogArchiveFailing',
]);

export function testRemedies(canMount: boolean): void {
  const { groups } = parse(readText('deploy/alerts.yml')) as { groups: { rules: Rule[] }[] };
  for (const { alert, expr } of groups.flatMap(({ rules }) => rules)) {
    const remedy = remedies[alert];
    const skip =
      (remedy !== undefined && !quickAlerts.has(alert) && atQuickSize) ||
      (!canMount && alert in onVolumes && 'needs user namespaces');
    root.test(alert, { skip }, async (t) => {
      if (remedy === undefined) t.fail('the alert has no executed remedy');
      else await remedy(t, /loglog_\w+/.exec(expr)?.[0] ?? expr);
    });
  }
}
