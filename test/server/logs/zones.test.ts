import t from 'tap';
import { checkLogs } from '../../../cli/commands/status/cluster-check.js';
import { notes, zoneProblems } from '../../../client/checks/catalogue-checks.js';
import { textsOf } from '../../../client/checks/finding-kinds.js';
import type { Plan } from '../../../common/log-plans.js';
import { planDrain, planRebalance } from '../../../common/log-plans.js';
import { problemIn, statusLines } from '../../../cli/commands/status/status-report.js';
import { resolveOptions } from '../../../server/settings/options.js';
import { LogsCluster } from './logs-cluster.js';

/** `zones` has a letter for each node, or a dash for none. Nodes n1 to n3 vote in the default log. */
async function zoned(zones: string): Promise<LogsCluster> {
  const site = await LogsCluster.start(zones.length);
  for (const [index, zone] of zones.split('').entries()) await restart(site, `n${index + 1}`, zone);
  await site.pass(2500);
  return site;
}

async function restart(site: LogsCluster, id: string, zone: string): Promise<void> {
  const node = site.cluster.node(id);
  await site.run(node.stop());
  await site.run(node.start(zone === '-' ? {} : { zone }));
  await site.pass(200);
}

async function checked(site: LogsCluster) {
  const status = await site.run(site.admin.status({ timeoutMs: 500 }));
  const logs = await site.run(checkLogs(site.admin, status, 3000));
  const [problems, error] = [textsOf(zoneProblems(status, logs)), problemIn(status, logs)];
  return {
    status,
    problems,
    error,
    notes: textsOf(notes(logs)),
    text: statusLines(status, logs).join('\n'),
  };
}

async function execute(site: LogsCluster, { moves }: Plan): Promise<void> {
  for (const { name, to } of moves) await site.run(site.admin.logs.move(name, to));
  await site.pass(1500);
}

/** The zones of each log, as in 'abc'. */
async function spreads(site: LogsCluster): Promise<string[]> {
  const { logs, nodes } = await site.list();
  const zoneOf = (id: string) => nodes.find((node) => node.id === id)?.zone ?? '-';
  return logs.map((log) => log.nodes.map(zoneOf).toSorted().join(''));
}

t.test('a zone is validated, and its case is ignored', async (t) => {
  const zoneOf = (zone: unknown) =>
    resolveOptions({ id: 'n1', clusterName: 'c', directory: 'd', zone: zone as string }).zone;
  t.equal(zoneOf(undefined), undefined);
  t.equal(zoneOf('DB-1.rack_7.example.com'), 'db-1.rack_7.example.com');
  t.equal(zoneOf('a'.repeat(253))?.length, 253);
  for (const bad of ['', ' a', 'a b', 'a\n', '-a', '$(ZONE)', '%H', 'zoné', 'a'.repeat(254), 1])
    t.throws(() => zoneOf(bad), { code: 'CONFIG_INVALID', message: /zone/ });
});

t.test('nine nodes in three zones lose any one zone, and every log stays available', async (t) => {
  // By load alone, the second log would be on n4, n5 and n6.
  const layout = 'abcaabbcc';
  const site = await zoned(layout);
  const names = ['x', 'y', 'z', 'five'];
  for (const name of names)
    await site.run(site.admin.logs.create(name, { replicaCount: name === 'five' ? 5 : 3 }));
  await site.pass(1500);
  t.equal((await checked(site)).error, undefined);
  for (const zone of 'abc') {
    const ids = site.cluster.nodes.filter((_, i) => layout[i] === zone).map(({ id }) => id);
    site.crash(...ids);
    await site.run(site.admin.append(zone));
    for (const name of names) await site.append(name, zone);
    for (const id of ids) await site.run(site.cluster.node(id).start({ zone }));
    await site.pass(3000);
  }
  for (const name of names) t.strictSame(await site.read(name), ['a', 'b', 'c'], name);
});

