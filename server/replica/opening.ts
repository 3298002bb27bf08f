/**
 * Opens a node's log, and repairs it if the disk has damaged it. Other nodes restore what is corrupt within
 * the log before this one joins the cluster. Where no node can prove which bytes the log had, this node waits
 * for a leader, which has everything committed; then it gives up its promises, cuts off the log, and rejoins
 * as a new incarnation.
 */
import type { Clock } from '../../common/clock.js';
import { withKind } from '../../common/logger.js';
import { LogLogError } from '../../proto/errors.js';
import type { RepairCounters } from '../../proto/node-status.js';
import { rolesPeerVersion } from '../../proto/versions.js';
import type { Disk } from '../disk/disk.js';
import type { Directory } from '../identity/directory.js';
import { salvageAdvice } from '../identity/directory.js';
import { firstVersionOf } from '../identity/identity.js';
import type { LogSettings } from '../settings/log-settings.js';
import { refusedUpgrade, verifyCopiedRange } from '../log/copied-range.js';
import { Corruption } from '../log/corruption.js';
import type { PeerLinks } from '../peers/peer-links.js';
import type { PeerMessage } from '../peers/peer-messages.js';
import type { Membership, NodeId } from '../raft/types.js';
import type { PeerDonors } from '../repair/donors.js';
import type { RepairReport } from '../repair/log-repair.js';
import { cutTail, logRepair, repairClosedLog } from '../repair/log-repair.js';
import type { Doubt } from '../repair/proof.js';
import type { Members } from './members.js';
import { Store } from './store.js';

/** The pause between two attempts to repair the log. */
const retryMs = 500;

/** Only leaders send these, whatever they think of this node's incarnation. */
const fromLeaders: ReadonlySet<PeerMessage['type']> = new Set(['heartbeat', 'append', 'admitted']);

export interface OpeningParts {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly settings: LogSettings;
  readonly directory: Directory;
  readonly links: PeerLinks;
  readonly donors: PeerDonors;
  /** Receives the memberships in the log, as far as it can be read. */
  readonly members: Members;
  readonly signal: AbortSignal | undefined;
}

export interface OpenedStore {
  readonly store: Store;
  /** The repairs that opening the log required. */
  readonly repaired: RepairCounters;
}

/** Throws DATA_CORRUPT in a cluster of one node, FORMAT_UNKNOWN and DISK_FAILED. */
export async function openStore(parts: OpeningParts): Promise<OpenedStore> {
  const opening = new Opening(parts);
  try {
    return await opening.run();
  } catch (error) {
    if (error instanceof Corruption && error === opening.obstacleToUpgrade)
      throw refusedUpgrade(parts.settings, error);
    const isCorrupt = error instanceof LogLogError && error.code === 'DATA_CORRUPT';
    if (!isCorrupt || parts.members.ids.length > 1) throw error;
    const { directory, name } = parts.settings;
    const remedy =
      name === undefined
        ? `restore a backup or an archive with 'loglog restore'; without one, ${salvageAdvice}`
        : `restore a backup or an archive with 'loglog restore --log ${name}'; without one, save the stores of its state machines with 'loglog salvage'`;
    const message = `the log in ${directory} is damaged: ${error.message}; if no other node has it, ${remedy}`;
    throw new LogLogError('DATA_CORRUPT', message, { cause: error });
  }
}

/**
 * Makes this node a new incarnation, because it has lost something that it promised to the others. They
 * stop counting what the old incarnation has acknowledged and voted.
 */
export async function rejoin({
  directory,
  links,
  settings,
}: Pick<OpeningParts, 'directory' | 'links' | 'settings'>): Promise<number> {
  const incarnation = await directory.renew();
  settings.logger.warn(
    withKind('routine', { incarnation }),
    'rejoining the cluster as a new incarnation',
  );
  links.restart();
  return incarnation;
}

/**
 * Warns if `peers` lists nodes that are not members, because the operator probably expects more replicas than
 * exist.
 */
export function warnOfNonMembers(
  { peers, logger }: LogSettings,
  { ids, votersCount }: Members,
): void {
  const strangers = [...peers.keys()].filter((id) => !ids.includes(id));
  if (strangers.length === 0) return;
  const message =
    '--peers lists nodes that are not members; add them with loglog members add, or call node.grow()';
  logger.warn({ strangers, members: ids, voters: votersCount }, message);
}

class Opening {
  /** The last corruption that only the check before an upgrade has found. */
  obstacleToUpgrade: Corruption | undefined;
  readonly #parts: OpeningParts;
  #isListening = false;
  /** Whether a leader has sent a message since the last attempt. */
  #leaderIsHeard = false;
  /** The incarnation of this node that another node has called superseded. */
  #superseded: number | null = null;
  #repaired: RepairCounters = { ranges: 0, bytes: 0 };

  constructor(parts: OpeningParts) {
    this.#parts = parts;
  }

