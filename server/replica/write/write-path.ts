/** The parts of a replica that turn uploads into batches: the orderer on the leader, and the assembler on a follower. */
import { noMetrics } from '../../../common/metrics.js';
import { logIdOf } from '../../../proto/machine-log.js';
import type { Consensus } from '../consensus.js';
import { CommitWaits } from '../read/commit-waits.js';
import type { ReplicaContext } from '../replica-context.js';
import { Capacity } from '../space/capacity.js';
import { Assembler } from './assembler.js';
import type { ChainLookup } from './history-proofs.js';
import { HistoryProofs } from './history-proofs.js';
import { Orderer } from './orderer.js';
import { poolOptions, StagingPool } from './staging-pool.js';

export interface WritePath {
  readonly capacity: Capacity;
  readonly pool: StagingPool;
  readonly orderer: Orderer;
  readonly assembler: Assembler;
}

/** Calls to the parts that are constructed later. */
export interface WritePathHandlers {
  readonly isTrimDeferred: () => boolean;
  readonly chainAt: ChainLookup;
  readonly onMissingBody: (producer: string, sequence: number) => void;
}

export function createWritePath(
  { settings, environment }: ReplicaContext,
  { store, driver, outbox, members, links, clusterClock }: Consensus,
  handlers: WritePathHandlers,
): WritePath {
  const { clock, logCount, metrics = noMetrics } = environment;
  const capacity = new Capacity({
    id: settings.id,
    retainBytes: settings.retainBytes,
    clock,
    store,
    logCount,
    membership: () => driver.membership,
    isDeferred: handlers.isTrimDeferred,
    onResume: () => orderer.resume(),
  });
  const shareOf = (bytes: number): number => capacity.shareOf(bytes);
  const pool = new StagingPool({ shareOf, ...poolOptions(settings) }, clock);
  const waits = new CommitWaits(clock, metrics);
  const logId = logIdOf(settings.name, store.files.format.clusterId);
  const orderer: Orderer = new Orderer({
    name: settings.name,
    capacity,
    driver,
    store,
    outbox,
    members,
    clusterClock,
    waits,
    proofs: new HistoryProofs(logId, store, handlers.chainAt),
  });
  const assembler = new Assembler(pool, clock, settings.referenceWaitMs, {
    onAppend: (...append) => driver.append(...append),
    onMissing: handlers.onMissingBody,
    send: (to, message) => links.send(to, message),
    isInTransit: (from, sentMs) => links.isInTransit(from, sentMs),
    recentBatch: (offset) => store.log.recentBatch(offset),
  });
  return { capacity, pool, orderer, assembler };
}
