/** Nodes with zones beside a node of a release that knows none, which leads the default log. */
import type { Test } from 'tap';
import type { NodePlan } from '../../cli/serve/local-cluster.js';
import { Shell } from '../cli/shell.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import type { Release } from './releases.js';
import { loglog } from './releases.js';

class MixedCluster extends ProcessCluster {
  readonly zones = new Map<string, string>();

  override argumentsOf(node: NodePlan): string[] {
    const zone = this.zones.get(node.id);
    return [...super.argumentsOf(node), ...(zone === undefined ? [] : ['--zone', zone])];
  }
}

export async function mixedZones(t: Test, previous: Release): Promise<void> {
  const cluster = await MixedCluster.plan(t, 4);
  await cluster.start(previous.program);
  const shell = new Shell(cluster.addresses);
  await shell.lines('logs', 'create', 'orders');
  for (const [id, zone] of Object.entries({ n2: 'a', n3: 'a', n4: 'b' })) {
    await cluster.process(id).stop();
    cluster.zones.set(id, zone);
    await cluster.restart(id);
    await until(`${id} to be ready`, async () => (await shell.run(['health'])).status === 0);
  }
  await until('n1 to lead', async () => (await shell.run(['transfer', 'n1'])).status === 0);
  const status = async (): Promise<string> => (await shell.run(['status'])).stdout.toString();
  const before = await status();
  t.match(before, 'n1 leads');
  t.match(before, 'n1 has no zone');
  t.match(before, 'the default log would lose its quorum with zone a');
  t.match(before, "log orders would lose its quorum with zone a; run 'loglog logs rebalance'");
  await shell.lines('logs', 'rebalance');
  t.notMatch(await status(), 'log orders would');
  await t.resolves(loglog(previous, 'status', '--cluster', cluster.addresses.join()));
}
