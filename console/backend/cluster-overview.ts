/** Collects the state of all nodes and logs. */
import type { ClusterStatus } from '../../client/calls.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { withinLimits } from '../../common/call-scope.js';
import type { Retention } from '../../common/wording.js';
import { conditionOf, roleOf } from '../../common/wording.js';
import type { ListLogsReply, LogInfo } from '../../proto/logs.js';
import { allLogs } from '../../proto/logs.js';
import { machineLogName } from '../../proto/machine-log.js';
import { streamsService } from '../../streams/routing/relay-frames.js';
import type { Route } from '../../streams/state/stream-command.js';
import type { Streams } from '../../streams/streams.js';
import type { CheckedLog, LogsCheck } from '../../client/checks/catalogue-checks.js';
import { commitOffsetOf, replicaLagBytes } from '../../client/checks/catalogue-checks.js';
import type { Finding } from '../../client/checks/finding-kinds.js';
import { findingKinds } from '../../client/checks/finding-kinds.js';
import { faultTolerance } from '../../client/checks/fault-tolerance.js';
import { findingsOf } from '../../client/checks/findings.js';
import { checkAllConsumers } from '../../streams/checks/feed-checks.js';
import { checkGroups } from '../../streams/checks/group-checks.js';
import { checkJobs } from '../../client/checks/job-checks.js';
import { archiveIn, checkLeader, isServed } from '../../client/checks/log-checks.js';
import { checkMembers } from '../../client/checks/machine-log-checks.js';
import { checkShards } from '../../streams/checks/shard-checks.js';
import { defaultLogRisks, namedLogRisks, withZones } from '../../client/checks/zone-checks.js';
import type { ArchiveLag, FindingGroup, LogRow, NodeRow, Overview } from './console-messages.js';

const timeoutMs = 2000;

/** As in `loglog status`, so that both find the same shards unavailable. */
const machinesTimeoutMs = 3000;

/** All pages share a survey for this long. */
const surveyAgeMsMax = 500;

/** Archive lag and space take a request to the leader of each log, so they are refreshed less often. */
const leaderAgeMsMax = 5000;

/** The previous check of the machines is shown during the next one, unless it is older than this. */
const machinesAgeMsMax = 15_000;

/** The findings of one kind that are listed. */
const textsMax = 5;

const applicationStopped: Finding = {
  kind: 'applicationStopped',
  text: 'the application is stopped, so no requests are served and no jobs run; start it',
};

interface Survey {
  readonly timeMs: number;
  readonly status: ClusterStatus;
  readonly check: LogsCheck;
  /** The default log is first. */
  readonly rows: readonly LogRow[];
  readonly routes: readonly Route[];
}

type MachinesCheck = Required<Pick<LogsCheck, 'shards' | 'consumers' | 'groups' | 'jobs'>>;

type ReplicasCheck = Omit<CheckedLog, 'log' | 'earlierOffset'>;

export interface Sources {
  /** Has every permission. */
  readonly client: Client;
  /** The retention of the default and the reserved log, if this process knows it. */
  readonly retention: Retention | undefined;
  /** Returns undefined until the streams are open. */
  readonly streams?: () => Streams | undefined;
  /** Set for a data directory. Without an application, the node may be the console's own. */
  readonly hasApplication?: (() => boolean) | undefined;
}

