/**
 * Removes deleted keys, jobs and streams from the files of every node. The cluster keeps no record of an erasure, so an
 * interrupted one leaves nothing to clean up, and the next begins again.
 *
 * 1. One replica of each built-in machine purges its state of the remnants of deleted data.
 * 2. Every replica waits for the snapshots and packs of earlier states. Each log's end then divides it: only the part before has
 *    deleted data.
 * 3. The leaders have all machines write snapshots, and reclaim that part. This ends when no node lists a file of it.
 * 4. Every replica rewrites its store. That follows step 3, after which no store can be rebuilt from an earlier snapshot.
 * 5. Every node lists its files again.
 *
 * Whatever only an operator can remove is collected, and fails the erasure after everything else is gone.
 */
import type { Client } from '../../../client/client.js';
import { sleep, timeoutMsMax } from '../../../common/call-scope.js';
import { quiet } from '../../../common/logger.js';
import { performStep } from '../../../host/erasure.js';
import type {
  ArchivedPart,
  ErasureService,
  LogSurvey,
  MachineReply,
  MachineStep,
  Obstacle,
  Survey,
} from '../../../proto/erasure.js';
import { erasureServices } from '../../../proto/erasure.js';
import { LogLogError } from '../../../proto/errors.js';
import { machineLogOf } from '../../../proto/machine-log.js';
import type { Gateway } from '../../../streams/service/gateway.js';
import { openGateway } from '../../../streams/service/open-gateway.js';
import { erasableStreams } from '../../../streams/service/stream-erasure.js';
import { ErasureNodes } from './erasure-nodes.js';

/** The pause between two surveys doubles, because nodes log each administrative call. */
const pollMsMin = 25;
const pollMsMax = 1000;

/** The store of a shard that has just arrived on a node opens within this time. */
const storeOpenMsMax = 5000;

export interface ArchivedCopy extends ArchivedPart {
  /** Null for the default log. */
  readonly log: string | null;
}

export interface Erased {
  readonly nodes: readonly string[];
  readonly archives: readonly ArchivedCopy[];
}

/** A built-in machine in one log. */
interface Target {
  readonly service: ErasureService;
  readonly log: string;
  /** The node that leads the log. */
  readonly leader: string | undefined;
}

type Surveys = ReadonlyMap<string, Survey>;

export class Erasure {
  readonly #client: Client;
  readonly #signal: AbortSignal;
  readonly #nodes: ErasureNodes;
  /** What only an operator can remove. */
  readonly #holds = new Set<string>();
  readonly #offsets = new Map<string, number>();
  /** By node, the directories of the stores that it has rewritten. */
  readonly #rewritten = new Map<string, Set<string>>();
  /** The replicas that this process runs. */
  readonly #gateways: Gateway[] = [];
  /** What the erasure is waiting for, for the message of a timeout. */
  awaited: readonly string[] = [];

  constructor(client: Client, signal: AbortSignal) {
    this.#client = client;
    this.#signal = signal;
    this.#nodes = new ErasureNodes(client, signal);
  }

