/** `loglog status` and the console report the same problems and notices. */
import assert from 'node:assert/strict';
import t from 'tap';
import { checkLogs } from '../../cli/commands/status/cluster-check.js';
import { healthFailure } from '../../cli/commands/status/health-report.js';
import { problemIn, statusJson, statusLines } from '../../cli/commands/status/status-report.js';
import { checkCluster } from '../../cli/commands/status/status.js';
import { assets } from '../../console/backend/assets.js';
import type { CheckedLog, LogsCheck } from '../../client/checks/catalogue-checks.js';
import { machineLogIn, noLogs } from '../../client/checks/catalogue-checks.js';
import { faultTolerance } from '../../client/checks/fault-tolerance.js';
import type { Finding } from '../../client/checks/finding-kinds.js';
import { findingKinds } from '../../client/checks/finding-kinds.js';
import { findingsOf } from '../../client/checks/findings.js';
import { internal } from '../../client/internal.js';
import { ClusterSurvey, groupedByKind } from '../../console/backend/cluster-overview.js';
import type { Client, ClusterStatus, LogInfo } from '../../index.js';
import type { JobSummary } from '../../proto/job-summary.js';
import { EventSite } from '../client/event-site.js';
import { ShardedCluster } from '../streams/sharded-cluster.js';
import { trimPastCursors } from '../support/trim-past-cursors.js';

const everything = { sees: () => true, reads: () => true };

/** Returns the titles, after asserting that both say the same. */
async function agreed(client: Client, exitsWith3: boolean): Promise<string[]> {
  const status = await client.status({ timeoutMs: 2000 });
  const check = await checkCluster(client, status, 3000);
  const { findings } = await new ClusterSurvey({ client, retention: {} }).overview(everything, []);
  const texts = (wanted: string): string[] =>
    findings
      .filter(({ severity }) => severity === wanted)
      .flatMap((group) => group.texts)
      .sort();
  t.same((statusJson(status, check) as { problems: string[] }).problems.sort(), texts('problem'));
  const notes = statusLines(status, check).flatMap((line) => /note: (.*)/.exec(line)?.[1] ?? []);
  t.same(notes.sort(), texts('notice'));
  t.same(
    [problemIn(status, check) !== undefined, findings[0]?.severity === 'problem'],
    [exitsWith3, exitsWith3],
  );
  return findings.map(({ title }) => title);
}

t.test('both report a consumer that fails, and one that retention has passed', async (t) => {
  const site = await EventSite.start(t);
  const found = (exitsWith3: boolean) => site.run(agreed(site.log, exitsWith3));
  await site.append('x'.repeat(60_000), 'y'.repeat(60_000), 'z');
  const worker = await site.run(site.log.consume('mailer', () => Promise.reject(new Error('no'))));
  await site.pass(2000);
  t.same(await found(false), ['Consumer is retrying']);
  await site.pass(20_000);
  t.same(await found(true), ['Consumer keeps failing']);
  const survey = new ClusterSurvey({ client: site.log, retention: {} });
  const stranger = await site.run(survey.overview({ ...everything, reads: () => false }, []));
  t.same(stranger.findings, [], 'only readers of the log see the error');
  await site.run(worker.close());
  await site.run(trimPastCursors(site.log));
  await site.pass(1000);
  t.same(await found(true), ['Consumer has missed entries']);
  await site.run(site.log[internal].setCursor('mailer', { from: 'start' }));
  t.same(await found(false), []);
});

