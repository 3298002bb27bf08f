/** The parts of a replica that store the log and keep it equal on the members. The other groups build on them. */
import type { Raft } from '../raft/raft.js';
import { Scrubber } from '../repair/scrubber.js';
import { BaseTransfer } from './base-transfer.js';
import { ClusterClock } from './cluster-clock.js';
import { createRaft } from './create-raft.js';
import { RaftDriver } from './raft-driver.js';
import type { Opened, ReplicaContext } from './replica-context.js';
import { Outbox } from './write/outbox.js';

export interface Consensus extends Opened {
  readonly raft: Raft;
  readonly driver: RaftDriver;
  readonly outbox: Outbox;
  readonly clusterClock: ClusterClock;
  readonly bases: BaseTransfer;
  readonly scrubber: Scrubber;
}

export function createConsensus(
  { settings, directory, environment, handlers }: ReplicaContext,
  opened: Opened,
): Consensus {
  const { clock, random, logCount } = environment;
  const { store, members, links } = opened;
  const { logger } = settings;
  const clusterClock = new ClusterClock(clock, logger, () => members.ids.length);
  const outbox = new Outbox(store.log, members, links, clock, handlers.onFailed);
  const raft = createRaft(settings, directory, store, random);
  const driver = new RaftDriver({
    raft,
    store,
    directory,
    outbox,
    clock,
    clusterClock,
    logger,
    handlers,
  });
  const scrubber = new Scrubber(store.log, store.repair, clock, { logCount, ...settings });
  const bases = new BaseTransfer({
    store,
    clock,
    links,
    onFetched: (base) => driver.step({ type: 'baseFetched', base }),
    peers: () => members.others,
  });
  return { ...opened, raft, driver, outbox, clusterClock, bases, scrubber };
}
