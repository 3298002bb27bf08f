/** The archive and retention belong to the cluster. The options of one node delete nothing. */
import t from 'tap';
import type { NodeOptions } from '../../../index.js';
import { LogsCluster } from '../../server/logs/logs-cluster.js';
import {
  ArchivedCluster,
  archiving,
  evicting,
  retainBytes,
  url,
} from '../../server/archive/archived-cluster.js';

const entries = Array.from({ length: 20 }, (_, i) => String(i).padEnd(20_000));

/** Keeps a node from becoming the leader. */
const follower = { electionTimeoutMs: 60_000 };

/** Three voters with `options`, and the learner n4 with `learner`, which holds the only replica of log "a". */
async function withLearner(options: Partial<NodeOptions>, learner: Partial<NodeOptions>) {
  const site = await LogsCluster.start(4);
  const restart = async (voters: Partial<NodeOptions>, n4 = voters) => {
    await site.cluster.close();
    const { nodes } = site.cluster;
    await site.run(Promise.all(nodes.map((node) => node.start(node.id === 'n4' ? n4 : voters))));
    await site.pass(8000);
  };
  await restart(options, learner);
  await site.run(site.admin.logs.create('a', { nodes: ['n4'], retention: { retainBytes } }));
  await site.append('a', ...entries);
  await site.pass(65_000);
  const archive = async () => {
    const [node] = (await site.use('a', (log) => log.status())).nodes;
    return node?.reachable ? node.archive : undefined;
  };
  return { site, restart, archive };
}

t.test('a learner without the option archives its logs where the cluster does', async (t) => {
  const { site, archive } = await withLearner(archiving, {});
  const status = await archive();
  t.match(status, { url: `${url}/logs/a`, lagBytes: 0, problem: undefined });
  t.ok(status?.localOffset, 'and evicts');
  t.strictSame(await site.read('a'), entries);
});

for (const option of ['off', 's3://other']) {
  t.test(`a learner with the option ${option} deletes nothing, and is reported`, async (t) => {
    const { site, archive } = await withLearner(archiving, { archive: option });
    const problem = `is ${option} on n4, so retention is suspended`;
    t.match(await archive(), { url: `${url}/logs/a`, localOffset: 0, lagBytes: 0, problem });
    t.match((await (await site.cluster.leader()).status()).archive, { url, problem });
    t.strictSame(await site.read('a'), entries);
    t.equal(site.cluster.objectStore('s3://other/logs/a').objects.size, 0);
  });
}

t.test('a node that cannot reach the archive of the cluster deletes nothing', async (t) => {
  const { site, archive } = await withLearner(archiving, {});
  site.cluster.objectStore(`${url}/logs/a`).faults = { outage: 1 };
  const { localOffset } = (await archive()) ?? {};
  await site.append('a', ...entries);
  await site.pass(10_000);
  t.match(await archive(), { localOffset, problem: /HTTP 503/ });
});

t.test('named logs follow a move and a switch-off of the cluster', async (t) => {
  const { site, restart, archive } = await withLearner(archiving, {});
  await restart({ archive: 's3://other' }, {});
  t.match(await archive(), { url: `${url}/logs/a`, problem: /run n4 with the same value/ });
  await restart({ archive: 's3://other' });
  t.match(await archive(), { url: 's3://other/logs/a', problem: undefined });
  site.cluster.objectStore(`${url}/logs/a`).objects.clear();
  t.strictSame(await site.read('a'), entries);
  await restart({ archive: 'off' }, {});
  t.strictSame(await site.read('a'), entries);
  await restart({ archive: 'off' });
  t.equal(await archive(), undefined);
  t.ok((await site.read('a')).length < entries.length);
});

t.test('a named log trims nothing until its node has read the policy', async (t) => {
  const { site } = await withLearner({}, {});
  const kept = await site.read('a');
  await site.cluster.close();
  await site.start('n4');
  await site.append('a', ...entries);
  await site.pass(5000);
  t.strictSame(await site.read('a'), [...kept, ...entries]);
  await site.start('n1', 'n2');
  await site.pass(15_000);
  t.ok((await site.read('a')).length < entries.length);
});

t.test('a leader without the option continues the archive', async (t) => {
  const site = await ArchivedCluster.start(evicting);
  await site.append(15);
  const { localOffset } = await site.status();
  await site.restart({ retainBytes, archiveIntervalMs: 1000 });
  await site.append(15);
  const status = await site.status();
  t.match(status, { url, lagBytes: 0, problem: undefined });
  t.not(status.localOffset, localOffset);
  t.strictSame(await site.read(), site.offsets);
});

t.test('a proposed archive suspends the retention of a leader without the option', async (t) => {
  const site = await ArchivedCluster.start({}, { size: 3 });
  await site.restart({ retainBytes }, { n3: { ...evicting, ...follower } });
  await site.append(15);
  t.match(await site.status(), { firstOffset: 0, problem: /no archive, but .* on n3/ });
});

for (const [flag, limit] of [
  ['--retain-bytes', { retainBytes }],
  ['--retain-age', { retainAgeMs: 1000 }],
  ['--retain-free', { retainFreeBytes: 2 ** 40 }],
  ['--archive-retain-age', { ...archiving, archiveRetainAgeMs: 1000 }],
] as const) {
  t.test(`${flag} deletes entries only if a majority has it`, async (t) => {
    const site = await ArchivedCluster.start({}, { size: 3, diskRoomBytes: 2 ** 30 });
    await site.restart(follower, { n1: limit });
    await site.append(15, 20_000, 15_000);
    t.strictSame(await site.read(), site.offsets);
    const { retentionProblem } = await site.cluster.node('n1').status();
    t.match(retentionProblem, new RegExp(`${flag}\\) is \\d+ on n1, but not set on n2`));
    await site.restart(follower, { n1: limit, n2: { ...limit, ...follower } });
    await site.pass(15_000);
    t.not((await site.status()).firstOffset, 0);
  });
}
