/**
 * Begins a new lineage: a cluster whose only member is one stopped node, with all entries of its log. It is
 * the way out when a majority is lost for good, and nobody can tell any more what was acknowledged.
 *
 * Nodes of different lineages never connect, so a majority that returns after all cannot mix in. The
 * identity goes first for that reason. If the log named this node as its only member while the identity was
 * still the old one, a crash in between would leave a node that leads the old cluster without the others.
 * Until the hard state admits the new incarnation, which comes last, the node does not vote. To begin the
 * lineage again is harmless.
 */
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Batch } from '../../proto/batch.js';
import { buildBatch } from '../../proto/batch.js';
import { LogLogError } from '../../proto/errors.js';
import type { Disk } from '../disk/disk.js';
import { drawIncarnation, drawNumber } from '../identity/directory.js';
import { HardState } from '../identity/hard-state.js';
import type { Identity } from '../identity/identity.js';
import { loadIdentity, saveIdentity } from '../identity/identity.js';
import type { LogState } from '../log/log-state.js';
import { membershipBody } from '../log/membership-body.js';
import { findMember, foundedBy } from '../raft/membership.js';
import type { Membership, NodeId } from '../raft/types.js';
import { ownProposal } from '../group/proposal.js';
import type { OfflineEnvironment } from './offline-log.js';
import { OfflineLog } from './offline-log.js';

export interface LineageEnvironment extends OfflineEnvironment {
  readonly random: RandomSource;
}

/** What the node has, and what that says of the entries that it lacks. */
export interface Recovered {
  readonly clusterId: string;
  /** All that is before this offset is kept. */
  readonly endOffset: number;
  /** Everything before this offset was committed; the directory cannot tell for what follows. */
  readonly committedOffset: number;
  /** When the last batch was ordered; null if the log is empty. */
  readonly lastTimeMs: number | null;
  /** Of the last batch; 0 if the log is empty. */
  readonly lastTerm: number;
  /** The latest that the node has heard of; a leader of a later term than `lastTerm` may have appended. */
  readonly term: number;
}

/** Of the identity, what stays. */
type ClusterOfOne = Pick<Identity, 'clusterId' | 'clusterName' | 'nodeId' | 'segmentBytesMax'>;

/**
 * Gives up the other nodes of a cluster, for good. Nothing has changed if it throws WRONG_NODE,
 * WRONG_CLUSTER, DIRECTORY_IN_USE or DATA_CORRUPT.
 */
export async function recoverNode(
  environment: LineageEnvironment,
  directory: string,
  id: NodeId,
  lostCluster: string,
): Promise<Recovered> {
  const { disk } = environment;
  const lock = await disk.lock(directory);
  try {
    const identity = await loadIdentity(disk, directory);
    if (identity === undefined) {
      const reason = `data directory ${directory} has no identity; check --data`;
      throw new LogLogError('DATA_CORRUPT', reason);
    }
    if (identity.nodeId !== id) {
      const reason = `data directory ${directory} belongs to node ${identity.nodeId}, not to ${id}`;
      throw new LogLogError('WRONG_NODE', `${reason}; check --id and --data`);
    }
    if (identity.clusterName !== lostCluster) {
      throw new LogLogError(
        'WRONG_CLUSTER',
        `data directory ${directory} belongs to cluster ${identity.clusterName}, not to ` +
          `${lostCluster}; nothing was changed`,
      );
    }
    return await beginLineage(environment, directory, identity);
  } finally {
    await lock.release();
  }
}

/** The caller holds the directory's lock. */
export async function beginLineage(
  { disk, clock, random }: LineageEnvironment,
  directory: string,
  cluster: ClusterOfOne,
): Promise<Recovered> {
  const { clusterId, nodeId, clusterName, segmentBytesMax } = cluster;
  const term = await lastTermHeard(disk, directory);
  const log = await OfflineLog.open({ disk, clock }, directory, cluster);
  const { tip, commitOffset } = log.store;
  const { lastTerm, lastTimeMs, endOffset } = tip;
  const recovered = {
    clusterId,
    endOffset,
    lastTerm,
    committedOffset: commitOffset,
    lastTimeMs: endOffset === 0 ? null : lastTimeMs,
    term: Math.max(term, lastTerm),
  };
  const incarnation = drawIncarnation(random);
  const newTerm = recovered.term + 1;
  try {
    await saveIdentity(disk, directory, {
      clusterId,
      clusterName,
      nodeId,
      segmentBytesMax,
      incarnation,
      lineage: drawNumber(random),
      members: [nodeId],
      // A founder that never started would count as a member that has promised nothing.
      founders: {},
    });
    await log.start();
    const alone = onlyMember(tip, nodeId, incarnation);
    await log.append([membershipBatch(tip, clock, newTerm, alone)]);
  } finally {
    await log.close();
  }
  const noPromises = { term: newTerm, vote: null, admitted: null };
  const hardState = await HardState.create(disk, directory, noPromises);
  await hardState.save(newTerm, null, incarnation);
  await hardState.close();
  return recovered;
}

/** 0 if the file is corrupt: what the node has promised binds it only in the lineage that it leaves. */
async function lastTermHeard(disk: Disk, directory: string): Promise<number> {
  try {
    return (await HardState.peek(disk, directory)).term;
  } catch (error) {
    if (error instanceof LogLogError && error.code === 'DATA_CORRUPT') return 0;
    throw error;
  }
}

function onlyMember({ memberships }: LogState, id: NodeId, incarnation: number): Membership {
  const last = memberships.at(-1) ?? foundedBy([id], new Map());
  const address = findMember(last, id)?.address ?? '';
  const { version } = last;
  return { members: [{ id, incarnation, address }], voters: [id], previousVoters: [], version };
}

function membershipBatch(
  { endOffset: offset, endChain, lastTimeMs }: LogState,
  clock: Clock,
  term: number,
  membership: Membership,
): Batch {
  const body = membershipBody(membership);
  const timeMs = Math.max(lastTimeMs, clock.wallMs());
  const fields = { ...ownProposal('membership', body), offset, term, timeMs };
  return buildBatch(fields, body, endChain);
}
