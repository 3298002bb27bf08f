/** The findings about sharded streams: routes without a log, and shards that serve no streams. */
import type { ClusterStatus } from '../../client/calls.js';
import type { Client } from '../../client/client.js';
import { internal } from '../../client/internal.js';
import { withinLimits } from '../../common/call-scope.js';
import { quotedCommand } from '../../common/shell-commands.js';
import { asLogLogError } from '../../proto/errors.js';
import type { LogInfo } from '../../proto/logs.js';
import type { Route } from '../state/stream-command.js';
import type { LogsCheck } from '../../client/checks/catalogue-checks.js';
import type { Finding } from '../../client/checks/finding-kinds.js';
import { storePattern } from '../../client/checks/salvage-advice.js';
import { servesStreams } from './served-streams.js';

/** Asks a node that serves the streams, if there is one. Never rejects. */
export async function checkShards(
  client: Client,
  { leader }: ClusterStatus,
  check: LogsCheck,
  timeoutMs: number,
): Promise<Finding[]> {
  if (leader === null || check.failure !== undefined) return [];
  if (!(await servesStreams(client, timeoutMs))) return [];
  const { Streams } = await import('../streams.js');
  const within = <Value>(work: Promise<Value>): Promise<Value> =>
    withinLimits(client.environment.clock, 'the request', { timeoutMs }, () => work);
  try {
    await using streams = await Streams.open(client, { replica: false });
    const routes = await within(streams[internal].routes());
    const { router } = streams[internal].service();
    const probes = check.logs
      .map(({ log }) => log)
      .filter(
        ({ name, leader }) =>
          leader !== undefined && routes.some(({ logs }) => logs.includes(name)),
      )
      .map((log) =>
        within(router.on(log.name)('layout', {})).then(
          () => [],
          (error: unknown) => unserved(log, error),
        ),
      );
    const problems = routes.flatMap((route) => missingLogs(route, check));
    return [...problems, ...(await Promise.all(probes)).flat()];
  } catch (error) {
    const { code, message } = asLogLogError(error);
    const kind = code === 'PERMISSION_DENIED' ? 'unchecked' : 'checkFailed';
    return [
      { kind, text: `sharded streams were not checked: ${message}`, sourceLogs: [undefined] },
    ];
  }
}

/** A log that the client has no permission to see cannot be told from a missing one. */
function missingLogs({ prefix, logs }: Route, check: LogsCheck): Finding[] {
  const missing = logs.filter((name) => !check.logs.some(({ log }) => log.name === name));
  if (missing.length <= check.hiddenCount) return [];
  const isWaiting = missing.every((log) => check.unregistered.some(({ name }) => name === log));
  const remedy = isWaiting
    ? "run 'loglog logs adopt --all --replace'"
    : 'restore or salvage the logs and adopt them; to give their streams up, run ' +
      quotedCommand('streams shard', [prefix], ['--logs', String(logs.length)]);
  const text = `the streams under '${prefix}' are routed to logs that do not exist: ${missing.join(', ')}; ${remedy}`;
  return [{ kind: 'shardUnavailable', text, sourceLogs: [undefined, ...missing] }];
}

/** The log has a leader, so its stores have failed or are still loading. */
function unserved({ name, nodes, id = '' }: LogInfo, error: unknown): Finding[] {
  const { code, message } = asLogLogError(error);
  if (code === 'PERMISSION_DENIED') return [];
  const text =
    `shard ${name} does not serve its streams: ${message}; unless it is still loading its store in ` +
    `${storePattern(id)}, see the log messages of ${nodes.join(', ')}`;
  return [{ kind: 'shardUnavailable', text, sourceLogs: [undefined, name] }];
}
