/** Reads and changes the catalogue of named logs. Every function takes the view of the default log. */
import { assert, LogLogError } from '../proto/errors.js';
import type { ChangeLogsReply, Cut, ListLogsReply, LogChange, LogInfo } from '../proto/logs.js';
import { machineLogName } from '../proto/machine-log.js';
import { allLogs, checkLogName } from '../proto/logs.js';
import { explained, reasonOf, sleep } from '../common/call-scope.js';
import type { Route } from './calls.js';
import { ask } from './calls.js';
import type { ClusterView } from './cluster/cluster-view.js';
import { attemptMs, slowAttemptMs } from './timing.js';

/** How often a creation or move is checked for completion. */
const progressIntervalMs = 100;

export type LogCreation = Omit<Extract<LogChange, { type: 'create' }>, 'type'>;

/** The route to the leader makes the list linearizable. The other routes need no quorum. */
export function listLogs(
  root: ClusterView,
  route: Route,
  signal: AbortSignal,
): Promise<ListLogsReply> {
  const linearizable = route.type === 'leader';
  return ask(root, signal, {
    what: 'listing the logs',
    // A node lists only the peers that it reaches, so an isolated follower would hide the quorum.
    route: route.type === 'any' ? { type: 'any', prefersLeader: true } : route,
    attemptTimeoutMs: attemptMs,
    ask: (service, attempt) => service.listLogs({ linearizable, ...root.identity() }, attempt),
  });
}

export function takeCut(root: ClusterView, signal: AbortSignal): Promise<Cut> {
  return ask(root, signal, {
    what: 'reading the ends of all logs',
    route: { type: 'leader' },
    attemptTimeoutMs: slowAttemptMs,
    ask: (service, attempt) => service.takeCut(root.identity(), attempt),
  });
}

export function changeLogs(
  root: ClusterView,
  change: LogChange,
  signal: AbortSignal,
): Promise<ChangeLogsReply> {
  return ask(root, signal, {
    what: 'changing the logs',
    route: { type: 'leader' },
    attemptTimeoutMs: slowAttemptMs,
    ask: (service, attempt) => service.changeLogs({ change, ...root.identity() }, attempt),
  });
}

/** For changes after which the log exists. */
export async function changeLog(
  root: ClusterView,
  change: LogChange,
  signal: AbortSignal,
): Promise<LogInfo> {
  const { log } = await changeLogs(root, change, signal);
  assert(log !== undefined, `the reply to ${change.type} describes the log`);
  return log;
}

/** A node hides the logs that a client may not use, so it never sees their names and logs no denial. */
export function unknownLog(name: string): LogLogError {
  if (name === machineLogName)
    return new LogLogError(
      'UNKNOWN_LOG',
      `log ${name} does not exist until a stream, key, job or state machine is used`,
    );
  const message = `log ${name} does not exist, or this client has no permission for it; see 'loglog logs list'; in an access file or JWT, names are exact, and a prefix ends in *`;
  return new LogLogError('UNKNOWN_LOG', message);
}

export function deletedLog(name: string): LogLogError {
  return new LogLogError('UNKNOWN_LOG', `log ${name} was deleted; see 'loglog logs list'`);
}

export async function findLog(
  root: ClusterView,
  name: string,
  signal: AbortSignal,
): Promise<LogInfo> {
  checkLogName(name);
  const logs = allLogs(await listLogs(root, { type: 'leader' }, signal));
  const log = logs.find((each) => each.name === name);
  if (log === undefined) throw unknownLog(name);
  return log;
}

/** Repeating the request restarts a creation that has stalled. */
export async function createLog(
  root: ClusterView,
  creation: LogCreation,
  signal: AbortSignal,
): Promise<LogInfo> {
  checkLogName(creation.name);
  if (creation.name === machineLogName)
    throw new LogLogError(
      'INVALID_ARGUMENT',
      `log ${machineLogName} is created by the first state machine; choose another name`,
    );
  const create = (): Promise<LogInfo> => changeLog(root, { type: 'create', ...creation }, signal);
  return waitWhile('creating', root, await create(), create, signal);
}

export async function deleteLog(
  root: ClusterView,
  name: string,
  owner: string | undefined,
  signal: AbortSignal,
): Promise<void> {
  // By key, so that a retry cannot delete a later log of the same name.
  const { key } = await findLog(root, name, signal);
  try {
    await changeLogs(root, { type: 'delete', key, ...(owner !== undefined && { owner }) }, signal);
  } catch (error) {
    if (!(error instanceof LogLogError) || error.code !== 'UNKNOWN_LOG') throw error;
  }
}

/** Resolves when the log is on the nodes that `started` names. */
export function moveCompleted(
  root: ClusterView,
  started: LogInfo,
  onProgress: ((log: LogInfo) => void) | undefined,
  signal: AbortSignal,
): Promise<LogInfo> {
  const check = async (): Promise<LogInfo> => {
    const log = await findLog(root, started.name, signal);
    if (log.key !== started.key) throw deletedLog(log.name);
    if (log.nodes.join() !== started.nodes.join()) {
      const message = `the move of log ${log.name} was superseded by a move to ${log.nodes.join(', ')}`;
      throw new LogLogError('CHANGE_REJECTED', message);
    }
    onProgress?.(log);
    return log;
  };
  return waitWhile('moving', root, started, check, signal);
}

async function waitWhile(
  state: LogInfo['state'],
  root: ClusterView,
  first: LogInfo,
  check: () => Promise<LogInfo>,
  signal: AbortSignal,
): Promise<LogInfo> {
  let log = first;
  try {
    while (log.state === state) {
      await sleep(root.environment.clock, progressIntervalMs, signal);
      log = await check();
    }
    return log;
  } catch (error) {
    throw signal.aborted ? explained(reasonOf(signal), incomplete(log)) : error;
  }
}

/** Why a creation or move may be waiting. */
export function replicaProblems({ replicas }: LogInfo): string[] {
  return replicas
    .filter(({ running, problem }) => !running || problem !== undefined)
    .map(({ node, problem = 'replica is not running' }) => `${node}: ${problem}`);
}

function incomplete(log: LogInfo): LogLogError {
  const change = log.state === 'creating' ? 'creation' : 'move';
  const summary = `the ${change} of log ${log.name} continues in the background`;
  return new LogLogError('UNAVAILABLE', [summary, ...replicaProblems(log)].join('; '));
}
