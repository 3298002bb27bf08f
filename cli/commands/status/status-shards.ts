/** What `loglog status` reports about sharded streams: routes without a log, and shards that serve no streams. */
import { internal } from '../../../client/internal.js';
import { withinLimits } from '../../../common/call-scope.js';
import type { Client, ClusterStatus, LogInfo, Streams } from '../../../index.js';
import { asLogLogError } from '../../../proto/errors.js';
import type { LogsCheck, ShardsCheck } from './cluster-check.js';

/** Enough of a log id to select its store with a shell pattern. */
const idPrefixLength = 12;

type Route = Awaited<ReturnType<Streams[typeof internal]['routes']>>[number];

const nothing: ShardsCheck = { problems: [], notices: [] };

/** Asks a node that serves the streams, if there is one. Never rejects. */
export async function checkShards(
  client: Client,
  { leader }: ClusterStatus,
  check: LogsCheck,
  timeoutMs: number,
): Promise<ShardsCheck> {
  if (leader === null || check.failure !== undefined) return nothing;
  const listed = await client.logs.list({ linearizable: false, timeoutMs }).catch(() => undefined);
  if (!listed?.nodes.some(({ reachable, services }) => reachable && services.includes('streams')))
    return nothing;
  const { Streams } = await import('../../../index.js');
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
    return { problems: [...problems, ...(await Promise.all(probes)).flat()], notices: [] };
  } catch (error) {
    const { code, message } = asLogLogError(error);
    const finding = `sharded streams were not checked: ${message}`;
    return code === 'PERMISSION_DENIED'
      ? { problems: [], notices: [finding] }
      : { problems: [finding], notices: [] };
  }
}

/** A log that the client has no permission to see cannot be told from a missing one. */
function missingLogs({ prefix, logs }: Route, check: LogsCheck): string[] {
  const missing = logs.filter((name) => !check.logs.some(({ log }) => log.name === name));
  if (missing.length <= check.hiddenCount) return [];
  const isWaiting = missing.every((log) => check.unregistered.some(({ name }) => name === log));
  const remedy = isWaiting
    ? "run 'loglog logs adopt --all --replace'"
    : 'restore or salvage the logs and adopt them; to give their streams up, run ' +
      `'loglog streams shard ${prefix || '""'} --logs ${logs.length}'`;
  return [
    `the streams under '${prefix}' are routed to logs that do not exist: ${missing.join(', ')}; ${remedy}`,
  ];
}

/** The log has a leader, so its stores have failed or are still loading. */
function unserved({ name, nodes, id = '' }: LogInfo, error: unknown): string[] {
  const { code, message } = asLogLogError(error);
  if (code === 'PERMISSION_DENIED') return [];
  return [
    `shard ${name} does not serve its streams: ${message}; unless it is still loading its store in ` +
      `${storePattern(id)}, see the log messages of ${nodes.join(', ')}`,
  ];
}

function storePattern(logId: string): string {
  return `DATA/streams/shards/${logId.slice(0, idPrefixLength)}*`;
}

/** The command for the shards that have no replica to recover, for each node that should have their stores. */
export function salvageAdvice({ logs }: LogsCheck): string[] {
  const byNode = new Map<string, string[]>();
  for (const { owner, id, leader, replicas } of logs.map(({ log }) => log)) {
    const [first] = replicas;
    if (owner !== 'streams' || id === undefined || leader !== undefined || first === undefined)
      continue;
    if (replicas.some(({ problem, commitOffset }) => problem === undefined || commitOffset > 0))
      continue;
    byNode.set(first.node, [...(byNode.get(first.node) ?? []), storePattern(id)]);
  }
  return [...byNode].map(
    ([node, stores]) =>
      `note: if no backup or archive has the shards that have lost all replicas, stop ${node}, run ` +
      `'loglog salvage ${stores.join(' ')} --data DATA --id ${node} --cluster-name CLUSTER' with its data directory ` +
      "and cluster name, start it, and run 'loglog logs adopt --all --replace'",
  );
}
