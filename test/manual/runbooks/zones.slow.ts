/** The procedures of docs/operations/membership.md, and the loss of each zone, with real processes. */
import t from 'tap';
import type { NodePlan } from '../../../cli/serve/local-cluster.js';
import { ClusterSurvey } from '../../../console/backend/cluster-overview.js';
import { connect } from '../../../index.js';
import { Shell } from '../../cli/shell.js';
import { until } from '../../support/embedded-cluster.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { atQuickSize } from '../../support/sizes.js';
import { Deployment } from './deployment.js';
import { Procedure } from './procedure.js';

t.test('zones are assigned to a running cluster, and its voters are spread', async (t) => {
  const site = await Deployment.start(t, 3);
  await site.retry('loglog logs create orders');
  await site.add('n1', 'n4');
  for (const [id, zone] of Object.entries({
    n1: 'rack-1',
    n2: 'Rack-1',
    n3: 'rack-2',
    n4: 'rack-3',
  })) {
    await site.stop(id);
    site.node(id).flags['zone'] = zone;
    await site.start(id);
    await site.retry('loglog health');
  }
  const advice = "log orders would lose its quorum with zone rack-1; run 'loglog logs rebalance'";
  t.match(await site.attempt('loglog health'), { status: 0, stderr: advice });
  t.match(await site.attempt('loglog status --log orders >&2'), {
    status: 3,
    stderr: 'log orders would',
  });
  await using client = await connect(site.node('n1').address);
  const survey = new ClusterSurvey({ client, retention: {} });
  const { findings, nodes } = await survey.overview({ sees: () => true, reads: () => true }, []);
  t.match(
    findings.filter(({ severity }) => severity === 'problem'),
    [
      {
        title: 'Quorum depends on one zone',
        texts: [/^the default log would lose/, advice],
        count: 2,
      },
    ],
  );
  t.equal(nodes[1]?.zone, 'rack-1');

  const assigning = new Procedure(t, site, 'membership.md: Assign zones');
  await assigning.run(2);
  const { status, stdout } = await site.attempt(assigning.commands(3));
  t.equal(status, 3);
  t.notMatch(stdout.toString(), 'log orders would');
  t.match(stdout.toString(), "'loglog logs drain n2' and 'loglog members voters n1,n3,n4'");
  const spreading = new Procedure(t, site, 'membership.md: Logs that depend on one zone');
  await spreading.run(1);
  await spreading.run(2);
  await spreading.retry(3);

  const warned = { status: 0, stderr: /would lose its quorum with zone rack-1/ };
  t.match(await site.attempt('loglog logs drain n4 --dry-run'), warned);
  t.match(await site.attempt('loglog logs move orders n1,n2,n3'), warned);
  t.match(await site.attempt('loglog logs create other --nodes n1,n2,n4'), warned);
  t.equal((await site.attempt('loglog logs rebalance')).stderr, '');
  await site.run('loglog logs create single --replicas 1');
  const [, remedy = ''] = /replicate it with '(.+)'/.exec(await site.run('loglog status')) ?? [];
  await site.run(remedy);
  await site.healthy();
  t.notMatch(await site.run('loglog status'), 'would lose');
});

/** By load alone, the second log would be on n4, n5 and n6. */
const layout = 'abcaabbcc';

class ZonedCluster extends ProcessCluster {
  zoneOf(id: string): string {
    return layout.charAt(this.ids.indexOf(id));
  }

  override argumentsOf(node: NodePlan): string[] {
    return [...super.argumentsOf(node), '--zone', this.zoneOf(node.id)];
  }
}

t.test(
  'nine nodes in three zones lose any one zone, and every log stays available',
  { skip: atQuickSize },
  async (t) => {
    const patient = { timeoutMs: 60_000 };
    const cluster = await ZonedCluster.start(t, layout.length);
    await using client = await connect(cluster.addresses, patient);
    const shell = new Shell(cluster.addresses);
    const logs = [client];
    for (let index = 0; index < 6; index++)
      logs.push(client.log((await client.logs.create(`log-${index}`, patient)).name));
    for (const zone of 'abc') {
      await until('a clean status', async () => (await shell.run(['status'])).status === 0);
      const ids = cluster.ids.filter((id) => cluster.zoneOf(id) === zone);
      await cluster.killNodes(ids);
      await Promise.all(logs.map((log) => log.append(zone, patient)));
      await Promise.all(ids.map((id) => cluster.restart(id)));
    }
    for (const log of logs) {
      const { end: to } = await log.end(patient);
      let text = '';
      for await (const { data } of log.read({ to, follow: true })) text += data.toString();
      t.equal(text, 'abc');
    }
  },
);
