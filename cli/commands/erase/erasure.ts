/**
 * Removes deleted keys, jobs and streams from the files of every node. The cluster keeps no record of an erasure, so an
 * interrupted one leaves nothing to clean up, and the next begins again.
 *
 * 1. One replica of each built-in machine purges its state of the remnants of deleted data.
 * 2. Every replica waits for the snapshots and packs of earlier states. Each log's end then divides it: only the part before has
 *    deleted data.
 * 3. The leaders have all machines write snapshots, and reclaim that part. This ends when no node lists a file of it.
 * 4. If the operator has ordered it, the command trims what reclaiming must leave: archived history, and old records between entries.
 * 5. Every replica rewrites its store. That follows step 3, after which no store can be rebuilt from an earlier snapshot.
 * 6. Every node lists its files again, and one lists each archive.
 *
 * Whatever only an operator can remove is collected, and fails the erasure after everything else is gone.
 */
import type { Client } from '../../../client/client.js';
import { sleep, timeoutMsMax } from '../../../common/call-scope.js';
import { quiet } from '../../../common/logger.js';
import { performStep } from '../../../host/erasure.js';
import type {
  ErasureService,
  LogSurvey,
  MachineReply,
  MachineStep,
  Obstacle,
  Survey,
  UntrimmedPart,
} from '../../../proto/erasure.js';
import { erasureServices } from '../../../proto/erasure.js';
import { asLogLogError, LogLogError } from '../../../proto/errors.js';
import { machineLogOf } from '../../../proto/machine-log.js';
import type { Gateway } from '../../../streams/service/gateway.js';
import { openGateway } from '../../../streams/service/open-gateway.js';
import { erasableStreams } from '../../../streams/service/stream-erasure.js';
import type { ArchivedCopy } from './archived-copies.js';
import { archivedCopies } from './archived-copies.js';
import { ErasureNodes } from './erasure-nodes.js';
import { EntryMove } from './move-entries.js';
import type { Orders, Unordered } from './orders.js';
import { isOrdered, numbered, ordersNeeded } from './orders.js';

/** The pause between two surveys doubles, because nodes log each administrative call. */
const pollMsMin = 25;
const pollMsMax = 1000;

/** The leader reads the archived segments after the last base. */
const trimTimeoutMs = 120_000;

/** The store of a shard that has just arrived on a node opens within this time. */
const storeOpenMsMax = 5000;

export interface Erased {
  readonly nodes: readonly string[];
  readonly archives: readonly ArchivedCopy[];
  readonly liveCopies: readonly string[];
  /** The logs that have received entries in this run. */
  readonly movedTo: readonly string[];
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
  readonly #orders: Orders;
  readonly #nodes: ErasureNodes;
  /** What only an operator can remove. */
  readonly #holds = new Set<string>();
  readonly #liveCopies = new Set<string>();
  readonly #movedTo: string[] = [];
  readonly #offsets = new Map<string, number>();
  /** By node, the directories of the stores that it has rewritten. */
  readonly #rewritten = new Map<string, Set<string>>();
  /** The replicas that this process runs, by log. */
  readonly #gateways = new Map<string, Gateway>();
  /** The node whose replica has purged each machine, unless that was in this process. */
  readonly #purgers = new Map<Target, string>();
  /** What the erasure is waiting for, for the message of a timeout. */
  awaited: readonly string[] = [];

  constructor(client: Client, signal: AbortSignal, orders: Orders = {}) {
    this.#client = client;
    this.#orders = orders;
    this.#signal = signal;
    this.#nodes = new ErasureNodes(client, signal);
  }

