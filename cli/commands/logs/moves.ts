/** The subcommands of `loglog logs` that copy replicas: `move`, `rebalance`, `drain` and `adopt`. */
import type { Command } from 'commander';
import { replicaProblems } from '../../../client/catalogue.js';
import { internal } from '../../../client/internal.js';
import { isShardName } from '../../../common/stream-names.js';
import { formatSize } from '../../../common/wording.js';
import type { Client, ListLogsReply, LogInfo, MoveLogOptions } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import type { UnregisteredReplica } from '../../../proto/logs.js';
import { allLogs } from '../../../proto/logs.js';
import { machineLogName } from '../../../proto/machine-log.js';
import { examples, parseLogName, timeoutOption, withClient } from '../../shared/command-options.js';
import { printLines, printResult, warn } from '../../shared/output.js';
import { withProgress } from '../../shared/progress.js';
import { listWithZones, warnOfPlacement, warnOfPlan } from '../../shared/zone-warnings.js';
import type { Move, Plan } from '../../../common/log-plans.js';
import { planDrain, planRebalance } from '../../../common/log-plans.js';
import type { LogsOptions } from './subcommand.js';
import { limitOf, parseNodeIds, printPlacement, subcommand } from './subcommand.js';

/** How often a move that is waiting says why. */
const waitingReportMs = 10_000;

/** Each round plans again from the current state, because nodes and logs may have changed meanwhile. */
const roundsMax = 10;

interface PlanOptions extends LogsOptions {
  readonly dryRun?: true;
}

interface AdoptOptions extends LogsOptions {
  readonly all?: true;
  readonly replace?: true;
}

export function moveSubcommand(): Command {
  return subcommand('move', 'move a log to other nodes', timeoutOption('the move'))
    .description(
      'Move a log to other nodes while it stays in use. The move continues if this command is interrupted.',
    )
    .argument('<name>', 'log name', parseLogName)
    .argument('<ids>', '1, 3 or 5 nodes, such as n1,n2,n4', parseNodeIds)
    .addHelpText('after', examples('loglog logs move orders n1,n2,n4'))
    .action((name: string, nodes: string[], options: LogsOptions) =>
      withClient(options, async (client) => {
        const log = await showingProgress(name, options, (call) =>
          client.logs.move(name, nodes, call),
        );
        await printPlacement(options, log);
        await warnOfPlacement(client, log);
      }),
    );
}

export function rebalanceSubcommand(): Command {
  return planned('rebalance', 'spread the replicas evenly over the nodes')
    .description(
      'Spread each log over the zones, give every node about the same number of replicas, and add the ' +
        'replicas that a log lacks, one move at a time. After an interruption, run the command again.',
    )
    .addHelpText('after', examples('loglog logs rebalance --dry-run', 'loglog logs rebalance'))
    .action((options: PlanOptions) =>
      withClient(options, (client) =>
        runPlans(client, options, planRebalance, 'the logs are balanced'),
      ),
    );
}

export function drainSubcommand(): Command {
  return planned('drain', 'move all replicas off nodes')
    .description(
      'Move all replicas of named logs off nodes, which may be offline. Then remove the nodes ' +
        "with 'loglog members'; until then, they can receive new replicas.",
    )
    .argument('<ids>', 'one or more nodes, such as n5,n6', parseNodeIds)
    .addHelpText('after', examples('loglog logs drain n6 && loglog members remove n6'))
    .action((ids: string[], options: PlanOptions) =>
      withClient(options, (client) =>
        runPlans(
          client,
          options,
          (list) => planDrain(list, ids),
          `no replicas are left on ${ids.join(', ')}`,
          ids,
        ),
      ),
    );
}

export function adoptSubcommand(): Command {
  return subcommand('adopt', 'register a restored or recovered log', timeoutOption('each log'))
    .description(
      "Register a replica that 'loglog logs list' shows as unregistered, and copy it to other nodes.",
    )
    .argument('[name]', 'log name, or the key of one of several copies', parseLogName)
    .option('--all', 'adopt every unregistered log')
    .option('--replace', 'abandon the current log of that name and any entries that only it has')
    .addHelpText('after', examples('loglog logs adopt orders --replace'))
    .action((wanted: string | undefined, options: AdoptOptions) => {
      if ((wanted === undefined) === (options.all === undefined)) {
        throw new LogLogError('CONFIG_INVALID', 'give either a log name or --all');
      }
      return withClient(options, async (client, attached) => {
        if (attached?.isStopped === true) {
          const { untilReplicasListed } = await import('../../../embed/restored.js');
          await untilReplicasListed(client, attached.directory);
        }
        await adoptSelected(client, wanted, options);
      });
    });
}

/** Routes come last and need no unregistered replica, so an interrupted command can be repeated. */
async function adoptSelected(
  client: Client,
  wanted: string | undefined,
  options: AdoptOptions,
): Promise<void> {
  const { logs } = client;
  const { replace = false } = options;
  const list = await logs.list(limitOf(options));
  const copies = adoptable(list, wanted, replace);
  for (const { name, key } of copies) {
    const adopt = (call: MoveLogOptions): Promise<LogInfo> => logs.adopt(key, { ...call, replace });
    const log = await showingProgress(name, options, adopt);
    await printPlacement(options, log);
    await warnOfPlacement(client, log);
  }
  // The routes are stored in the reserved log, so an older copy of it may lack those of any shard.
  const hasOldRoutes = copies.some(({ name }) => name === machineLogName);
  const selected = [
    ...copies,
    ...list.logs.filter(({ name }) => hasOldRoutes || [undefined, name].includes(wanted)),
  ];
  const routes = selected.some(({ name }) => isShardName(name))
    ? await restoreRoutes(client, options)
    : 0;
  if (copies.length + routes > 0) return;
  if (wanted === undefined) return options.json ? undefined : printLines('every log is registered');
  throw new LogLogError(
    'UNKNOWN_LOG',
    `no running node has an unregistered replica of ${wanted}; see 'loglog logs list'; omit this command after a 'loglog restore' without --log, which registers the logs itself`,
  );
}