  /** Rejects with CONDITION_FAILED if deleted data remains, and with UNAVAILABLE if a node does not take part. */
  async run(): Promise<Erased> {
    const first = await this.#untilClear(() => []);
    const targets = targetsIn(first);
    this.awaited = ['the states are being purged'];
    const purgers = await Promise.all(targets.map((target) => this.#purge(target, first)));
    this.awaited = ['a snapshot that was already in progress has not ended'];
    await Promise.all(targets.map((target) => this.#onAll(target, 'settle', first)));
    for (const { log } of targets) {
      const { end } = await this.#client.log(log).end({ signal: this.#signal });
      this.#offsets.set(log, end);
    }
    await this.#nodes.survey([...this.#offsets]);
    await Promise.all(targets.map((target, at) => this.#snapshot(target, purgers[at])));
    await this.#untilClear(() => []);
    const last = await this.#untilClear((surveys) => this.#rewrite(targets, surveys));
    if (this.#holds.size > 0) throw remains([...this.#holds]);
    return { nodes: [...last.keys()], archives: archivesIn(last) };
  }

  /** Returns the node that has done it; undefined if none runs the machine. */
  async #purge(target: Target, surveys: Surveys): Promise<string | undefined> {
    const isLeader = (node: string): number => Number(node === target.leader);
    for (const node of hostsOf(target, surveys).sort((a, b) => isLeader(b) - isLeader(a))) {
      const reply = await this.#nodes.step(node, target, 'purge');
      if (reply === null) continue;
      this.#noteHolds(reply);
      return node;
    }
    if (target.service === erasureServices.streams) await this.#purgeHere(target);
    else this.#holds.add("no node runs the keys and jobs; start one with 'loglog serve' or open()");
    return undefined;
  }

  async #snapshot(target: Target, node: string | undefined): Promise<void> {
    if (node !== undefined) await this.#nodes.step(node, target, 'snapshot');
  }

  /** Streams that only clients run get a replica in the memory of this process, which also writes the snapshot. */
  async #purgeHere({ log }: Target): Promise<void> {
    const signal = this.#signal;
    const opening = { signal, timeoutMs: timeoutMsMax };
    const settings = { logger: quiet, hotBytes: Infinity, opening };
    const gateway = await openGateway(this.#client.log(log), settings, { logger: quiet });
    this.#gateways.push(gateway);
    for (const step of ['purge', 'settle'] as const)
      this.#noteHolds(await performStep(erasableStreams(gateway), step, signal));
  }

  async close(): Promise<void> {
    await Promise.allSettled(this.#gateways.map((gateway) => gateway.close()));
  }

  #noteHolds({ holds = [] }: MachineReply): void {
    for (const hold of holds) this.#holds.add(hold);
  }

  #onAll(target: Target, step: MachineStep, surveys: Surveys): Promise<unknown> {
    return Promise.all(
      hostsOf(target, surveys).map((node) => this.#nodes.step(node, target, step)),
    );
  }

  /** One store at a time, which leaves the other nodes their full speed. Returns the stores that were not rewritten before. */
  async #rewrite(targets: readonly Target[], surveys: Surveys): Promise<Obstacle[]> {
    const obstacles: Obstacle[] = [];
    for (const [node, { stores }] of surveys) {
      for (const path of stores) {
        if (this.#rewritten.get(node)?.has(path) === true) continue;
        const reason = `node ${node}: ${path} is a store that the node does not use; start the node with its streams and jobs, or delete the directory`;
        obstacles.push({ reason, waitMs: storeOpenMsMax });
      }
    }
    for (const target of targets) {
      for (const node of hostsOf(target, surveys)) {
        const done = this.#rewritten.get(node) ?? new Set();
        const name = `${target.service} ${target.log}`;
        if (done.has(name)) continue;
        this.awaited = [`node ${node} is rewriting a store of log ${target.log}`];
        const reply = await this.#nodes.step(node, target, 'rewrite');
        if (reply !== null) this.#rewritten.set(node, done.add(name).add(reply.directory ?? name));
      }
    }
    return obstacles;
  }

  /** Surveys the nodes until every obstacle has passed, or has become a hold. */
  async #untilClear(
    work: (surveys: Surveys) => Promise<Obstacle[]> | Obstacle[],
  ): Promise<Surveys> {
    const { clock } = this.#client.environment;
    let sinceMs = new Map<string, number>();
    for (let pollMs = pollMsMin; ; pollMs = Math.min(2 * pollMs, pollMsMax)) {
      const surveys = await this.#nodes.survey([...this.#offsets]);
      const surveyedMs = clock.monotonicMs();
      const obstacles = [...obstaclesIn(surveys), ...(await work(surveys))];
      const nowMs = clock.monotonicMs();
      const known = sinceMs;
      sinceMs = new Map(obstacles.map(({ reason }) => [reason, known.get(reason) ?? nowMs]));
      const isAwaited = ({ reason, waitMs = Infinity }: Obstacle): boolean =>
        waitMs > 0 && !this.#holds.has(reason) && surveyedMs - (sinceMs.get(reason) ?? 0) < waitMs;
      this.awaited = obstacles.filter(isAwaited).map(({ reason }) => reason);
      if (this.awaited.length === 0) {
        for (const { reason } of obstacles) this.#holds.add(reason);
        return surveys;
      }
      await sleep(clock, pollMs, this.#signal);
    }
  }
}

export function remains(
  reasons: readonly string[],
  code: 'CONDITION_FAILED' | 'DEADLINE' = 'CONDITION_FAILED',
): LogLogError {
  const list =
    reasons.length === 1 ? reasons : reasons.map((reason, at) => `(${at + 1}) ${reason}`);
  const start = code === 'DEADLINE' ? 'the erasure has timed out' : 'deleted data remains';
  return new LogLogError(code, `${start}: ${list.join('; ')}; then repeat this command`);
}

/** Omits a named log whose old records are only those of an application's machines. */
function replicasIn(surveys: Surveys): (LogSurvey & { readonly node: string })[] {
  const all = [...surveys].flatMap(([node, { logs }]) => logs.map((log) => ({ ...log, node })));
  const hasBuiltIn = (log: string): boolean =>
    all.some(({ name, services }) => name === log && services.length > 0);
  return all.filter(
    ({ name, hasMoved }) => !hasMoved || name === undefined || hasBuiltIn(machineLogOf(name)),
  );
}

function targetsIn(surveys: Surveys): Target[] {
  const replicas = replicasIn(surveys);
  const targets = new Map<string, Target>();
  for (const { name: log, services } of replicas) {
    if (log === undefined) continue;
    const leader = replicas.find(({ name, isLeader }) => name === log && isLeader)?.node;
    for (const service of services) targets.set(`${service} ${log}`, { service, log, leader });
  }
  return [...targets.values()];
}

function hostsOf({ service }: Target, surveys: Surveys): string[] {
  return [...surveys].flatMap(([node, { services }]) => (services.includes(service) ? node : []));
}

/** A replica's old files are a consequence while its log is held. */
function obstaclesIn(surveys: Surveys): Obstacle[] {
  const replicas = replicasIn(surveys);
  const on = (node: string, obstacle: Obstacle): Obstacle => ({
    ...obstacle,
    reason: `node ${node}: ${obstacle.reason}`,
  });
  const isHeld = (log: string | undefined): boolean =>
    replicas.some(({ name, holds }) => name === log && holds.length > 0);
  return [
    ...replicas.flatMap(({ holds }) => holds),
    ...replicas.flatMap(({ node, name, remainder }) =>
      remainder === undefined || isHeld(name) ? [] : on(node, remainder),
    ),
    ...[...surveys].flatMap(([node, { obstacles }]) => obstacles.map((each) => on(node, each))),
  ];
}

function archivesIn(surveys: Surveys): ArchivedCopy[] {
  const copies = new Map<string | undefined, ArchivedCopy>();
  for (const { name, archive } of replicasIn(surveys))
    if (archive) copies.set(name, { log: name ?? null, ...archive });
  return [...copies.values()];
}
