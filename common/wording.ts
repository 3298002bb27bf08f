/** The terms and units that the command line and the console share. The page imports this, so it uses no Node.js API. */
import type { GroupLag } from './group-lag.js';
import { memoryLimitBytesMin } from './memory-limit.js';
import { formatDuration } from './parse/duration.js';

const binaryUnits = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
const decimalUnits = ['B', 'kB', 'MB', 'GB', 'TB', 'PB'];

/** To three significant digits, but never to less than a whole number. */
export function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3));
}

function scaled(bytes: number, base: number): { value: number; power: number } {
  let power = 0;
  while (power < binaryUnits.length - 1 && rounded(bytes / base ** power) >= base) power += 1;
  return { value: rounded(bytes / base ** power), power };
}

export function formatSize(bytes: number): string {
  const { value, power } = scaled(bytes, 1024);
  return `${value} ${binaryUnits[power]}`;
}

export function formatElapsed(ms: number): string {
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 120_000) return `${rounded(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${Math.round(ms / 86_400_000)} days`;
}

/** Keeps the unit in which a limit was probably given: `10GB` is not shown as 9.31 GiB. */
function formatLimit(bytes: number): string {
  const { value, power } = scaled(bytes, 1000);
  const binary = scaled(bytes, 1024);
  const isDecimal =
    Math.round(value * 1000 ** power) === bytes && binary.value * 1024 ** binary.power !== bytes;
  return isDecimal ? `${value} ${decimalUnits[power]}` : formatSize(bytes);
}

export interface Retention {
  readonly retainBytes?: number | undefined;
  readonly retainAgeMs?: number | undefined;
  readonly retainFreeBytes?: number | undefined;
  readonly archiveRetainAgeMs?: number | undefined;
}

export function retentionText(retention: Retention): string {
  const { retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs } = retention;
  const limits = [
    retainBytes && formatLimit(retainBytes),
    retainAgeMs && formatDuration(retainAgeMs),
    retainFreeBytes && `${formatLimit(retainFreeBytes)} free`,
    archiveRetainAgeMs && `archive ${formatDuration(archiveRetainAgeMs)}`,
  ];
  return limits.filter(Boolean).join(', ') || 'forever';
}

type RaftRole = 'leader' | 'follower' | 'candidate';

/** A `joining` node has lost its data, and does not vote until it is admitted. */
export type NodeRole = RaftRole | 'learner' | 'joining' | 'unreachable';

type Member = { readonly id: string; readonly votes: boolean } & (
  | { readonly reachable: false }
  | { readonly reachable: true; readonly role: RaftRole; readonly admitted: boolean }
);

/** `leader` is the leader of the highest term. A node that leads an older term is about to step down. */
export function roleOf(node: Member, leader: string | null): NodeRole {
  if (!node.reachable) return 'unreachable';
  if (!node.admitted) return 'joining';
  if (node.role === 'leader' && node.id === leader) return 'leader';
  if (!node.votes) return 'learner';
  return node.role === 'leader' ? 'follower' : node.role;
}

type CatalogueState = 'creating' | 'ready' | 'moving';

/** A `degraded` log accepts appends, but one of its replicas is not running. */
export type LogCondition = CatalogueState | 'degraded' | 'no leader';

export function conditionOf(log: {
  readonly state: CatalogueState;
  readonly leader?: string | undefined;
  readonly replicas: readonly { readonly running: boolean }[];
}): LogCondition {
  if (log.state !== 'creating' && log.leader === undefined) return 'no leader';
  if (log.state !== 'ready') return log.state;
  return log.replicas.every(({ running }) => running) ? 'ready' : 'degraded';
}

/** The streams that a shard serves, as a pattern: `chats/*`, or `*` for the empty prefix. */
export function shardText(prefix: string): string {
  return `${prefix}*`;
}

/** What a consumer group processes. */
export function groupSubject(prefix: string, isSchedule: boolean): string {
  return isSchedule ? '(schedule)' : `${prefix}*`;
}

/** The first that applies. A `waiting` group has a backlog of which no stream is being handled. */
export type GroupState =
  'unavailable' | 'failed' | 'retrying' | 'scanning' | 'active' | 'waiting' | 'idle';

export function groupStateOf(
  lag: Omit<GroupLag, 'pendingBytes' | 'oldestWaitMs' | 'missedBytes'> | undefined,
): GroupState {
  if (lag === undefined) return 'unavailable';
  if (lag.parked + lag.deadLetters > 0) return 'failed';
  if (lag.retrying > 0) return 'retrying';
  if (lag.scanning) return 'scanning';
  if (lag.leased > 0) return 'active';
  return lag.pending > 0 ? 'waiting' : 'idle';
}

/** Commands and pages name a queue without BullMQ's default prefix. The name itself cannot contain a colon. */
export function queueName(stored: string): string {
  return /^bull:([^:]+)$/.exec(stored)?.[1] ?? stored;
}

/** Describes a memory limit that is too low, with the remedy. */
export function memoryShortageOf(id: string, limitBytes = Infinity): string | undefined {
  if (limitBytes >= memoryLimitBytesMin) return undefined;
  return `${id} has a memory limit of ${formatSize(limitBytes)}, and may be killed under load; raise it to at least ${formatSize(memoryLimitBytesMin)}`;
}