/** Returns how many were missing. */
async function restoreRoutes(client: Client, options: AdoptOptions): Promise<number> {
  const { openStreams } = await import('../streams/stream-data.js');
  await using streams = await openStreams(client);
  const routes = await streams[internal].restoreRoutes();
  for (const route of routes) {
    const line = `restored the route of prefix '${route.prefix}'`;
    await printResult(options, route, line);
  }
  return routes.length;
}

/** Throws unless all selected replicas can be adopted. */
function adoptable(
  list: ListLogsReply,
  wanted: string | undefined,
  replace: boolean,
): UnregisteredReplica[] {
  // The placeholder of a reserved log that does not exist yet has no key.
  const logs = allLogs(list).filter(({ key }) => key !== '');
  const selected = list.unregistered.filter(({ name, key }) =>
    [undefined, name, key].includes(wanted),
  );
  const copies = [...new Map(selected.map((replica) => [replica.key, replica])).values()];
  for (const { name } of copies) {
    const rivals = copies
      .filter((copy) => copy.name === name)
      .map(({ key, node }) => `${key} (on ${node})`);
    if (rivals.length > 1) {
      throw new LogLogError(
        'CHANGE_REJECTED',
        `log ${name} has several unregistered copies; adopt ${rivals.join(' or ')}`,
      );
    }
    if (!replace && logs.some((log) => log.name === name)) {
      throw new LogLogError(
        'CHANGE_REJECTED',
        `log ${name} exists; add --replace to abandon it for the unregistered copy`,
      );
    }
  }
  return copies;
}

function planned(name: string, summary: string): Command {
  return subcommand(name, summary, timeoutOption('each move')).option(
    '--dry-run',
    'print the moves without making them',
  );
}

async function runPlans(
  client: Client,
  options: PlanOptions,
  plan: (list: ListLogsReply) => Plan,
  success: string,
  drained: readonly string[] = [],
): Promise<void> {
  let moved = 0;
  for (let round = 0; round < roundsMax; round += 1) {
    const list = await listWithZones(client, limitOf(options));
    const { moves, problems } = plan(list);
    moved += await runMoves(client, options, moves);
    if (moves.length > 0 && !options.dryRun) continue;
    warnOfPlan(list, moves, drained);
    if (problems.length > 0) throw new LogLogError('CHANGE_REJECTED', problems.join('; '));
    return printResult(
      options,
      { moved },
      moves.length === 0 ? success : 'nothing was moved (--dry-run)',
    );
  }
  const reason = `the cluster changed during each of ${roundsMax} rounds of moves; run the command again`;
  throw new LogLogError('CHANGE_REJECTED', reason);
}

/** Stops early if the plan is outdated. Returns the number of completed moves. */
async function runMoves(
  { logs }: Client,
  options: PlanOptions,
  moves: readonly Move[],
): Promise<number> {
  let moved = 0;
  for (const [index, move] of moves.entries()) {
    const { name, from, to } = move;
    if (!options.dryRun && !isCurrent(move, await logs.list(limitOf(options)))) break;
    const change = from.join() === to.join() ? 'moving' : from.join();
    await printResult(
      options,
      move,
      `[${index + 1}/${moves.length}] ${name}: ${change} -> ${to.join()}`,
    );
    if (options.dryRun) continue;
    await showingProgress(name, options, (call) => logs.move(name, to, call));
    moved += 1;
  }
  return moved;
}

function isCurrent({ name, from }: Move, { logs }: ListLogsReply): boolean {
  return logs.some((log) => log.name === name && log.nodes.join() === from.join());
}

function showingProgress(
  name: string,
  options: LogsOptions,
  move: (call: MoveLogOptions) => Promise<LogInfo>,
): Promise<LogInfo> {
  let reportedMs = performance.now();
  return withProgress(`copying ${name}`, (update) =>
    move({
      ...limitOf(options),
      onProgress(log) {
        const { copied, total } = bytesOf(log);
        if (total > 0) update(copied, total);
        if (performance.now() - reportedMs < waitingReportMs) return;
        reportedMs = performance.now();
        const state =
          log.leader === undefined
            ? 'it has no leader'
            : `${formatSize(copied)} of ${formatSize(total)} copied`;
        warn(`log ${name} is still moving: ${[state, ...replicaProblems(log)].join('; ')}`);
      },
    }),
  );
}

/** For the target that is furthest behind the leader. */
function bytesOf({ replicas, nodes, leader }: LogInfo): { copied: number; total: number } {
  const { firstOffset = 0, commitOffset = 0 } = replicas.find(({ node }) => node === leader) ?? {};
  const targets = replicas.filter(({ node }) => nodes.includes(node));
  const reached = Math.min(commitOffset, ...targets.map((replica) => replica.commitOffset));
  return { copied: Math.max(0, reached - firstOffset), total: commitOffset - firstOffset };
}