t.test('a move within a zone survives the loss of that zone at any moment', async (t) => {
  const site = await zoned('abca');
  const { key } = await site.create('x', ['n1', 'n2', 'n3']);
  for (const [round, delayMs] of [0, 10, 20, 40, 80].entries()) {
    const nodes = [round % 2 === 0 ? 'n4' : 'n1', 'n2', 'n3'];
    await site.change({ type: 'move', key, nodes });
    await site.pass(delayMs);
    site.crash('n1', 'n4');
    await t.resolves(site.append('x', 'entry'));
    for (const id of ['n1', 'n4']) await site.run(site.cluster.node(id).start({ zone: 'a' }));
    await site.move('x', nodes);
  }
});

t.test('a log that is created while a zone is down is reported, and spread later', async (t) => {
  const site = await zoned('abcab');
  site.cluster.node('n3').kill();
  await site.pass(3000);
  await site.create('x');
  t.strictSame((await checked(site)).problems, [
    "log x would lose its quorum with zone a; start n3, then run 'loglog logs rebalance'",
  ]);
  await site.run(site.cluster.node('n3').start({ zone: 'c' }));
  await site.pass(3000);
  t.equal((await checked(site)).error?.message, 'found 1 problem');
  await execute(site, planRebalance(await site.list()));
  t.strictSame(await spreads(site), ['abc']);
  t.equal((await checked(site)).error, undefined);
});

t.test('the zone of a dead node outlasts a rolling restart of the others', async (t) => {
  const site = await zoned('abcbac');
  await site.create('x', ['n1', 'n3', 'n4']);
  site.cluster.node('n4').kill();
  for (const [id, zone] of Object.entries({ n1: 'a', n2: 'b', n3: 'c', n5: 'a', n6: 'c' }))
    await restart(site, id, zone);
  await site.pass(3000);
  t.match((await checked(site)).status.nodes[3], { id: 'n4', reachable: false, zone: 'b' });
  // n2 comes first, but would share a zone with n4.
  t.strictSame(planDrain(await site.list(), ['n3']).moves[0]?.to, ['n1', 'n4', 'n6']);
});

t.test('a node that restarts with another zone, or none, is reported', async (t) => {
  const site = await zoned('abcc');
  await site.create('x');
  await restart(site, 'n3', 'A');
  t.strictSame((await checked(site)).problems, [
    "the default log would lose its quorum with zone a; run 'loglog logs drain n3' and " +
      "'loglog members voters n1,n2,n4', then add n3 again with 'loglog members add'",
    "log x would lose its quorum with zone a; run 'loglog logs rebalance'",
  ]);
  await restart(site, 'n3', '-');
  const { problems } = await checked(site);
  t.equal(problems.length, 1);
  t.match(problems[0], /^n3 has no zone/);
  await site.pass(1500);
  await site.run(site.cluster.node('n3').stop());
  await site.pass(3000);
  t.equal((await site.list()).nodes[2]?.zone, undefined, 'its earlier zone is forgotten');
});

t.test('two zones are too few, and one replica is only noted', async (t) => {
  const site = await zoned('aba');
  await site.create('x');
  await site.create('y');
  t.strictSame((await checked(site)).problems, [
    "the default log would lose its quorum with zone a; add nodes in other zones with 'loglog members add', after which this report names the voters to choose",
    "logs x, y would lose their quorum with zone a; add nodes in other zones, then run 'loglog logs rebalance'",
  ]);
  await restart(site, 'n3', 'c');
  await site.create('single', ['n2']);
  await site.pass(3000);
  const found = await checked(site);
  t.equal(found.error, undefined);
  t.strictSame(found.notes, [
    "log single would lose its quorum with zone b; replicate it with 'loglog logs move single n1,n2,n3'",
  ]);
});

t.test('a cluster without zones never mentions them', async (t) => {
  const site = await LogsCluster.start(3);
  await site.create('single', ['n1']);
  await site.pass(1500);
  const { text, error } = await checked(site);
  t.notMatch(text, /zone/);
  t.equal(error, undefined);
});
