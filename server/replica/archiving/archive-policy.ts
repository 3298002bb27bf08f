/**
 * Whether and where a log is to be archived. The record in the default log is the policy of the cluster, and named
 * logs inherit it. The `archive` option of a node only proposes a change.
 *
 * | the default log records | options                             | policy                                      |
 * | ----------------------- | ----------------------------------- | ------------------------------------------- |
 * | nothing                 | a URL on the leader                 | start archiving there                       |
 * | this lineage            | the same other value on all members | move there, or switch off                   |
 * | this lineage            | anything else, including none       | the recorded URL                            |
 * | another lineage         | a URL on the leader                 | copy the evicted part there, then archive   |
 * | another lineage         | `off` on all members                | switch off                                  |
 * | another lineage         | anything else                       | read from it, and neither upload nor delete |
 *
 * While the option of a connected member differs from the record, nothing is evicted or trimmed.
 */
import { namedLogArchive } from '../../../common/parse/archive-url.js';
import { ObjectNames } from '../../archive/object-names.js';
import type { Identity } from '../../identity/identity.js';
import type { ArchiveState } from '../../log/archive-state.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import type { NodeId } from '../../raft/types.js';
import type { LogSettings } from '../../settings/log-settings.js';
import { archiveOff } from '../../settings/options.js';
import type { Members } from '../members.js';
import type { Store } from '../store.js';
import type { HistoryPolicy } from '../space/history-policy.js';

/** Routine for a log that is created right after its cluster. If it lasts, the default log warns of the cause. */
export const awaitingDefaultLog = 'the log is waiting for the archive of the default log';

export interface ArchivePolicy {
  /** The URL that is in force or proposed. While there is one, only archived entries are removed. */
  readonly expectedUrl: string | undefined;
  /** False while this node may not have heard of the cluster's archive. Retention waits until then. */
  readonly isKnown: boolean;
  /** A URL or `archiveOff`. Undefined if the log is to keep what it records. */
  readonly wanted: string | undefined;
  /** Why options and records disagree, with the remedy. */
  readonly dispute: string | undefined;
  /** The objects of the default log, once it uploads. A named log starts its archive only next to them. */
  readonly clusterArchive: { readonly url: string; readonly prefix: string } | undefined;
  /** Brings `wanted` up to date before a change. Rejects without a quorum of the default log. */
  refresh(signal: AbortSignal): Promise<void>;
}

export interface PolicyParts {
  readonly settings: Pick<LogSettings, 'archive' | 'name'>;
  readonly identity: Identity;
  readonly store: Store;
  readonly members: Members;
  /** The latest report of each connected peer. */
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
}

/** The policy of the default log. */
export class ClusterPolicy implements ArchivePolicy {
  readonly isKnown = true;
  readonly #parts: PolicyParts;

  constructor(parts: PolicyParts) {
    this.#parts = parts;
  }