  /** Rejects with CONDITION_FAILED if deleted data remains, and with UNAVAILABLE if a node does not take part. */
  async run(): Promise<Erased> {
    const first = await this.#untilClear(() => []);
    const targets = targetsIn(first);
    this.awaited = ['the states are being purged'];
    await Promise.all(targets.map((target) => this.#purge(target, first)));
    this.awaited = ['a snapshot that was already in progress has not ended'];
    await Promise.all(targets.map((target) => this.#onAll(target, { step: 'settle' }, first)));
    for (const { log } of targets) {
      const { end } = await this.#client.log(log).end({ signal: this.#signal });
      this.#offsets.set(log, end);
    }
    await this.#nodes.survey([...this.#offsets]);
    await Promise.all(targets.map((target) => this.#snapshot(target)));
    const unordered = await this.#trim(targets, await this.#untilClear(() => []));
    const last = await this.#untilClear((surveys) => this.#rewrite(targets, surveys));
    const nodes = [...last.keys()];
    if (unordered.length > 0) throw ordersNeeded(nodes, [...this.#holds], unordered, this.#orders);
    if (this.#holds.size > 0) throw remains([...this.#holds]);
    // A part that was not known before, such as that of a log whose archive has just begun.
    if (untrimmedIn(last).size > 0) throw remains(['a log has changed during the erasure']);
    this.awaited = ['the archive is being listed'];
    const archives = await archivedCopies(this.#nodes, last);
    return { nodes, archives, liveCopies: [...this.#liveCopies], movedTo: this.#movedTo };
  }

  async #purge(target: Target, surveys: Surveys): Promise<void> {
    const isLeader = (node: string): number => Number(node === target.leader);
    for (const node of hostsOf(target, surveys).sort((a, b) => isLeader(b) - isLeader(a))) {
      const reply = await this.#nodes.step(node, target, { step: 'purge' });
      if (reply === null) continue;
      this.#purgers.set(target, node);
      return this.#note(reply);
    }
    if (target.service === erasureServices.streams) await this.#purgeHere(target);
    else this.#holds.add("no node runs the keys and jobs; start one with 'loglog serve' or open()");
  }

  async #snapshot(target: Target): Promise<void> {
    const node = this.#purgers.get(target);
    if (node !== undefined) await this.#nodes.step(node, target, { step: 'snapshot' });
  }

  /** Returns the parts that the operator has not ordered to be trimmed. */
  async #trim(targets: readonly Target[], surveys: Surveys): Promise<Unordered[]> {
    const signal = this.#signal;
    const unordered: Unordered[] = [];
    for (const [log, part] of untrimmedIn(surveys)) {
      const replicas = replicasIn(surveys).filter(({ name }) => name === log);
      const client = log === undefined ? this.#client : this.#client.log(log);
      const subject = log === undefined ? 'the default log' : `log ${log}`;
      const { before } = part;
      this.awaited = [`${subject} is being trimmed at offset ${before}`];
      try {
        const hasMoved = replicas.some((replica) => replica.hasMoved);
        const move = new EntryMove(client, log, before, signal);
        const hasEntries = hasMoved && (await move.hasEntries());
        const found = { ...part, log, isMixed: part.isMixed || hasEntries };
        if (!isOrdered(found, this.#orders)) {
          const to = found.isMixed ? await move.destination() : undefined;
          unordered.push({ ...found, to });
        } else if (replicas.every(({ holds }) => holds.length === 0)) {
          if (hasMoved) await move.advanceCursors();
          if (hasEntries) this.#movedTo.push(await move.copy(part.producerEnds));
          if (part.isTiered) await this.#repack(targets, log, before);
          await client
            .trim(before, { signal, timeoutMs: trimTimeoutMs })
            .catch((error: unknown) => {
              throw hasMoved ? withoutTrimAdvice(error) : error;
            });
        }
      } catch (error) {
        if (signal.aborted) throw error;
        this.#holds.add(`cannot trim ${subject}: ${asLogLogError(error).message}`);
      }
    }
    return unordered;
  }

  async #repack(
    targets: readonly Target[],
    log: string | undefined,
    before: number,
  ): Promise<void> {
    const target = targets.find(
      (each) => each.log === log && each.service === erasureServices.streams,
    );
    if (target === undefined) return;
    this.awaited = [`the tiered streams of log ${log} are being copied; see 'loglog status'`];
    const step = { step: 'repack', before } as const;
    const [node, gateway] = [this.#purgers.get(target), this.#gateways.get(target.log)];
    if (node !== undefined) await this.#nodes.step(node, target, step);
    else if (gateway !== undefined) await performStep(erasableStreams(gateway), step, this.#signal);
  }

  /** Streams that only clients run get a replica in the memory of this process, which also writes the snapshot. */
  async #purgeHere({ log }: Target): Promise<void> {
    const signal = this.#signal;
    const opening = { signal, timeoutMs: timeoutMsMax };
    const settings = { logger: quiet, hotBytes: Infinity, opening };
    const gateway = await openGateway(this.#client.log(log), settings, { logger: quiet });
    this.#gateways.set(log, gateway);
    for (const step of ['purge', 'settle'] as const)
      this.#note(await performStep(erasableStreams(gateway), { step }, signal));
  }

  async close(): Promise<void> {
    await Promise.allSettled(Array.from(this.#gateways.values(), (gateway) => gateway.close()));
  }

  #note({ holds = [], liveCopies = [] }: MachineReply): void {
    for (const copy of liveCopies) this.#liveCopies.add(copy);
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
        const reply = await this.#nodes.step(node, target, { step: 'rewrite' });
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
  const start = code === 'DEADLINE' ? 'the erasure has timed out' : 'deleted data remains';
  return new LogLogError(code, `${start}: ${numbered(reasons)}; then repeat this command`);
}

/** A trim that a cursor prevents advises a shorter one, which the move neither needs nor checks. */
function withoutTrimAdvice(error: unknown): unknown {
  const { code, end } = asLogLogError(error);
  if (code !== 'CONDITION_FAILED' || end === undefined) return error;
  return new LogLogError(code, `a cursor was set to offset ${end} while the entries were copied`);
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
  const untrimmed = untrimmedIn(surveys);
  const isHeld = (log: string | undefined): boolean =>
    replicas.some(({ name, holds }) => name === log && holds.length > 0) ||
    untrimmed.get(log)?.isMixed === true;
  return [
    ...replicas.flatMap(({ holds }) => holds),
    ...replicas.flatMap(({ node, name, remainder }) =>
      remainder === undefined || isHeld(name) ? [] : on(node, remainder),
    ),
    ...[...surveys].flatMap(([node, { obstacles }]) => obstacles.map((each) => on(node, each))),
  ];
}

/** By log, according to its leader. During an election, any replica's report counts. */
function untrimmedIn(surveys: Surveys): Map<string | undefined, UntrimmedPart> {
  const replicas = replicasIn(surveys);
  const parts = new Map<string | undefined, UntrimmedPart>();
  for (const { name, untrimmed, isLeader } of replicas) {
    const hasLeader = replicas.some((other) => other.name === name && other.isLeader);
    if (untrimmed !== undefined && (isLeader || !hasLeader)) parts.set(name, untrimmed);
  }
  return parts;
}
