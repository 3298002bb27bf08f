/** A cluster of an earlier release is upgraded, grown, rebalanced and drained, under writes and kills. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import type { Client } from '../../index.js';
import { connect } from '../../index.js';
import { replicasIn } from '../../server/identity/replica-label.js';
import { systemDisk } from '../../server/index.js';
import { ProcessCluster } from '../support/process-cluster.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';

const patient = { timeoutMs: 120_000 };

/** Appends numbers until the returned function is called, which checks the log against the acknowledgements. */
function keepWriting(log: Client) {
  const acknowledged: string[] = [];
  const stopping = new AbortController();
  const writing = (async () => {
    do {
      const { offsets } = await log.append(String(acknowledged.length), patient);
      acknowledged.push(`${acknowledged.length}@${offsets[0]}`);
      await sleep(250);
    } while (!stopping.signal.aborted);
  })();
  writing.catch(() => undefined);
  return async () => {
    stopping.abort();
    await writing;
    const { end: to } = await log.end(patient);
    const found: string[] = [];
    for await (const { data, offset } of log.read({ to, follow: true, verify: true })) {
      found.push(`${data.toString()}@${offset}`);
    }
    assert.deepEqual(found, acknowledged);
  };
}

/** An operator repeats a command that a failover has interrupted. */
async function eventually(attempt: () => Promise<unknown>) {
  const endMs = performance.now() + patient.timeoutMs;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > endMs) throw error;
      await sleep(500);
    }
  }
}

export async function scaleOut(t: Test, previous: Release) {
  const cluster = await ProcessCluster.plan(t, 6, ['--segment-bytes', '64KiB']);
  const [founders, seeds] = [cluster.ids.slice(0, 3), cluster.addresses.slice(0, 3)];
  const cli = (...args: string[]) => loglog(current, ...args, '--cluster', seeds.join());
  const kill = async (id: string) => {
    await cluster.killNodes([id]);
    await cluster.restart(id);
  };
  await Promise.all(founders.map((id) => cluster.restart(id, previous.program)));
  await using oldClient = await previous.library.connect(seeds, patient);
  await using client = await connect(seeds, patient);
  const checks = [keepWriting(oldClient)];
  for (const id of founders) await kill(id);
  await t.rejects(client.logs.create('early', patient), /loglog upgrade/);
  await eventually(() => cli('upgrade', '--yes'));
  for (let index = 0; index < 12; index += 1) {
    const { name } = await client.logs.create(`log-${index}`, patient);
    checks.push(keepWriting(client.log(name)));
  }
  for (const { id, peerAddress: address } of cluster.nodes.slice(3)) {
    await cluster.restart(id);
    await eventually(() => client.changeMembers({ type: 'add', id, address }));
  }
  const placed = async () => {
    const { logs } = await client.logs.list(patient);
    return cluster.ids.map((id) => logs.filter(({ nodes }) => nodes.includes(id)).length);
  };
  const runWithKill = async (victim: string, ...args: string[]) => {
    const before = await placed();
    const killing = eventually(async () => assert.notDeepEqual(await placed(), before)).then(() =>
      kill(victim),
    );
    await Promise.all([killing, eventually(() => cli('logs', ...args))]);
  };

  await runWithKill(await cluster.leader(client), 'rebalance');
  await eventually(async () => {
    await cli('logs', 'rebalance');
    assert.deepEqual(await placed(), [6, 6, 6, 6, 6, 6]);
  });
  await t.rejects(client.changeMembers({ type: 'remove', id: 'n6' }, patient), /logs drain n6/);
  await runWithKill('n5', 'drain', 'n6');
  await eventually(async () =>
    assert.deepEqual(await replicasIn(systemDisk, cluster.process('n6').plan.directory), []),
  );
  await eventually(() => client.changeMembers({ type: 'remove', id: 'n6' }));
  await cluster.killNodes(['n6', 'n1']);
  await t.resolves(
    Promise.all(checks.map((check) => check())),
    'every entry is at its offset, once',
  );
}
