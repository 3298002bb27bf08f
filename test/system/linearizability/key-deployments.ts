/** The ways in which processes share the key-value store, each with its faults. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { NodePlan } from '../../../cli/serve/local-cluster.js';
import {
  LocalCluster,
  serveArguments,
  startTimeoutMs,
  untilLeader,
} from '../../../cli/serve/local-cluster.js';
import { internal } from '../../../client/internal.js';
import type { Client } from '../../../index.js';
import { connect } from '../../../index.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { freeBasePort } from '../../support/ports.js';
import { loglogProgram } from '../../support/program.js';
import { Network } from '../nemesis/proxy-network.js';
import { kill } from './disturbances.js';
import type { KeyProcess } from './key-process.js';
import type { KeyWorkload } from './key-workload.js';
import { machineLog } from '../../support/machine-log.js';

const electionTimeoutMs = 500;
/** Longer than it takes the others to elect a leader. */
const outageMs = 3 * electionTimeoutMs;

/** By name. All processes run again when a fault resolves. */
export type Faults = Readonly<Record<string, () => Promise<unknown>>>;

export interface Setting {
  readonly directory: string;
  readonly workload: KeyWorkload;
  readonly dice: Dice;
  /** Registers a step of the cleanup. */
  readonly defer: (step: () => unknown) => void;
}

export const deployments = { cluster: startCluster, directory: shareDirectory, cache: readMostly };

export type Deployment = keyof typeof deployments;

/** Its nodes reach each other through the proxies of the nemesis. */
class ProxiedCluster extends LocalCluster {
  network: Network | undefined;

  override argumentsOf(node: NodePlan): string[] {
    const nodes = this.nodes.map((each) => {
      const proxy = each.id === node.id ? undefined : this.network?.address(node.id, each.id);
      return { ...each, peerAddress: proxy ?? each.peerAddress };
    });
    return [
      ...serveArguments('keys', node, nodes),
      '--streams',
      '127.0.0.1:0',
      '--election-timeout',
      `${electionTimeoutMs}ms`,
    ];
  }

  override restart(id: string): Promise<void> {
    return super.restart(id, loglogProgram);
  }
}

async function startCluster({ directory, workload, dice, defer }: Setting): Promise<Faults> {
  const basePort = await freeBasePort(3);
  const cluster = new ProxiedCluster({
    directory,
    basePort,
    count: 3,
    name: 'keys',
    logLevel: 'error',
  });
  const network = (cluster.network = await Network.start([], cluster.nodes));
  defer(() => network.close());
  defer(() => (cluster.kill(), cluster.stop()));
  await cluster.start(loglogProgram);
  const client = await connect(cluster.addresses);
  defer(() => client.close());
  const leaderOf = async (log: Client) => (await untilLeader(log, startTimeoutMs)).leader ?? '';
  const leader = () => leaderOf(machineLog(client));
  const othersThan = (id: string) => network.nodes.filter((each) => each !== id);
  const startApplication = () => workload.start({ cluster: cluster.addresses });
  await leaderOf(client);
  // The first fault may precede the first call of an application.
  await client[internal].machineClient();
  await Promise.all([1, 2, 3].map(startApplication));
  return {
    'kill the leader': async () => kill(cluster, [await leader()], 0),
    'kill all nodes': () => kill(cluster, network.nodes, 0),
    async 'pause the leader'() {
      const process = cluster.processes.get(await leader());
      process?.signal('SIGSTOP');
      await sleep(outageMs);
      process?.signal('SIGCONT');
    },
    // Its clients still reach it.
    async 'isolate the leader'() {
      const id = await leader();
      for (const other of othersThan(id)) network.setBoth(id, other, { type: 'held' });
      await sleep(outageMs);
      network.heal();
    },
    // The node may be too far behind.
    'transfer leadership': async () =>
      client
        .transfer(dice.pick(othersThan(await leader())), { timeoutMs: outageMs })
        .catch(() => undefined),
    'kill an application': () =>
      workload.kill([dice.pick(workload.processes)]).then(startApplication),
  };
}

async function shareDirectory({ directory, workload, dice }: Setting): Promise<Faults> {
  const startApplication = () => workload.start({ directory: join(directory, 'data') });
  const startAll = () => Promise.all([1, 2, 3].map(startApplication));
  const owner = () => ownerOf(workload, dice);
  const killOwner = async () => workload.kill([await owner()]).then(startApplication);
  await startAll();
  return {
    'kill the owner': killOwner,
    'kill two owners in a row': () => killOwner().then(killOwner),
    'kill all applications': () => workload.kill(workload.processes).then(startAll),
    async 'pause the owner'() {
      const process = await owner();
      process.signal('SIGSTOP');
      await sleep(outageMs);
      process.signal('SIGCONT');
    },
  };
}

async function ownerOf({ processes }: KeyWorkload, dice: Dice): Promise<KeyProcess> {
  const processId = await dice.pick(processes).owner();
  const found = processes.find((each) => each.processId === processId);
  assert.ok(found, 'an application owns the directory');
  return found;
}

/** Most calls are reads, many of which the owner answers in its own thread. */
async function readMostly(setting: Setting): Promise<Faults> {
  setting.workload.readShare = 0.85;
  return { ...(await shareDirectory(setting)), "kill the owner's thread": () => strand(setting) };
}

/** A blocked owner reads a cached key after its successor has changed that, and before it hears of the death of its thread. */
async function strand({ directory, workload, dice }: Setting): Promise<void> {
  const { recorder } = workload;
  const owner = await ownerOf(workload, dice);
  const other = dice.pick(workload.processes.filter((each) => each !== owner));
  const [key, gate] = ['stranded', join(directory, 'gate')];
  const stranded = owner.call({ kind: 'get', key }, gate);
  while ((await other.owner().catch(() => owner.processId)) === owner.processId) await sleep(20);
  const set = { kind: 'set', key, value: recorder.newValue() } as const;
  await recorder.recordKey(recorder.newClient(), set, () => other.call(set));
  const read = recorder.recordKey(recorder.newClient(), { kind: 'get', key }, async () => {
    await writeFile(gate, '');
    return stranded;
  });
  // Without its node, the application can only fail the read.
  await Promise.race([read.catch(() => undefined), sleep(outageMs)]);
  await workload.kill([owner]);
  await workload.start({ directory: join(directory, 'data') });
}
