/**
 * The zone of every member, including those that are down. Zones are not stored: each node reports its own, and
 * repeats those of the members that it cannot reach, for nodes that have started since.
 */
import type { HostReport } from '../../peers/host-report.js';
import type { NodeReport } from '../../peers/peer-messages.js';
import type { NodeId } from '../../raft/types.js';

export interface ZoneSources {
  readonly ownId: NodeId;
  readonly ownZone: string | undefined;
  readonly members: () => readonly NodeId[];
  /** The reports of the connected peers. */
  readonly reports: ReadonlyMap<NodeId, NodeReport>;
}

export class KnownZones {
  readonly #sources: ZoneSources;
  /** What each member last said of itself; undefined if it had no zone. */
  readonly #heard = new Map<NodeId, string | undefined>();
  /** What others said of members that this node has never heard. */
  readonly #relayed = new Map<NodeId, string>();

  constructor(sources: ZoneSources) {
    this.#sources = sources;
  }

  of(id: NodeId): string | undefined {
    const { ownId, ownZone, reports } = this.#sources;
    if (id === ownId) return ownZone;
    if (reports.has(id)) return reports.get(id)?.host?.zone;
    return this.#heard.has(id) ? this.#heard.get(id) : this.#relayed.get(id);
  }

  get report(): Pick<HostReport, 'zone' | 'absent'> {
    const { ownId, ownZone, members, reports } = this.#sources;
    const absent = members()
      .filter((node) => node !== ownId && !reports.has(node))
      .flatMap((node) => {
        const zone = this.of(node);
        return zone === undefined ? [] : [{ node, zone }];
      });
    return { ...(ownZone !== undefined && { zone: ownZone }), absent };
  }

  /** Call when reports have arrived, because a report is dropped when its sender disconnects. */
  remember(): void {
    const members = this.#sources.members();
    for (const [id, { host }] of this.#sources.reports) {
      this.#heard.set(id, host?.zone);
      for (const { node, zone } of host?.absent ?? []) this.#relayed.set(node, zone);
    }
    for (const known of [this.#heard, this.#relayed]) {
      for (const id of known.keys()) if (!members.includes(id)) known.delete(id);
    }
  }
}
