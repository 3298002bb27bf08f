/** Three nodes whose log records protocol 7, because `loglog upgrade` was never run. One follower is behind. */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Test } from 'tap';
import { untilStatus } from '../../cli/serve/local-cluster.js';
import type { Client, ClusterStatus, NodeStatus } from '../../index.js';
import { connect } from '../../index.js';
import { peerVersions } from '../../server/raft/types.js';
import { foundingVersion } from '../../server/raft/types.js';
import { machineLog } from '../support/machine-log.js';
import { ProcessCluster } from '../support/process-cluster.js';
import type { Application } from './application.js';
import { messagesOf, nextOffset, openApplication } from './application.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import { patient } from './shop.js';
import { appendEntry, ownEntriesOf } from './stored-cluster-entries.js';
import { interruptFirstStart, keepNodes, planStoredNodes } from './stored-cluster-nodes.js';

const flags = ['--segment-bytes', '64KiB'];
const stream = 'chat';

interface Written {
  readonly entries: string[];
  /** The offset after each message of the stream. Each message is its own index. */
  readonly streamOffsets: string[];
  /** The state of the machine, as JSON. */
  state: string;
}

async function writeRound(app: Application, written: Written): Promise<void> {
  const { entries, streamOffsets } = written;
  await appendEntry(app.client, entries);
  const method = streamOffsets.length === 0 ? 'PUT' : 'POST';
  streamOffsets.push(nextOffset(await app.request(method, stream, [streamOffsets.length])));
  // Several rounds exceed `snapshotBytes`, so the log has snapshots that would permit reclaiming.
  await app.machine.submit('command'.repeat(2000));
  written.state = JSON.stringify(await app.state());
}

/** The first release bootstraps the cluster. Each further one then runs it, after all nodes have stopped. */
export async function storeUnfinalized(
  t: Test,
  releases: readonly Release[],
  directory: string,
): Promise<Written> {
  const cluster = await ProcessCluster.plan(t, 3, flags);
  const written: Written = { entries: [], streamOffsets: [], state: '' };
  for (const release of releases) {
    await cluster.stop();
    await cluster.start(release.program);
    await using app = await openApplication(release, cluster.addresses, join(directory, 'stores'));
    for (let round = 0; round < 8; round++) await writeRound(app, written);
    if (release !== releases.at(-1)) continue;
    await cluster.settled(app.client);
    const { leader, nodes } = await app.client.status();
    // The status of 0.1.0 has no such field.
    if (release.name !== '0.1.0')
      assert.ok(nodes.every((node) => node.reachable && node.clusterVersion === foundingVersion));
    await cluster.killNodes([leader === 'n3' ? 'n2' : 'n3']);
    await writeRound(app, written);
  }
  await keepNodes(cluster, directory);
  return written;
}

async function checkContents(t: Test, app: Application, written: Written): Promise<void> {
  const { entries, streamOffsets, state } = written;
  t.same(await ownEntriesOf(app.client), entries, 'entries');
  t.equal(JSON.stringify(await app.state()), state, 'the machine');
  const messages = [...streamOffsets.keys()];
  const found: unknown[][] = [];
  for (const offset of ['-1', ...streamOffsets]) found.push(await messagesOf(app, stream, offset));
  t.same(
    found,
    [messages, ...messages.map((index) => messages.slice(index + 1))],
    'the stream, from each stored offset',
  );
}

/** Only the leader of a log with machines reports its space. */
function spaceIn({ nodes }: ClusterStatus): NodeStatus['space'] {
  return nodes.flatMap((node) => (node.reachable && node.space) || [])[0];
}

async function checkHistoryIsKept(t: Test, client: Client, { addresses }: ProcessCluster) {
  const machines = machineLog(client);
  const status = await untilStatus(machines, (each) => spaceIn(each)?.heldBy !== undefined, {
    ...patient,
    what: 'a report of the space',
  });
  t.match(spaceIn(status), { reclaims: false, heldBy: /reclaiming is off/ });
  t.same(
    (await client.status()).nodes.map((node) => node.reachable && node.firstOffset),
    [0, 0, 0],
    'no history was removed',
  );
  await loglog(current, 'reclaim', '--cluster', addresses.join());
  const reclaims = (each: ClusterStatus): boolean => spaceIn(each)?.reclaims === true;
  await t.resolves(
    untilStatus(machines, reclaims, { ...patient, what: 'reclaiming' }),
    'on request',
  );
}

export async function checkUnfinalized(
  t: Test,
  directory: string,
  written: Written,
  isInterrupted: boolean,
): Promise<void> {
  const cluster = await planStoredNodes(t, directory, 3, flags);
  if (isInterrupted) await interruptFirstStart(cluster);
  await cluster.start();
  await using client = await connect(cluster.addresses, patient);
  const isRaised = ({ nodes }: ClusterStatus): boolean =>
    nodes.every((node) => node.reachable && node.clusterVersion === peerVersions.max);
  await untilStatus(client, isRaised, { ...patient, what: 'raising the version' });
  await cluster.settled(client);
  for (const node of cluster.ids)
    t.same(await ownEntriesOf(client, { node }), written.entries, `the entries on ${node}`);

  await using app = await openApplication(current, cluster.addresses, join(directory, 'stores'));
  await checkContents(t, app, written);
  t.equal(app.applyCalls(), 0, 'the store is reused');
  await writeRound(app, written);
  await checkContents(t, app, written);
  await checkHistoryIsKept(t, client, cluster);
}