  async run(): Promise<OpenedStore> {
    for (;;) {
      const found = await this.#open();
      if (found instanceof Store) return { store: found, repaired: this.#repaired };
      const { settings, members } = this.#parts;
      if (members.ids.length === 1) throw found;
      settings.logger.warn(
        { reason: found.message },
        'log corruption detected; not joining the cluster until it is repaired',
      );
      this.#listen();
      while (!(await this.#repair(found))) await this.#pause();
    }
  }

  async #open(): Promise<Store | Corruption> {
    const { disk, clock, settings, donors, members } = this.#parts;
    const onRepaired = (report: RepairReport) => logRepair(settings.logger, report);
    const onMembership = (membership: Membership) => members.follow(() => membership);
    const parts = { disk, clock, donor: donors, onRepaired, onMembership };
    try {
      const store = await Store.open(parts, settings.directory, this.#options());
      await this.#checkBeforeUpgrade(store);
      return store;
    } catch (error) {
      if (error instanceof Corruption) return error;
      throw error;
    }
  }

  /**
   * The first leader raises the version, after which no earlier release opens the data, and only then are the machines copied.
   * So a node does not vote until it could make that copy. Closes the log if it throws.
   */
  async #checkBeforeUpgrade(store: Store): Promise<void> {
    const { settings, directory } = this.#parts;
    const version = store.tip.memberships.at(-1)?.version ?? firstVersionOf(directory.identity);
    if (settings.name !== undefined || version >= rolesPeerVersion) return;
    try {
      this.obstacleToUpgrade = await verifyCopiedRange(store, settings.logger);
      if (this.obstacleToUpgrade !== undefined) throw this.obstacleToUpgrade;
    } catch (error) {
      await store.log.close();
      throw error;
    }
  }

  /** Whether anything has changed, so that the log is worth opening again. */
  async #repair(corruption: Corruption): Promise<boolean> {
    const { disk, settings, donors, directory } = this.#parts;
    const path = settings.directory;
    const { identity } = directory;
    if (corruption.kind === 'within') {
      const places = await Store.places(disk, path, this.#options());
      const report = await repairClosedLog(disk, path, identity, donors, places, corruption);
      const { ranges, bytes, unproven } = report;
      if (ranges > 0) {
        const before = this.#repaired;
        this.#repaired = { ranges: before.ranges + ranges, bytes: before.bytes + bytes };
        logRepair(settings.logger, report);
        return true;
      }
      if (unproven !== undefined && this.#mayBeCommitted(unproven)) return false;
    }
    if (this.#superseded === identity.incarnation) await rejoin(this.#parts);
    // A leader has everything committed, so it can send again what is cut off here.
    if (!this.#leaderIsHeard) return false;
    // An incarnation that is not admitted yet has acknowledged nothing that it could break.
    if (directory.admitted) await rejoin(this.#parts);
    settings.logger.warn(
      { offset: corruption.offset },
      'truncating the log at corruption that no peer can repair',
    );
    await cutTail(disk, path, identity.clusterId, corruption.offset);
    return true;
  }

  /**
   * Whether the missing batches may be committed, which takes a majority that had them: this node, nodes that
   * may have lost them too, and nodes that do not answer. Suppose two of three disks have lost the same
   * acknowledged entry. If both nodes cut it off, that entry and the intact ones after it would be gone, and
   * the loss would go unnoticed. So this node keeps its log and waits, for a node that still has them or for
   * an operator with a backup.
   *
   * The voters are those of the last membership before the missing batches.
   */
  #mayBeCommitted({ unanswered, lostElsewhere }: Doubt): boolean {
    return 2 * (1 + unanswered + lostElsewhere) > this.#parts.members.votersCount;
  }

  /** Until the log is open, this node only exchanges lost batches with its peers. */
  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    const { directory, links, donors } = this.#parts;
    links.listen({
      onMessage: (from, _incarnation, message) => this.#received(from, message),
      onLink: (peer, incarnation) => donors.linkChanged(peer, incarnation !== null),
      onGone: () => undefined,
      onHandshake: () => undefined,
      onAddress: () => undefined,
      // It is told again once its log is open.
      onRival: () => undefined,
      state: () => directory.peerState(null),
    });
  }

  #received(from: NodeId, message: PeerMessage): void {
    const { donors, settings } = this.#parts;
    if (fromLeaders.has(message.type)) this.#leaderIsHeard = true;
    if (message.type === 'superseded') this.#superseded = message.incarnation;
    if (message.type === 'repairRequest') void donors.answer(from, message);
    if (message.type !== 'repairReply') return;
    try {
      donors.replied(from, message);
    } catch (error) {
      if (!(error instanceof LogLogError)) throw error;
      settings.logger.warn({ from, code: error.code }, error.message);
    }
  }

  #pause(): Promise<void> {
    this.#parts.signal?.throwIfAborted();
    this.#leaderIsHeard = false;
    return new Promise((resolve) => this.#parts.clock.after(retryMs, resolve));
  }

  #options() {
    const { settings, directory } = this.#parts;
    const { clusterId, segmentBytesMax } = directory.identity;
    const { recentBytesMax, checkpointBytesMax } = settings;
    return { clusterId, segmentBytesMax, recentBytesMax, checkpointBytesMax };
  }
}
