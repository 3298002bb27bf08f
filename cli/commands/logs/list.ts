/** `loglog logs list`. */
import type { Command } from 'commander';
import { replicaProblems } from '../../../client/catalogue.js';
import { internal } from '../../../client/internal.js';
import { conditionOf, formatSize, retentionText, shardText } from '../../../common/wording.js';
import type { Client, ListLogsReply, LogInfo } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { allLogs } from '../../../proto/logs.js';
import { examples, orDeadline, timeoutOption, withClient } from '../../shared/command-options.js';
import { listEvenWithoutQuorum } from '../../shared/log-selection.js';
import { describeError, formatTable, printResult, warn } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';
import type { LogsOptions } from './subcommand.js';
import { subcommand } from './subcommand.js';

/** The routes require a quorum of the default log, and the list must work without one. */
const routesTimeoutMs = 3000;

const startMsMax = 10_000;
const startPollMs = 50;

interface ListedLog extends LogInfo {
  /** The prefix of the streams that a shard serves. */
  readonly prefix?: string | undefined;
}

interface Listing extends ListLogsReply {
  readonly logs: readonly ListedLog[];
}

export function listSubcommand(): Command {
  return subcommand('list', 'list the logs and their replicas', timeoutOption('the request', '5s'))
    .description(
      'List the named logs, the streams that each shard serves, and the number of replicas and ' +
        'leaders on each node.',
    )
    .addHelpText('after', examples('loglog logs list', 'loglog logs list --json | jq .logs'))
    .action((options: LogsOptions) =>
      withClient(options, async (client, attached) => {
        if (attached?.isStopped === true) await untilLogsStarted(client, attached.directory);
        const list = await listEvenWithoutQuorum(client, options.timeout);
        const listing = await withPrefixes(client, list, options.timeout ?? routesTimeoutMs);
        await printResult(options, listing, ...listLines(listing).map(withNamedTarget));
      }),
    );
}

/** The command has just started the node. A log that does not start in time is listed with its problem. */
async function untilLogsStarted(client: Client, directory: string): Promise<void> {
  const { clock } = client.environment;
  const { storedReplicas, systemDisk } = await import('../../../server/index.js');
  const { length } = await storedReplicas(systemDisk, directory);
  for (const endMs = clock.monotonicMs() + startMsMax; clock.monotonicMs() < endMs;) {
    const list = await client.logs.list();
    const logs = allLogs(list);
    const isComplete = logs.length + list.unregistered.length >= length;
    if (isComplete && logs.every(({ leader }) => leader !== undefined)) return;
    await new Promise<void>((resolve) => clock.after(startPollMs, resolve));
  }
}

async function withPrefixes(
  client: Client,
  list: ListLogsReply,
  timeoutMs: number,
): Promise<Listing> {
  if (!list.logs.some(({ owner }) => owner === 'streams')) return list;
  try {
    const routes = await routesOf(client, list, timeoutMs);
    const prefixOf = (name: string): string | undefined =>
      routes.find(({ logs }) => logs.includes(name))?.prefix;
    return { ...list, logs: list.logs.map((log) => ({ ...log, prefix: prefixOf(log.name) })) };
  } catch (error) {
    const { message } = describeError(error);
    warn(`cannot show the prefixes of the shards: ${message}`);
    return list;
  }
}

/** The routes are part of the streams' state, so only a node that serves streams knows them. */
async function routesOf(
  client: Client,
  { nodes }: ListLogsReply,
  timeoutMs: number,
): Promise<readonly { prefix: string; logs: readonly string[] }[]> {
  if (!nodes.some(({ reachable, services }) => reachable && services.includes('streams')))
    throw new LogLogError('UNAVAILABLE', 'no node serves streams; check that a quorum is running');
  const { Streams } = await import('../../../index.js');
  await using streams = await Streams.open(client, { replica: false });
  return await orDeadline(timeoutMs, 'the request', streams[internal].routes());
}

function listLines(listing: Listing): string[] {
  const { logs, nodes, unregistered } = listing;
  const notes = [
    ...allLogs(listing).flatMap((log) =>
      replicaProblems(log).map((problem) => `log ${log.name} on ${problem}`),
    ),
    ...unregistered.map(
      ({ name, key, node }) =>
        `log ${name} on ${node}: replica ${key} is unregistered; see 'loglog logs adopt --help', or stop ${node} and remove its directory logs/${key}`,
    ),
  ];
  if (logs.length === 0)
    return ["no named logs; create one with 'loglog logs create NAME'", ...notes];
  const hasShards = logs.some(({ prefix }) => prefix !== undefined);
  const head = ['name', 'state', 'nodes', 'leader', 'size', 'retention'];
  const logRows = logs.map((log) => {
    const { name, leader = '-', replicas, retention, prefix } = log;
    const bytes = Math.max(0, ...replicas.map((each) => each.commitOffset - each.firstOffset));
    return [
      name,
      conditionOf(log),
      log.nodes.join(),
      leader,
      formatSize(bytes),
      retentionText(retention),
      ...(hasShards ? [prefix === undefined ? '-' : shardText(prefix)] : []),
    ];
  });
  const hasZones = nodes.some(({ zone }) => zone !== undefined);
  const nodeRows = nodes.map(({ id, reachable, zone = '-' }) => [
    id,
    ...(hasZones ? [zone] : []),
    String(logs.filter(({ replicas }) => replicas.some(({ node }) => node === id)).length),
    reachable ? String(logs.filter(({ leader }) => leader === id).length) : 'unreachable',
  ]);
  return [
    ...formatTable([hasShards ? [...head, 'streams'] : head, ...logRows]),
    '',
    ...formatTable([['node', ...(hasZones ? ['zone'] : []), 'replicas', 'leaders'], ...nodeRows]),
    ...notes,
  ];
}
