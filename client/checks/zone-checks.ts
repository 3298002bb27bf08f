/** Finds the logs that would lose their quorum with one zone, and words the remedy, for the CLI and the console. */
import { Zones } from '../../common/zones.js';
import type { LogHost, LogInfo } from '../../proto/logs.js';
import { missingBytes, replicasPerNodeMax } from '../../proto/logs.js';
import type { ClusterStatus } from '../calls.js';

export interface ZoneRisk {
  /** Empty for the default log. */
  readonly log: string;
  readonly zone: string;
  readonly remedy: string;
  /** The log was configured with one replica, so no placement can protect it. */
  readonly isUnreplicated: boolean;
}

type Members = ClusterStatus['nodes'];
type PlacedLog = Pick<LogInfo, 'name' | 'nodes' | 'replicas' | 'replicaCount' | 'owner'>;

/** The fewest voters that can survive the loss of a zone. */
const votersMin = 3;

/** The zones that members report override those in the list, which may come from a release without zones. */
export function withZones(hosts: readonly LogHost[], members: Members): LogHost[] {
  return hosts.map((host) => {
    const zone = members.find(({ id }) => id === host.id)?.zone;
    return zone === undefined ? host : { ...host, zone };
  });
}

/** The running nodes that have no zone although others do. They may share any zone, so no check covers them. */
export function nodesWithoutZone(members: Members): string[] {
  if (new Zones(members).isEmpty) return [];
  return members
    .filter(({ reachable, zone }) => reachable && zone === undefined)
    .map(({ id }) => id);
}

/** `members` come from the status of the default log. The reserved log has the same voters, so the result covers it too. */
export function defaultLogRisks(members: Members): ZoneRisk[] {
  const zones = new Zones(members);
  const voters = members.filter(({ votes }) => votes).map(({ id }) => id);
  const zone = zones.critical(voters);
  if (zone === undefined) return [];
  // Each voter that is replaced leaves the cluster, so as many as possible stay.
  const candidates = members
    .toSorted((a, b) => Number(b.votes) - Number(a.votes) || byReachability(a, b))
    .map(({ id }) => id);
  const better = safeNodes(zones, candidates, voters.length);
  const remedy = better === undefined ? newVoterRemedy : votersRemedy(voters, better);
  return [{ log: '', zone, remedy, isUnreplicated: voters.length === 1 }];
}

/** No remedy uses the nodes that are `leaving`. */
export function namedLogRisks(
  logs: readonly PlacedLog[],
  hosts: readonly LogHost[],
  leaving: readonly string[] = [],
): ZoneRisk[] {
  const staying = hosts.filter(({ id }) => !leaving.includes(id));
  const zones = new Zones(hosts);
  return logs.flatMap((log) => {
    const zone = zones.critical(log.nodes);
    if (zone === undefined) return [];
    const remedy = placementRemedy(log, zones, staying, logs);
    return [{ log: log.name, zone, remedy, isUnreplicated: log.replicaCount === 1 }];
  });
}

/** Logs with the same zone and remedy share a line. */
export function riskLines(risks: readonly ZoneRisk[]): string[] {
  const groups = new Map<string, string[]>();
  for (const { log, zone, remedy } of risks) {
    const text = `quorum with zone ${zone}; ${remedy}`;
    groups.set(text, [...(groups.get(text) ?? []), log]);
  }
  return [...groups].map(([text, names]) => {
    if (names.length > 1) return `logs ${names.join(', ')} would lose their ${text}`;
    return `${names[0] ? `log ${names[0]}` : 'the default log'} would lose its ${text}`;
  });
}

const newVoterRemedy =
  "add nodes in other zones with 'loglog members add', after which this report names the voters to choose";

function votersRemedy(voters: readonly string[], better: readonly string[]): string {
  const change = `'loglog members voters ${better.join()}'`;
  const leaving = voters.filter((id) => !better.includes(id));
  if (leaving.length === 0) return `run ${change}`;
  return (
    `run 'loglog logs drain ${leaving.join()}' and ${change}, ` +
    `then add ${leaving.join(', ')} again with 'loglog members add'`
  );
}

function placementRemedy(
  log: PlacedLog,
  zones: Zones,
  hosts: readonly LogHost[],
  all: readonly PlacedLog[],
): string {
  const { name, nodes, replicaCount, owner } = log;
  // The services of a node that is down are unknown.
  const eligible = hosts
    .filter(({ reachable, services }) => !reachable || !owner || services.includes(owner))
    .toSorted(byReachability);
  const safeAmong = (some: readonly LogHost[]): string[] | undefined =>
    safeNodes(zones, [...nodes, ...some.map(({ id }) => id)], nodes.length);
  const better = safeAmong(eligible.filter((host) => hasCapacity(host, log, all)));
  const rebalance = "run 'loglog logs rebalance'";
  if (better === undefined) {
    const runners = owner === undefined ? 'nodes' : `nodes that run ${owner}`;
    const added = safeAmong(eligible) === undefined ? runners : `disk space or ${runners}`;
    const next = replicaCount === 1 ? "see 'loglog status'" : rebalance;
    return `add ${added} in other zones, then ${next}`;
  }
  const down = hosts
    .filter(({ id, reachable }) => !reachable && (nodes.includes(id) || better.includes(id)))
    .map(({ id }) => id);
  const command =
    replicaCount === 1
      ? `replicate it with 'loglog logs move ${name} ${better.join()}'`
      : rebalance;
  return down.length === 0 ? command : `start ${down.join(', ')}, then ${command}`;
}

function hasCapacity(
  { id, availableBytes = Infinity }: LogHost,
  log: PlacedLog,
  all: readonly PlacedLog[],
): boolean {
  const load = all.filter(({ nodes }) => nodes.includes(id)).length;
  return load < replicasPerNodeMax && missingBytes(log.replicas, id) < availableBytes;
}

/** The best spread of at least three voters, if it survives the loss of any zone. */
function safeNodes(
  zones: Zones,
  candidates: readonly string[],
  count: number,
): string[] | undefined {
  // A change of voters in progress can show an even number.
  const wanted = Math.max(votersMin, count % 2 === 0 ? count - 1 : count);
  const nodes = zones.spread([], candidates, wanted).toSorted();
  return nodes.length === wanted && zones.critical(nodes) === undefined ? nodes : undefined;
}

function byReachability(a: { reachable: boolean }, b: { reachable: boolean }): number {
  return Number(b.reachable) - Number(a.reachable);
}
