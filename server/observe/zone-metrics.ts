/** The metrics of zones. A cluster without zones has none of these series. */
import type { Metrics } from '../../common/metrics.js';
import { Zones } from '../../common/zones.js';
import type { CatalogueService } from '../../proto/logs.js';
import type { LogLogService } from '../../proto/service.js';
import type { NodeStatus } from '../../proto/node-status.js';

type Source = Pick<LogLogService & CatalogueService, 'status' | 'listLogs'>;

export function exportZones(metrics: Metrics, service: Source): void {
  const { signal } = new AbortController();
  /** Also undefined while the node stops, and once its list of members is outdated. */
  const zonedStatus = async (): Promise<NodeStatus | undefined> => {
    const status = await service.status({}, signal).catch(() => undefined);
    return status?.admitted && !new Zones(status.nodes).isEmpty ? status : undefined;
  };
  metrics.gauge(
    { name: 'zone_is_missing', help: '1 if this node has no zone, but other nodes do.' },
    async () => {
      const status = await zonedStatus();
      return status && Number(status.zone === undefined);
    },
  );
  metrics.gauge(
    {
      name: 'zone_holds_quorum',
      help: '1 if the log would lose its quorum with one zone.',
      label: 'log',
    },
    async () => {
      const members = (await zonedStatus())?.nodes;
      if (members === undefined) return new Map();
      const list = await service.listLogs({ linearizable: false }, signal).catch(() => undefined);
      const voters = members.filter(({ votes }) => votes).map(({ id }) => id);
      const zones = new Zones(members);
      // The reserved log has the voters of the default log, so one series covers both.
      return new Map(
        [{ name: '', nodes: voters }, ...(list?.logs ?? [])].map(({ name, nodes }) => [
          name,
          Number(zones.critical(nodes) !== undefined),
        ]),
      );
    },
  );
}
