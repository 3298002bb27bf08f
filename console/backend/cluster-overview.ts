/** Collects the state of all nodes and logs. */
import type { ClusterStatus } from '../../client/calls.js';
import type { Client } from '../../client/client.js';
import type { LeaderCheck } from './checks/log-checks.js';
import { archiveIn, checkLeader, spaceIn } from './checks/log-checks.js';
import {
  defaultLogRisks,
  namedLogRisks,
  nodesWithoutZone,
  riskLines,
  withZones,
} from './checks/zone-checks.js';
import type { Retention } from '../../common/wording.js';
import { conditionOf, roleOf } from '../../common/wording.js';
import type { LogInfo } from '../../proto/logs.js';
import type { Route } from '../../streams/state/stream-command.js';
import { problemsOf } from './cluster-problems.js';
import type { ArchiveLag, LogRow, NodeRow, Overview } from './console-messages.js';

const timeoutMs = 2000;

/** All pages share a survey for this long. */
const surveyAgeMsMax = 500;

/** Archive lag and space take a request to the leader of each log, so they are refreshed less often. */
const leaderAgeMsMax = 5000;

type Survey = Omit<Overview, 'problems'>;

/** Shares a result while it is loading, and for `ageMsMax` afterwards. */
class Cached<Value> {
  #value: Promise<Value> | undefined;

  get(ageMsMax: number, load: () => Promise<Value>): Promise<Value> {
    this.#value ??= load().finally(() => {
      setTimeout(() => (this.#value = undefined), ageMsMax).unref();
    });
    return this.#value;
  }
}

export class ClusterSurvey {
  readonly #client: Client;
  readonly #retention: Retention;
  readonly #survey = new Cached<Survey>();
  readonly #leaders = new Cached<ReadonlyMap<string, LeaderCheck>>();
  /** The commit offsets of named logs in the previous survey, by key. */
  #earlier = new Map<string, number>();

  constructor(client: Client, retention: Retention) {
    this.#client = client;
    this.#retention = retention;
  }

  /** Includes the default log, whose status every client may request, and the named logs that are visible. */
  async overview(isVisible: (log: string) => boolean, routes: readonly Route[]): Promise<Overview> {
    const survey = await this.#survey.get(surveyAgeMsMax, () => this.#load());
    const visible = {
      ...survey,
      logs: survey.logs
        .filter(({ name }) => name === '' || isVisible(name))
        .map((log) => ({
          ...log,
          prefix: routes.find(({ logs }) => logs.includes(log.name))?.prefix,
        })),
    };
    return { ...visible, problems: problemsOf(visible) };
  }

  async #load(): Promise<Survey> {
    const timeMs = Date.now();
    const status = await this.#client.status({ timeoutMs });
    const isReachable = status.nodes.some(({ reachable }) => reachable);
    const { logs, nodes: hosts } = isReachable
      ? await this.#client.logs.list({ linearizable: false })
      : { logs: [], nodes: [] };
    const first = defaultLogRow(status, this.#retention);
    const url = archiveIn(status)?.url;
    const leaders = await this.#leaders.get(leaderAgeMsMax, () => this.#askLeaders(logs, url));
    const earlier = this.#earlier;
    this.#earlier = new Map(logs.map((log) => [log.key, commitOffsetOf(log.replicas)]));
    const risks = [
      ...defaultLogRisks(status.nodes),
      ...namedLogRisks(logs, withZones(hosts, status.nodes)),
    ];
    const rows = [
      first,
      ...logs.map((log) => {
        const { archive, problem, space } = leaders.get(log.key) ?? {};
        const lag = url === undefined ? undefined : { lagMs: archive?.lagMs, problem };
        return { ...namedLogRow(log, earlier.get(log.key), lag), space };
      }),
    ];
    const unzoned = nodesWithoutZone(status.nodes);
    return {
      timeMs,
      term: status.term,
      nodes: status.nodes.map((node) => ({
        ...nodeRow(node, first.leader),
        zone: node.zone,
        lacksZone: unzoned.includes(node.id),
      })),
      logs: rows.map((row) => ({
        ...row,
        liveBytesOnDisk: liveBytesOn(row.leader, rows),
        zoneProblem: riskLines(risks.filter(({ log }) => log === row.name))[0],
      })),
    };
  }

  async #askLeaders(
    logs: readonly LogInfo[],
    url: string | undefined,
  ): Promise<ReadonlyMap<string, LeaderCheck>> {
    const checks = logs.map(
      async (log) => [log.key, await checkLeader(this.#client, log, url, timeoutMs)] as const,
    );
    return new Map(await Promise.all(checks));
  }
}

function liveBytesOn(id: string | undefined, logs: readonly LogRow[]): number {
  return logs
    .filter(({ replicas }) => replicas.some(({ node }) => node === id))
    .reduce((sum, { space }) => sum + (space?.liveBytes ?? 0), 0);
}

function nodeRow(node: ClusterStatus['nodes'][number], leader: string | undefined): NodeRow {
  const { id, address } = node;
  if (!node.reachable) return { id, address, role: 'unreachable' };
  const { version, admitted, stalled, repairs, resources } = node;
  return {
    ...resources,
    id,
    address,
    version,
    admitted,
    stalled,
    role: roleOf(node, leader ?? null),
    repairedBytes: repairs.bytes,
  };
}

function archiveLag(status: ClusterStatus): ArchiveLag | undefined {
  const archive = archiveIn(status);
  return archive && { lagMs: archive.lagMs, problem: archive.problem };
}

function defaultLogRow(status: ClusterStatus, retention: Retention): LogRow {
  const reachable = status.nodes.filter((node) => node.reachable);
  const commitOffset = Math.max(0, ...reachable.map((node) => node.commitOffset));
  const sizes = reachable.map(
    (node) => node.commitOffset - (node.archive?.localOffset ?? node.firstOffset),
  );
  const leader = reachable.find(({ id, role }) => id === status.leader && role === 'leader')?.id;
  const replicas = status.nodes.map((node) => ({ running: node.reachable }));
  return {
    name: '',
    state: conditionOf({ state: 'ready', leader, replicas }),
    leader,
    commitOffset,
    bytes: Math.max(0, ...sizes),
    replicas: status.nodes.map((node) => ({
      node: node.id,
      lagBytes: node.reachable ? Math.max(0, commitOffset - node.durableOffset) : undefined,
    })),
    retention,
    retentionProblem: reachable.find((node) => node.retentionProblem)?.retentionProblem,
    archive: archiveLag(status),
    space: spaceIn(status),
  };
}

function commitOffsetOf(replicas: LogInfo['replicas']): number {
  return Math.max(0, ...replicas.map(({ commitOffset }) => commitOffset));
}

/** The report of a replica may be a second old. Its lag is measured from `earlierOffset`, so that this age does not count. */
function namedLogRow(
  { name, state, leader, replicas, retention }: LogInfo,
  earlierOffset: number | undefined,
  archive: ArchiveLag | undefined,
): LogRow {
  const commitOffset = commitOffsetOf(replicas);
  return {
    name,
    state: conditionOf({ state, leader, replicas }),
    leader,
    commitOffset,
    bytes: Math.max(0, ...replicas.map((replica) => replica.commitOffset - replica.firstOffset)),
    replicas: replicas.map(({ node, running, problem, commitOffset: own }) => ({
      node,
      problem,
      lagBytes: running ? Math.max(0, (earlierOffset ?? commitOffset) - own) : undefined,
    })),
    retention,
    archive,
  };
}
