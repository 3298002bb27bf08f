/** The scenarios, by name, and their limits (docs/guide/guarantees.md). */
import assert from 'node:assert/strict';
import { diceOf } from '../../../testing/seeded-random.js';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import type { RunOptions } from './deployment.js';
import { Deployment } from './deployment.js';
import type { Fault } from './faults.js';
import { faultMs, faults } from './faults.js';
import { namedLog } from './features.js';
import type { Recorder, Report } from './recorder.js';
import { slowLinkScenarios } from './slow-link.js';
import { Workload } from './workload.js';

const followerPauseMsMax = 3000;
const leaderPauseMsMax = 5000;
const slowLeaderPauseMsMax = 15_000;
const beyondAppendsMsMax = 1000;

/** Most pauses begin with the fault. Callers are busiest then, and slow down afterward to save CPU time. */
const busy = { periodMs: 700, durationMs: 2000 };
const calmPeriodMs = 4000;

export interface ScenarioOptions extends RunOptions {
  /** The names of the features to run; all by default. */
  readonly only?: readonly string[] | undefined;
}

export type Scenario = (options: ScenarioOptions) => Promise<Report>;

/** `led` has the workloads whose log the impaired node leads, with `log` for the default log. */
function limitMsOf(
  feature: string,
  led: readonly string[],
  recorder: Recorder,
  fault: Fault,
): number {
  const log = [namedLog, 'sharded'].find((name) => feature.startsWith(name)) ?? 'log';
  if (!led.includes(log)) return followerPauseMsMax;
  if (fault.isSlowLink) return slowLeaderPauseMsMax;
  const appends = `${log} append`;
  if (feature === appends) return leaderPauseMsMax;
  // Appends that exceed their own limit do not excuse other features.
  const appendsMs = Math.min(recorder.pauseMs(appends), leaderPauseMsMax);
  return Math.max(leaderPauseMsMax, appendsMs + beyondAppendsMsMax);
}

async function logsLedBy({ admin }: Deployment, node: SimulatedNode): Promise<string[]> {
  const { logs } = await admin.logs.list();
  const led = logs
    .filter(({ leader }) => leader === node.id)
    .map(({ name }) => (name === namedLog ? name : 'sharded'));
  return (await node.status()).role === 'leader' ? ['log', ...led] : led;
}

async function impairNode(fault: Fault, role: string, options: ScenarioOptions): Promise<Report> {
  const deployment = await Deployment.start(options);
  const { cluster } = deployment;
  const { below, pick } = diceOf(cluster.random);
  const workload = new Workload(deployment, options.only);
  const { recorder } = workload;
  await cluster.clock.run(workload.createLogs());
  const leader = await cluster.leader();
  const victim = role === 'leader' ? leader : pick(cluster.nodes.filter((node) => node !== leader));
  const healthy = cluster.nodes.filter((node) => node !== victim);

  const run = async (): Promise<Report> => {
    workload.periodMs = busy.periodMs;
    const source = pick(await Promise.all(healthy.map((node) => workload.addBusy(node.id, node))));
    await workload.addBusy('remote');
    const wakeUps = [await workload.addIdle('idle')];
    const places = new Map<string, SimulatedNode | undefined>([
      ['wait-a', undefined],
      ['wait-b', undefined],
    ]);
    if (!fault.stopsProcess) {
      await workload.addBusy(victim.id, victim);
      await workload.addReplica(`${victim.id}-repl`, victim);
      wakeUps.push(await workload.addIdle(`${victim.id}-idle`, victim));
      places.set(`${victim.id}-wait`, victim);
    }
    wakeUps.push(await workload.addWaiting(source, places));
    await cluster.sleep(1000 + below(1000));

    const led = await logsLedBy(deployment, victim);
    assert.equal(led.includes('log'), role === 'leader', 'the leader is stable before the fault');
    const title = `${victim.id} of ${cluster.nodes.length} is impaired, and leads: ${led.join(', ') || 'nothing'}`;
    deployment.print(title);
    // Either before the nodes can have noticed the fault, or at any time during it.
    for (const wakeUp of wakeUps) cluster.clock.after(below(pick([1000, 30_000])), wakeUp);
    cluster.clock.after(busy.durationMs, () => (workload.periodMs = calmPeriodMs));
    await Promise.all([
      fault.begin({ deployment, cluster, recorder, victim, leader }),
      cluster.sleep(faultMs),
    ]);

    deployment.print(`${victim.id} is healed`);
    cluster.peers.heal();
    cluster.clients.heal();
    victim.diskDelayMs = null;
    if (!victim.isRunning) await deployment.startNode(victim);
    await cluster.sleep(2 * calmPeriodMs);
    await workload.finish();
    const { table, violations } = recorder.report((feature) =>
      limitMsOf(feature, led, recorder, fault),
    );
    return { table: `${title}\n${table}`, violations };
  };
  return cluster.clock.run(run());
}

/** The time between two replacements. */
const replacementMs = 30_000;

async function replaceAllNodes(options: ScenarioOptions): Promise<Report> {
  const deployment = await Deployment.start(options, options.size ?? 3);
  const { cluster, admin } = deployment;
  const workload = new Workload(deployment, options.only);
  const run = async (): Promise<Report> => {
    await workload.createLogs();
    const wakeUp = await workload.addIdle('idle');
    for (const [index, old] of cluster.founders.entries()) {
      const spare = cluster.node(`n${cluster.founders.length + index + 1}`);
      await Promise.all([
        deployment.startNode(spare),
        admin.changeMembers({ type: 'add', id: spare.id, address: spare.peerAddress }),
      ]);
      await cluster.sleep(2000);
      for (const { name, nodes } of (await admin.logs.list()).logs)
        await admin.logs.move(
          name,
          nodes.map((id) => (id === old.id ? spare.id : id)),
        );
      await admin.changeMembers({ type: 'replace', id: old.id, by: spare.id });
      deployment.kill(old);
      deployment.print(`${spare.id} has replaced ${old.id}`);
      await cluster.sleep(replacementMs);
    }
    wakeUp();
    await workload.finish();
    return workload.recorder.report(() => followerPauseMsMax);
  };
  return cluster.clock.run(run());
}

export const scenarios: ReadonlyMap<string, Scenario> = new Map<string, Scenario>([
  ...Object.entries(faults).flatMap(([name, fault]) =>
    (fault.isForFollowersOnly ? ['follower'] : ['follower', 'leader']).map(
      (role): [string, Scenario] => [
        `${role}/${name}`,
        (options) => impairNode(fault, role, options),
      ],
    ),
  ),
  ['replaced', replaceAllNodes],
  ...slowLinkScenarios,
]);

/** Every fourth seed has five nodes. */
export function sizeOf(seed: number): number {
  return seed % 4 === 0 ? 5 : 3;
}