/** What one caller may know. */
export interface Visibility {
  /** The name and status of a named log. */
  readonly sees: (log: string) => boolean;
  /** The content of a log. The default log is undefined. */
  readonly reads: (log: string | undefined) => boolean;
}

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
  readonly #sources: Sources;
  readonly #survey = new Cached<Survey>();
  readonly #leaders = new Cached<ReadonlyMap<string, ReplicasCheck>>();
  readonly #machines = new Cached<MachinesCheck>();
  #lastMachines: { readonly check: MachinesCheck; readonly atMs: number } | undefined;
  /** The commit offsets of named logs in the previous survey, by key. */
  #earlier = new Map<string, number>();
  #previous: Survey | undefined;

  constructor(sources: Sources) {
    this.#client = sources.client;
    this.#sources = sources;
  }

  /** Includes the default and the reserved log, whose status every client may request, and the named logs that are visible. */
  async overview({ sees, reads }: Visibility, routes: readonly Route[]): Promise<Overview> {
    const { timeMs, status, check, rows } = await this.#survey.get(surveyAgeMsMax, () =>
      this.#load(),
    );
    const visible: LogsCheck = {
      ...check,
      logs: check.logs.filter(({ log }) => log.name === machineLogName || sees(log.name)),
      unregistered: check.unregistered.filter(({ name }) => sees(name)),
      zoneRisks: check.zoneRisks.filter(({ log }) => log === '' || sees(log)),
    };
    const findings = findingsOf(status, visible, timeMs);
    if (this.#sources.hasApplication?.() === false) findings.push(applicationStopped);
    return {
      timeMs,
      term: status.term,
      nodes: status.nodes.map((node) => nodeRow(node, rows[0]?.leader)),
      logs: rows
        .filter(({ name }) => name === '' || name === machineLogName || sees(name))
        .map((log) => ({
          ...log,
          prefix: routes.find(({ logs }) => logs.includes(log.name))?.prefix,
        })),
      faultTolerance: faultTolerance(status, visible).text,
      findings: groupedByKind(findings.filter(({ sourceLogs = [] }) => sourceLogs.every(reads))),
    };
  }

  async routes(): Promise<readonly Route[]> {
    return (await this.#survey.get(surveyAgeMsMax, () => this.#load())).routes;
  }

  async #load(): Promise<Survey> {
    const timeMs = Date.now();
    const status = await this.#client.status({ timeoutMs });
    const isReachable = status.nodes.some(({ reachable }) => reachable);
    const list: ListLogsReply = isReachable
      ? await this.#client.logs.list({ linearizable: false })
      : { logs: [], unregistered: [], nodes: [] };
    const { unregistered, nodes: hosts, hiddenCount = 0 } = list;
    const logs = allLogs(list);
    const leaders = await this.#leaders.get(leaderAgeMsMax, () => this.#askLeaders(logs, status));
    const earlier = this.#earlier;
    this.#earlier = new Map(logs.map((log) => [log.key, commitOffsetOf(log.replicas)]));
    const check: LogsCheck = {
      logs: logs.map((log) => ({
        log,
        ...leaders.get(log.key),
        earlierOffset: earlier.get(log.key),
      })),
      unregistered,
      hiddenCount,
      zoneRisks: [
        ...defaultLogRisks(status.nodes),
        ...namedLogRisks(list.logs, withZones(hosts, status.nodes)),
      ],
    };
    const [machines, routes] = await Promise.all([
      this.#checkMachines(status, check),
      this.#readRoutes(list),
    ]);
    const rows = this.#rowsOf(status, isReachable ? check : undefined);
    this.#previous = { timeMs, status, check: { ...check, ...machines }, rows, routes };
    return this.#previous;
  }

  /** Reading them needs a quorum, without which the overview matters most. The last known routes then remain. */
  async #readRoutes({ logs, machines }: ListLogsReply): Promise<readonly Route[]> {
    const router = this.#sources.streams?.()?.[internal].service().router;
    if (router === undefined) return [];
    const hasShards = logs.some(({ owner }) => owner === streamsService);
    if (!hasShards || machines === undefined || !isServed(machines)) return router.routes;
    const { clock } = this.#client.environment;
    return withinLimits(clock, 'reading the routes', { timeoutMs }, () => router.refresh()).catch(
      () => router.routes,
    );
  }

  /** Without `check`, no node has listed the logs, so they are those of the previous survey. */
  #rowsOf(status: ClusterStatus, check: LogsCheck | undefined): LogRow[] {
    const { retention } = this.#sources;
    const { rows: previous = [], timeMs } = this.#previous ?? {};
    const first = defaultLogRow(status, retention);
    const named =
      check?.logs.map((log) => listedLogRow(log, first.archive !== undefined)) ??
      previous.slice(1).map(withoutReplicas);
    return [first, ...named].map((listed) => {
      const row = listed.name === machineLogName ? { ...listed, retention } : listed;
      if (row.replicas.some(({ lagBytes }) => lagBytes !== undefined)) return row;
      const known = previous.find(({ name }) => name === row.name);
      const { commitOffset, bytes, space } = known ?? {};
      const asOfMs = bytes === undefined ? undefined : (known?.asOfMs ?? timeMs);
      // A log keeps its archive, whose lag is unknown.
      return { ...row, commitOffset, bytes, space, asOfMs, archive: known?.archive && {} };
    });
  }

  /** During an outage these checks run into their timeouts, which must not delay the state of the nodes. */
  async #checkMachines(status: ClusterStatus, logs: LogsCheck): Promise<MachinesCheck> {
    const next = this.#machines.get(leaderAgeMsMax, async () => {
      const [shards, consumers, groups, jobs] = await Promise.all([
        checkShards(this.#client, status, logs, machinesTimeoutMs),
        checkAllConsumers(this.#client, status, logs, machinesTimeoutMs, this.#sources.streams?.()),
        checkGroups(this.#client, status, machinesTimeoutMs, this.#sources.streams?.()),
        checkJobs(this.#client, status, machinesTimeoutMs),
      ]);
      this.#lastMachines = { check: { shards, consumers, groups, jobs }, atMs: performance.now() };
      return this.#lastMachines.check;
    });
    const last = this.#lastMachines;
    return last !== undefined && performance.now() - last.atMs < machinesAgeMsMax
      ? last.check
      : next;
  }

  async #askLeaders(
    logs: readonly LogInfo[],
    status: ClusterStatus,
  ): Promise<ReadonlyMap<string, ReplicasCheck>> {
    const checks = logs.map(async (log) => {
      const [leader, members] = await Promise.all([
        checkLeader(this.#client, log, archiveIn(status)?.url, timeoutMs),
        checkMembers(this.#client, log, status, timeoutMs),
      ]);
      return [log.key, { ...leader, members }] as const;
    });
    return new Map(await Promise.all(checks));
  }
}

/** Problems come before notices. */
export function groupedByKind(findings: readonly Finding[]): FindingGroup[] {
  return Object.entries(findingKinds).flatMap(([name, kind]) => {
    const texts = findings.filter((finding) => finding.kind === name).map(({ text }) => text);
    return texts.length === 0
      ? []
      : [{ ...kind, texts: texts.slice(0, textsMax), count: texts.length }];
  });
}

function nodeRow(node: ClusterStatus['nodes'][number], leader: string | undefined): NodeRow {
  const { id, address, zone } = node;
  if (!node.reachable) return { id, address, zone, role: 'unreachable' };
  const { version, resources } = node;
  return { ...resources, id, address, zone, version, role: roleOf(node, leader ?? null) };
}

function archiveLag(status: ClusterStatus): ArchiveLag | undefined {
  const archive = archiveIn(status);
  return archive && { lagMs: archive.lagMs, problem: archive.problem };
}

function defaultLogRow(status: ClusterStatus, retention: Retention | undefined): LogRow {
  const reachable = status.nodes.filter((node) => node.reachable);
  const commitOffset = commitOffsetOf(reachable);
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
    archive: archiveLag(status),
  };
}

function withoutReplicas({ name, retention, replicas }: LogRow): LogRow {
  return { name, retention, state: 'no leader', replicas: replicas.map(({ node }) => ({ node })) };
}

function listedLogRow(checked: CheckedLog, hasArchive: boolean): LogRow {
  const { log, archive, problem, space } = checked;
  const { name, leader, replicas, retention } = log;
  return {
    name,
    state: conditionOf(log),
    leader,
    commitOffset: commitOffsetOf(replicas),
    bytes: Math.max(0, ...replicas.map((replica) => replica.commitOffset - replica.firstOffset)),
    replicas: replicas.map((replica) => ({
      node: replica.node,
      lagBytes: replica.running ? replicaLagBytes(checked, replica) : undefined,
    })),
    retention,
    archive: hasArchive ? { lagMs: archive?.lagMs, problem } : undefined,
    space,
  };
}
