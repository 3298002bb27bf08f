/** The parts of a replica that archive the log, remove its old segments, and report its use of disk space. */
import { deleteDelayMsDefault } from '../../archive/cleanup.js';
import { leastMatched } from '../../raft/admission.js';
import { ClusterPolicy, InheritedPolicy } from '../archiving/archive-policy.js';
import { Archiver } from '../archiving/archiver.js';
import type { Consensus } from '../consensus.js';
import type { ReadPath } from '../read/read-path.js';
import type { ReplicaContext } from '../replica-context.js';
import type { WritePath } from '../write/write-path.js';
import { AgeRoller } from './age-roller.js';
import { Ballast } from './ballast.js';
import { ErasureDemand } from './erasure-demand.js';
import type { HistoryPolicy } from './history-policy.js';
import { ClusterHistoryPolicy, inheritedHistoryPolicy } from './history-policy.js';
import { MachineSizes } from './machine-sizes.js';
import { PreviousLogKeeper } from './previous-log-keeper.js';
import { Reclaimer } from './reclaimer.js';
import { RemovalLoop } from './removal-loop.js';
import { RetentionLimits } from './retention-limits.js';
import { Retention } from './retention.js';
import { SpaceRequests } from './space-requests.js';
import { SpaceUsage } from './space-usage.js';
import { TrimGrace } from './trim-grace.js';
import { Trimmer } from './trimmer.js';

type LogParts = Consensus & WritePath & ReadPath;

export class SpaceManagement {
  readonly sizes: MachineSizes;
  readonly trimmer: Trimmer;
  readonly limits: RetentionLimits;
  readonly archiver: Archiver;
  readonly retention: Retention;
  readonly historyPolicy: HistoryPolicy;
  readonly reclaimer: Reclaimer;
  readonly removals: RemovalLoop;
  readonly usage: SpaceUsage;
  readonly ballast: Ballast;
  readonly previousLog: PreviousLogKeeper;
  readonly erasure: ErasureDemand;
  readonly requests: SpaceRequests;

  constructor(context: ReplicaContext, parts: LogParts) {
    const { settings, directory, environment, handlers } = context;
    const { store, driver, orderer, capacity } = parts;
    const { clock } = environment;
    const { name, logger } = settings;
    const { onFailed } = handlers;
    const voters = () => driver.membership.voters;
    this.sizes = new MachineSizes(store);
    this.trimmer = createTrimmer(context, parts);
    this.limits = new RetentionLimits({ settings, voters, reports: capacity.reports });
    this.archiver = this.#createArchiver(context, parts);
    this.retention = this.#createRetention(context, parts);
    this.historyPolicy = createHistoryPolicy(context, parts);
    const common = {
      name,
      logger,
      store,
      orderer,
      clock,
      trimmer: this.trimmer,
      archiver: this.archiver,
      policy: this.historyPolicy,
      limits: this.limits,
      sizes: this.sizes,
      quota: capacity.quota,
      isLeading: (): boolean => driver.leadingTerm === store.committed.lastTerm,
    };
    const reclaimer = new Reclaimer(common);
    this.reclaimer = reclaimer;
    this.removals = new RemovalLoop({ ...common, policies: [this.retention, reclaimer], onFailed });
    this.usage = new SpaceUsage({ ...common, reclaimer });
    this.ballast = new Ballast(store);
    const isStuck = (): boolean => orderer.stalled !== null && driver.role.leader !== null;
    this.previousLog = new PreviousLogKeeper({ clock, store, isStuck, logger, onFailed });
    const { lineage } = directory.identity;
    this.erasure = new ErasureDemand(common);
    this.requests = new SpaceRequests({
      ...common,
      lineage,
      capacity,
      reclaimer,
      usage: this.usage,
      erasure: this.erasure,
    });
  }

  /** Called when more of the log is durable or committed. */
  advance(): void {
    this.trimmer.advance();
    this.archiver.advance();
    this.removals.advance();
  }

  /** Called every second. */
  tick(): void {
    this.archiver.tick();
    this.removals.tick();
    this.previousLog.tick();
    this.usage.tick();
  }

  #createArchiver(
    { settings, directory: { identity }, environment }: ReplicaContext,
    {
      store,
      history,
      buckets,
      members,
      driver,
      orderer,
      clusterClock,
      capacity: { reports },
    }: LogParts,
  ): Archiver {
    const { clock, uploads, policySource, archiveDeleteDelayMs } = environment;
    const common = { settings, identity, store, members, reports };
    return new Archiver({
      ...common,
      policy: policySource ? new InheritedPolicy(common, policySource) : new ClusterPolicy(common),
      limits: this.limits,
      trimmer: this.trimmer,
      uploads,
      deleteDelayMs: archiveDeleteDelayMs ?? deleteDelayMsDefault,
      clock,
      nowMs: () => clusterClock.nowMs(),
      history,
      buckets,
      driver,
      orderer,
    });
  }

  #createRetention(
    { settings, environment: { clock } }: ReplicaContext,
    { raft, store, history, orderer, clusterClock, capacity }: LogParts,
  ): Retention {
    const { limits, archiver } = this;
    const nowMs = (): number => clusterClock.nowMs();
    const ageMs = (): number =>
      limits.confirmed(archiver.isEnabled ? 'archiveRetainAgeMs' : 'retainAgeMs');
    return new Retention({
      roller: new AgeRoller({ clock, nowMs, store, history, orderer, ageMs }),
      settings,
      limits,
      clock,
      nowMs,
      store,
      matched: () => leastMatched(raft.state),
      archiver,
      logger: settings.logger,
      onDeferred: () => capacity.pacing.review(),
    });
  }
}

function createTrimmer(
  { settings: { logger }, directory, environment: { clock }, handlers }: ReplicaContext,
  { raft, store, orderer, bases, readers, capacity }: LogParts,
): Trimmer {
  const grace = new TrimGrace({
    clock,
    store,
    positions: readers.positions,
    matched: () => leastMatched(raft.state),
    freeBytes: () => capacity.quota.freeBytes,
  });
  const { lineage } = directory.identity;
  const { onFailed, onTrimmed } = handlers;
  return new Trimmer({ clock, store, orderer, logger, lineage, bases, grace, onFailed, onTrimmed });
}

function createHistoryPolicy(
  {
    settings: { keepHistory },
    directory: { identity },
    environment: { policySource },
  }: ReplicaContext,
  { store, capacity: { reports } }: LogParts,
): HistoryPolicy {
  if (policySource) return inheritedHistoryPolicy(policySource.history, policySource.isCurrent);
  return new ClusterHistoryPolicy({ keepHistory, identity, store, reports });
}