  get clusterArchive(): ArchivePolicy['clusterArchive'] {
    const { identity } = this.#parts;
    const url = ownUrl(this.#parts);
    return url === undefined ? undefined : { url, prefix: new ObjectNames(identity).prefix };
  }

  /** Evaluated for every commit. */
  get expectedUrl(): string | undefined {
    const { store, settings, reports } = this.#parts;
    const recorded = store.tip.archive ?? store.committed.archive;
    if (recorded !== null) return recorded.url;
    if (isUrl(settings.archive)) return settings.archive;
    for (const { archive } of reports.values()) if (isUrl(archive)) return archive;
    return undefined;
  }

  get wanted(): string | undefined {
    const { archive: option } = this.#parts.settings;
    if (option === undefined) return undefined;
    const isStart = isUrl(option) && ownUrl(this.#parts) === undefined;
    return isStart || nodesWithout(this.#parts, option).length === 0 ? option : undefined;
  }

  get dispute(): string | undefined {
    const { store, identity, settings, reports } = this.#parts;
    const { archive: recorded } = store.committed;
    const options = [[identity.nodeId, settings] as const, ...reports];
    const [node, { archive: option } = {}] =
      options.find(
        ([, { archive }]) => archive !== undefined && archive !== (recorded?.url ?? archiveOff),
      ) ?? [];
    if (node === undefined || option === undefined) {
      const isOrphaned = recorded !== null && recorded.lineage !== identity.lineage;
      return isOrphaned && this.wanted === undefined ? notContinued(recorded) : undefined;
    }
    const others = nodesWithout(this.#parts, option);
    if (others.length === 0) return undefined;
    const state = recorded === null ? 'no archive' : `an archive at ${recorded.url}`;
    return (
      `the cluster has ${state}, but archive (--archive) is ${option} on ${node}, so retention is suspended; ` +
      `correct it, or run ${others.join(', ')} with the same value to make the change`
    );
  }

  refresh(): Promise<void> {
    return Promise.resolve();
  }
}

/** The default log, as a named log on the same node sees it. */
export interface PolicySource {
  readonly policy: ArchivePolicy;
  readonly history: HistoryPolicy;
  /** Whether this node has read the default log linearizably since it started. */
  readonly isCurrent: () => boolean;
  readonly catchUp: (signal: AbortSignal) => Promise<unknown>;
}

/** The policy of a named log. */
export class InheritedPolicy implements ArchivePolicy {
  readonly #parts: PolicyParts;
  readonly #source: PolicySource;

  constructor(parts: PolicyParts, source: PolicySource) {
    this.#parts = parts;
    this.#source = source;
  }

  get isKnown(): boolean {
    return this.#source.isCurrent();
  }

  get clusterArchive(): ArchivePolicy['clusterArchive'] {
    return this.#source.policy.clusterArchive;
  }

  get expectedUrl(): string | undefined {
    const { store } = this.#parts;
    const recorded = store.tip.archive ?? store.committed.archive;
    return recorded?.url ?? this.#within(this.#source.policy.expectedUrl);
  }

  get wanted(): string | undefined {
    if (!this.isKnown) return undefined;
    const { policy } = this.#source;
    if (policy.expectedUrl !== undefined) return this.#within(this.clusterArchive?.url);
    // Evicted entries are given up only on request: the log may have been restored into a cluster without an archive.
    const { store } = this.#parts;
    const hasEvicted = store.committed.firstOffset < store.log.firstOffset;
    const isEvicting = (store.tip.archive?.evict?.offset ?? 0) > store.committed.firstOffset;
    const isRequested = nodesWithout(this.#parts, archiveOff).length === 0;
    return isRequested || !(hasEvicted || isEvicting) ? archiveOff : undefined;
  }

  get dispute(): string | undefined {
    const { policy } = this.#source;
    if (!this.isKnown) return 'this node has not yet read the archive policy from the default log';
    if (policy.expectedUrl !== undefined) {
      return policy.dispute ?? (this.clusterArchive === undefined ? awaitingDefaultLog : undefined);
    }
    const { archive } = this.#parts.store.committed;
    if (archive === null || this.wanted === archiveOff) return undefined;
    return (
      `the log has evicted entries at ${archive.url}, but the cluster has no archive; set archive (--archive) on ` +
      'every node to a URL, or to off to give them up'
    );
  }

  async refresh(signal: AbortSignal): Promise<void> {
    await this.#source.catchUp(signal);
  }

  #within(url: string | undefined): string | undefined {
    return url === undefined ? undefined : namedLogArchive(url, this.#parts.settings.name ?? '');
  }
}

function isUrl(option: string | undefined): option is string {
  return option !== undefined && option !== archiveOff;
}

function ownUrl({ store, identity }: PolicyParts): string | undefined {
  const { archive } = store.committed;
  return archive?.lineage === identity.lineage ? archive.url : undefined;
}

/** The members that are disconnected or have another option. */
function nodesWithout(
  { members, reports, settings, identity }: PolicyParts,
  option: string,
): NodeId[] {
  return members.ids.filter(
    (id) => (id === identity.nodeId ? settings : reports.get(id))?.archive !== option,
  );
}

function notContinued({ url }: ArchiveState): string {
  return (
    `the cluster was restored or recovered with an archive at ${url}, so retention is suspended; set archive ` +
    '(--archive) on every node to a URL or to off, unless this is a restore drill'
  );
}
