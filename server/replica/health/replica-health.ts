/** The parts with which a replica judges itself, its leader and its peers. */
import type { Consensus } from '../consensus.js';
import type { ReadPath } from '../read/read-path.js';
import type { ReplicaContext } from '../replica-context.js';
import type { WritePath } from '../write/write-path.js';
import { LeaderWatch } from './leader-watch.js';
import { PeerSilence } from './peer-silence.js';
import { Readiness } from './readiness.js';
import { SelfCheck } from './self-check.js';

export interface ReplicaHealth {
  readonly leaderWatch: LeaderWatch;
  readonly selfCheck: SelfCheck;
  readonly readiness: Readiness;
  readonly peerSilence: PeerSilence;
}

export function createHealth(
  {
    settings,
    environment: { clock, processStatus },
    handlers: { isDiskFull, reportToPeers },
  }: ReplicaContext,
  { raft, driver, store, links, capacity, orderer, readers }: Consensus & WritePath & ReadPath,
): ReplicaHealth {
  const leaderWatch: LeaderWatch = new LeaderWatch({
    settings,
    clock,
    driver,
    links,
    reports: capacity.reports,
    canWrite: () => orderer.stalled === null && selfCheck.impairment?.kind !== 'disk',
    reportToPeers,
  });
  const isLeaderLate = (): boolean => leaderWatch.isLateForAll;
  const selfCheck = new SelfCheck({
    settings,
    raft,
    driver,
    store,
    readers,
    isDiskFull,
    isLeaderLate,
    processStatus,
  });
  const readiness = new Readiness(selfCheck, settings.electionTimeoutMs, isDiskFull);
  return { leaderWatch, selfCheck, readiness, peerSilence: new PeerSilence() };
}