t.test('both follow the failures of a group and of a node', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const { cluster, admin } = sharded;
  const streams = sharded.on('n1');
  const fail = async (name: string, onFailure: 'park' | 'skip'): Promise<void> => {
    await streams.create(`${name}/1`, { contentType: 'text/plain' });
    await streams.append(`${name}/1`, 'order');
    const options = { prefix: `${name}/`, onFailure, attempts: 1, onError() {} };
    const worker = await streams.consume(name, options, () =>
      Promise.reject(new Error('declined')),
    );
    await cluster.sleep(2000);
    await worker.close();
  };
  const run = async (): Promise<void> => {
    t.same(await agreed(admin, false), []);
    await fail('emails', 'skip');
    t.same(await agreed(admin, false), ['Consumer group has dead letters']);
    await fail('billing', 'park');
    t.same(await agreed(admin, true), [
      'Consumer group has parked streams',
      'Consumer group has dead letters',
    ]);
    const monitor = { sees: () => true, reads: () => false };
    const survey = new ClusterSurvey({ client: admin, retention: {} });
    t.same((await survey.overview(monitor, [])).findings, [], 'groups are content of the log');
    await streams.groups.retry('billing');
    await streams.groups.discard('emails', { path: 'emails/1' });
    t.same(await agreed(admin, false), []);
    sharded.kill((await admin.status()).leader === 'n5' ? 'n4' : 'n5');
    await cluster.sleep(5000);
    t.same(await agreed(admin, true), ['Node unreachable']);
  };
  await cluster.clock.run(run());
});

t.test('each threshold has its finding', async (t) => {
  const { cluster, admin } = await ShardedCluster.start(1);
  const log = await cluster.clock.run(admin.logs.create('orders'));
  const healthy = await cluster.clock.run(admin.status());
  const kinds = (status: ClusterStatus, check: Partial<LogsCheck> = {}): string[] =>
    findingsOf(status, { ...noLogs, ...check }, 1000).map(({ kind }) => kind);
  const onNode = (change: object): string[] =>
    kinds({
      ...healthy,
      nodes: healthy.nodes.map((node, index) => (index === 0 ? { ...node, ...change } : node)),
    });
  const replicas = (change: object): LogInfo['replicas'] =>
    log.replicas.map((each, index) => ({
      ...each,
      running: true,
      ...(index === 0 && change),
    }));
  const onLog = (change: Partial<CheckedLog>, info: Partial<LogInfo> = {}): string[] =>
    kinds(healthy, {
      logs: [{ log: { ...log, leader: 'n1', replicas: replicas({}), ...info }, ...change }],
    });
  const space = { reclaims: true, logBytes: 0, liveBytes: 2 ** 30, reclaimableBytes: 2 ** 30 };
  const withSpace = (change: object): string[] =>
    onLog({ space: { ...space, ...change } }, { nodes: ['n1'] });
  const withKeys = (keys: number): string[] =>
    kinds(healthy, { jobs: { summary: { keys, keysMax: 100 } as JobSummary } });
  const archived = (change: object): string[] =>
    onLog({ archive: change as CheckedLog['archive'] });

  t.same(
    [onNode({}), onLog({}), withSpace({ spareBytes: 0.76 * 2 ** 30 }), withKeys(69)].flat(),
    [],
  );
  t.same(onLog({ earlierOffset: 0 }, { replicas: replicas({ commitOffset: 2 ** 27 }) }), []);
  const cases: Partial<Record<Finding['kind'], string[]>> = {
    noLeader: kinds({ ...healthy, leader: null }),
    readOnly: onNode({ stalled: 'full', resources: { diskFreeBytes: 0, diskTotalBytes: 100 } }),
    lowDiskSpace: onNode({ resources: { diskFreeBytes: 9, diskTotalBytes: 100 } }),
    certificateExpired: onNode({ resources: { certificateExpiryMs: 999 } }),
    certificateExpiring: onNode({ resources: { certificateExpiryMs: 86_400_000 } }),
    lowMemoryLimit: onNode({ resources: { memoryLimitBytes: 128 * 2 ** 20 } }),
    noVolume: onNode({ resources: { lacksVolume: true } }),
    notAdmitted: onNode({ admitted: false }),
    rejoining: onNode({ joiningReplicas: 1 }),
    slowLinks: onNode({ slowLinks: true }),
    repaired: onNode({ repairs: { bytes: 1 } }),
    retentionDiffers: onNode({ retentionProblem: 'n2' }),
    noZone: onNode({ zone: 'a' }),
    replicationBehind: onLog({}, { replicas: replicas({ commitOffset: 2 ** 27 }) }),
    replicaFailed: onLog({}, { replicas: replicas({ running: false, problem: 'corrupt' }) }),
    archiveFails: onLog({ problem: 'denied' }),
    archiveBehind: archived({ lagBytes: 1, lagMs: 3_600_000 }),
    archiveStarting: archived({}),
    lowSpareSpace: withSpace({ spareBytes: 0.74 * 2 ** 30 }),
    noSpareSpace: withSpace({ spareBytes: 2 ** 20 }),
    spaceHeld: withSpace({ heldBy: 'a cursor' }),
    spaceKept: withSpace({ reclaims: false, heldBy: 'off' }),
    keyLimitNear: withKeys(70),
    keyLimit: withKeys(100),
    checkFailed: kinds(healthy, { failure: 'timeout' }),
  };
  for (const [kind, found] of Object.entries(cases)) t.same([...new Set(found)], [kind]);
});

