/** The ways in which one node is impaired. Healing the networks and the disk ends them. */
import assert from 'node:assert/strict';
import type { SimulatedNode } from '../../../testing/simulated-cluster.js';
import { SimulatedCluster } from '../../../testing/simulated-cluster.js';
import type { Deployment } from './deployment.js';
import type { Recorder } from './recorder.js';

export const faultMs = 45_000;

export interface FaultContext {
  readonly deployment: Deployment;
  readonly cluster: SimulatedCluster;
  readonly recorder: Recorder;
  readonly victim: SimulatedNode;
  readonly leader: SimulatedNode;
}

export interface Fault {
  /** The node's own application would stop with it, so the node gets no callers. */
  readonly stopsProcess?: true;
  readonly isForFollowersOnly?: true;
  /** A leader with this fault is replaced only after its followers have tested their links. */
  readonly isSlowLink?: true;
  /** A returned promise must settle by the end of the fault. */
  begin(context: FaultContext): unknown;
}

function onEachLink(
  cut: (peers: SimulatedCluster['peers'], victim: string, other: string) => void,
): Fault {
  return {
    begin({ cluster, victim }) {
      for (const other of cluster.nodes)
        if (other !== victim) cut(cluster.peers, victim.id, other.id);
    },
  };
}

/** Appends 32 KB/s. */
async function addBulkWriter({ deployment, recorder }: FaultContext): Promise<void> {
  const bulk = await deployment.caller('bulk');
  recorder.repeat(
    bulk,
    'log append',
    () => 250,
    () => bulk.client.append(Buffer.alloc(8000)),
  );
}

export const faults: Readonly<Record<string, Fault>> = {
  none: { isForFollowersOnly: true, begin: () => undefined },
  dead: { stopsProcess: true, begin: ({ deployment, victim }) => deployment.kill(victim) },
  frozen: { stopsProcess: true, begin: ({ victim }) => victim.pause(faultMs) },
  isolated: onEachLink((peers, victim, other) => peers.cutSilently(victim, other)),
  disconnected: onEachLink((peers, victim, other) => peers.cut(victim, other)),
  'cut-inbound': onEachLink((peers, victim, other) => peers.cutOneWay(other, victim)),
  'cut-outbound': onEachLink((peers, victim, other) => peers.cutOneWay(victim, other)),
  'cut-from-leader': {
    isForFollowersOnly: true,
    begin: ({ cluster, victim, leader }) => cluster.peers.cutSilently(victim.id, leader.id),
  },
  'hung-disk': {
    begin({ deployment, victim }) {
      const endMs = deployment.nowMs + faultMs;
      victim.diskDelayMs = () => Math.max(0, endMs - deployment.nowMs);
    },
  },
  'slow-disk': {
    begin({ cluster, victim }) {
      victim.diskDelayMs = () => 500 + 1500 * cluster.random.fraction();
    },
  },
  'slow-uplink': {
    isSlowLink: true,
    begin(context) {
      context.cluster.peers.limitUplink(context.victim.id, 128_000);
      return addBulkWriter(context);
    },
  },
  behind: {
    async begin(context) {
      const { cluster, victim, leader } = context;
      cluster.peers.limitBandwidth(victim.id, 128_000);
      await addBulkWriter(context);
      // A leader receives only acknowledgements, and falls behind only in the logs that it follows.
      if (victim === leader) return;
      await cluster.sleep(faultMs - 11_000);
      const { commitOffset } = await leader.status();
      await cluster.sleep(10_000);
      assert.ok((await victim.status()).endOffset < commitOffset, 'the node is 10 s behind');
    },
  },
  'new-address': {
    stopsProcess: true,
    async begin({ deployment, cluster, victim }) {
      deployment.kill(victim);
      await cluster.sleep(5000);
      victim.address += '-moved';
      await deployment.startNode(victim);
      // Callers can ignore the node until it leads.
      await cluster.client('operator').transfer(victim.id);
    },
  },
  'other-cluster': {
    async begin({ deployment, cluster, victim }) {
      const seed = deployment.options.seed + 1;
      const other = new SimulatedCluster({
        seed,
        size: cluster.nodes.length,
        clock: cluster.clock,
      });
      await Promise.all(other.nodes.map((node) => node.start()));
      const { server } = other.node(victim.id);
      assert.ok(server);
      cluster.clients.redirect(victim.address, server);
    },
  },
};
