/** What the parts of a replica are built from. */
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Metrics } from '../../common/metrics.js';
import type { OpenStore } from '../archive/object-store.js';
import type { Disk } from '../disk/disk.js';
import type { Directory } from '../identity/directory.js';
import type { Place } from '../log/scan.js';
import type { PeerLinks } from '../peers/peer-links.js';
import type { PeerTransport } from '../peers/peer-messages.js';
import type { PeerDonors } from '../repair/donors.js';
import type { LogSettings } from '../settings/log-settings.js';
import type { PolicySource } from './archiving/archive-policy.js';
import type { Budgets } from './budgets.js';
import type { MemberHandlers } from './member-requests.js';
import type { Members } from './members.js';
import type { OnNodeEvent } from './node-event.js';
import type { ProcessStatus } from './node-service.js';
import type { OpenedStore } from './opening.js';
import type { RaftDriverHandlers } from './raft-driver.js';

export interface Environment extends Budgets {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: RandomSource;
  readonly transport: PeerTransport;
  readonly processStatus: () => ProcessStatus;
  readonly openStore: OpenStore;
  /** How long trimmed objects stay in the archive; a day by default. */
  readonly archiveDeleteDelayMs?: number | undefined;
  /** Set for a named log. */
  readonly policySource?: PolicySource;
  /** The size from which writes omit the fill pattern; simulations lower it. */
  readonly largeWriteBytes?: number | undefined;
  readonly onEvent?: OnNodeEvent;
  readonly metrics?: Metrics;
  /** Ends the wait for a repair while the log is being opened. */
  readonly signal?: AbortSignal;
}

export interface Opened extends OpenedStore {
  readonly links: PeerLinks;
  readonly donors: PeerDonors;
  readonly members: Members;
}

/** What the parts report to the replica. */
export interface ReplicaHandlers extends RaftDriverHandlers, MemberHandlers {
  readonly onTrimmed: (origin: Place) => void;
  readonly isDiskFull: () => boolean;
  readonly reportToPeers: () => void;
}

export interface ReplicaContext {
  readonly settings: LogSettings;
  readonly directory: Directory;
  readonly environment: Environment;
  readonly handlers: ReplicaHandlers;
}