t.test('each kind has a runbook, problems come first, and long lists are cut', async (t) => {
  const kinds = Object.keys(findingKinds) as Finding['kind'][];
  const groups = groupedByKind(
    kinds.toReversed().flatMap((kind) => Array(7).fill({ kind, text: kind })),
  );
  t.match(groups.map(({ severity }) => severity).join(''), /^(problem)+(notice)+$/);
  t.equal(new Set(groups.map(({ title }) => title)).size, kinds.length);
  for (const { runbook, texts, count } of groups) {
    const [page, anchor] = runbook.split('.md#');
    t.ok(assets.get(`runbooks/${page}.html`)?.text.includes(` id="${anchor}">`), runbook);
    t.same([texts.length, count], [5, 7]);
  }
});

t.test('no fault of the reserved log passes for health', async (t) => {
  const { cluster, admin } = await ShardedCluster.start(1);
  await cluster.clock.run(cluster.sleep(5000));
  const status = await cluster.clock.run(admin.status());
  const healthy = await cluster.clock.run(checkLogs(admin, status, 3000));
  const machines = machineLogIn(healthy) ?? assert.fail();
  const verdict = (check: Partial<LogsCheck>): unknown[] => {
    const changed = { ...healthy, ...check };
    return [
      findingsOf(status, changed, 1000).map(({ kind }) => kind),
      healthFailure(status, changed) === undefined,
      faultTolerance(status, changed).hosts,
    ];
  };
  const onLog = (info: object): unknown[] =>
    verdict({ logs: [{ ...machines, log: { ...machines.log, ...info } }] });
  const onFirst = <Item>(items: readonly Item[], change: object): Item[] =>
    items.map((item, index) => (index === 0 ? { ...item, ...change } : item));
  const onMember = (change: object): unknown[] =>
    verdict({ logs: [{ ...machines, members: onFirst(machines.members ?? [], change) }] });
  const onReplica = (change: object): unknown[] =>
    onLog({ replicas: onFirst(machines.log.replicas, change) });
  const { hosts } = faultTolerance(status, healthy);

  t.ok(hosts > 0);
  t.same(verdict({}), [[], true, hosts]);
  t.same(onLog({ leader: undefined }), [['noLeader'], false, 0]);
  t.same(onLog({ state: 'creating' }), [['machinesWaiting'], false, 0]);
  t.same(onLog({ state: 'moving' }), [['machinesMoving'], false, 0]);
  t.same(onReplica({ running: false }), [['replicaFailed'], false, hosts - 1]);
  t.same(onMember({ stalled: 'full' }), [['readOnly'], false, hosts - 1]);
  t.same(onMember({ fault: { kind: 'behind', reason: 'it lags' } }), [
    ['impaired'],
    false,
    hosts - 1,
  ]);
  t.same(onMember({ repairs: { bytes: 1 } }), [['repaired'], true, hosts]);
  t.same(onMember({ retentionProblem: 'n2' }), [['retentionDiffers'], true, hosts]);
  t.same(verdict({ logs: [{ ...machines, problem: 'denied' }] }), [['archiveFails'], true, hosts]);
  const unregistered = [{ name: '_machines', key: 'restored', node: 'n1' }];
  t.same(verdict({ logs: [], unregistered }), [['unregistered'], false, 0]);
});
