/** Commands of one call: `loglog status`, `end`, `transfer`, `trim`, `cursors` and `upgrade`. */
import { Command } from 'commander';
import { printable } from '../common/printable.js';
import type { Client, ClusterStatus } from '../index.js';
import { LogLogError } from '../proto/errors.js';
import type { ClusterOptions, JsonOption } from './command-options.js';
import {
  callTimeoutMs,
  clusterOption,
  examples,
  jsonOption,
  logOption,
  parsePosition,
  timeoutOption,
  withClient,
} from './command-options.js';
import { colour, formatTable, printLines } from './output.js';

/** A node that takes longer to answer counts as unreachable. */
const answerTimeoutMs = 3000;

/** The leader reads what is to be removed. */
const trimTimeoutMs = 30_000;

/** The leader waits 5 s for nodes that have just been restarted. */
const finalizeTimeoutMs = 30_000;

type QuestionOptions = ClusterOptions & JsonOption;
type MemberStatus = ClusterStatus['nodes'][number];

export function statusCommand(): Command {
  return logQuestion('status', 'show the leader and the state of every node')
    .description(
      'Show the leader and the state of every node. Exits with status 3 if there is no leader ' +
        'or a node is unreachable.',
    )
    .addOption(timeoutOption('each node', '3s'))
    .addHelpText('after', examples('loglog status', 'loglog status --json | jq .leader'))
    .action(async (options: QuestionOptions) => {
      let problem: LogLogError | undefined;
      await ask(options, async (client) => {
        const status = await client.status({ timeoutMs: options.timeout ?? answerTimeoutMs });
        problem = problemIn(status);
        return { json: statusJson(status), lines: statusLines(status) };
      });
      if (problem !== undefined) throw problem;
    });
}

export function endCommand(): Command {
  return logQuestion('end', 'print the end offset of the log')
    .description(
      "Print the end offset of the last entry. Pass it to 'loglog append --expect' for a " +
        'conditional append.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog append mine --expect $(loglog end)'))
    .action((options: QuestionOptions) =>
      ask(options, async (client) => {
        const {
          end,
          dataEnd,
          lineage = null,
        } = await client.end({ timeoutMs: options.timeout ?? callTimeoutMs });
        return { json: { end, dataEnd, lineage }, lines: [String(dataEnd)] };
      }),
    );
}

export function transferCommand(): Command {
  return logQuestion('transfer', 'transfer leadership to another node')
    .description(
      'Transfer leadership to another node, for example before maintenance on the leader.',
    )
    .argument('<id>', 'the new leader')
    .addOption(timeoutOption('the transfer', '10s'))
    .addHelpText('after', examples('loglog transfer n2'))
    .action((id: string, options: QuestionOptions) =>
      ask(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const { leader, term } = await client.transfer(id, { timeoutMs });
        return { json: { leader, term }, lines: [`${leader} leads, term ${term}`] };
      }),
    );
}

export function trimCommand(): Command {
  return logQuestion('trim', 'remove old entries')
    .description(
      'Permanently delete the entries before an offset on all nodes. Only whole segments are ' +
        'deleted, so up to one segment of older entries may remain.',
    )
    .argument('<before>', 'an offset, or "end"', parsePosition)
    .addOption(timeoutOption('the request', '30s'))
    .addHelpText('after', examples('loglog trim 1048576', 'loglog trim end'))
    .action((before: ReturnType<typeof parsePosition>, options: QuestionOptions) =>
      ask(options, async (client) => {
        const timeoutMs = options.timeout ?? trimTimeoutMs;
        const offset = before === 'end' ? (await client.end({ timeoutMs })).end : before;
        const { firstOffset } = await client.trim(offset === 'start' ? 0 : offset, { timeoutMs });
        return { json: { firstOffset }, lines: [`the log starts at offset ${firstOffset}`] };
      }),
    );
}

export function cursorsCommand(): Command {
  return logQuestion('cursors', 'list consumer cursors and their lag')
    .description('List the named cursors with their offsets and their lag in bytes.')
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText('after', examples('loglog cursors', 'loglog cursors --json | jq .cursors'))
    .action((options: QuestionOptions) =>
      ask(options, async (client) => {
        const timeoutMs = options.timeout ?? callTimeoutMs;
        const cursors = await client.cursors({ timeoutMs });
        const { end } = await client.end({ timeoutMs });
        const rows = cursors.map(({ name, offset }) => [name, `${offset}`, `${end - offset}`]);
        return { json: { cursors }, lines: formatTable([['name', 'offset', 'unread'], ...rows]) };
      }),
    );
}

export function upgradeCommand(): Command {
  const finalize = question('finalize', 'enable features that require the new release')
    .description(
      'Enable features that require the new release on all nodes. Downgrading is not possible ' +
        'afterwards. Fails without changes if a node is unreachable or still runs the old ' +
        'release.',
    )
    .addOption(timeoutOption('the change', '30s'))
    .addHelpText('after', examples('loglog upgrade finalize'))
    .action((options: QuestionOptions) =>
      ask(options, async (client) => {
        await client.changeMembers(
          { type: 'finalize' },
          { timeoutMs: options.timeout ?? finalizeTimeoutMs },
        );
        const clusterVersion = clusterVersionIn(await client.status());
        return {
          json: { clusterVersion },
          lines: [`the cluster protocol version is ${clusterVersion}`],
        };
      }),
    );
  return new Command('upgrade')
    .summary('complete a rolling upgrade')
    .description(
      'Complete a rolling upgrade after all nodes have been restarted with the new release.',
    )
    .addCommand(finalize)
    .addHelpText('after', examples('loglog upgrade finalize'));
}

function question(name: string, summary: string): Command {
  return new Command(name).summary(summary).addOption(jsonOption()).addOption(clusterOption());
}

function logQuestion(name: string, summary: string): Command {
  return question(name, summary).addOption(logOption());
}

function ask(
  options: QuestionOptions,
  work: (client: Client) => Promise<{ json: object; lines: readonly string[] }>,
): Promise<void> {
  return withClient(options, async (client) => {
    const { json, lines } = await work(client);
    await printLines(...(options.json ? [printable(JSON.stringify(json))] : lines));
  });
}

/** Why an operator should look at the cluster; undefined if all is well. */
function problemIn({ leader, nodes }: ClusterStatus): LogLogError | undefined {
  const silent = nodes.filter(({ reachable }) => !reachable).map(({ id }) => id);
  if (leader === null) return new LogLogError('NO_LEADER', 'the cluster has no leader');
  if (silent.length === 0) return undefined;
  return new LogLogError('UNAVAILABLE', `no response from ${silent.join(', ')}`);
}

/** Scripts rely on the names. A node that does not answer has null for what is not known. */
export function statusJson(status: ClusterStatus): object {
  const { clusterId, leader, term, nodes } = status;
  const clusterVersion = clusterVersionIn(status);
  return { clusterId, clusterVersion, leader, term, nodes: nodes.map(memberJson) };
}

/** As the node says that has heard most; null if none answers. */
function clusterVersionIn({ nodes }: ClusterStatus): number | null {
  const versions = nodes.flatMap((node) => (node.reachable ? [node.clusterVersion] : []));
  return versions.length === 0 ? null : Math.max(...versions);
}

function memberJson(node: MemberStatus): object {
  const up = node.reachable ? node : undefined;
  return {
    id: node.id,
    votes: node.votes,
    address: node.address ?? null,
    pid: up?.processId ?? null,
    reachable: node.reachable,
    role: up?.role ?? null,
    term: up?.term ?? null,
    firstOffset: up?.firstOffset ?? null,
    durableOffset: up?.durableOffset ?? null,
    commitOffset: up?.commitOffset ?? null,
    endOffset: up?.endOffset ?? null,
    dataEnd: up?.dataEnd ?? null,
    chain: up?.chain ?? null,
    staged: up?.staged ?? null,
    residentBytes: up?.residentBytes ?? null,
    cpuMicros: up?.cpuMicros ?? null,
    peerBytesSent: up?.peerBytesSent ?? null,
    version: up?.version ?? null,
    incarnation: up?.incarnation ?? null,
    admitted: up?.admitted ?? null,
    removed: up === undefined ? null : up.removed === true,
    lineage: up?.lineage ?? null,
    repairs: up?.repairs ?? null,
    stalled: up?.stalled ?? null,
    archive: up?.archive ?? null,
    error: node.reachable ? null : node.error.message,
  };
}

function statusLines(status: ClusterStatus): string[] {
  const { clusterId, leader, term, nodes } = status;
  const table = formatTable([
    [
      'id',
      'address',
      'version',
      'pid',
      'role',
      'term',
      'first',
      'durable',
      'commit',
      'chain',
      'staged',
    ],
    ...nodes.map(memberCells),
  ]);
  return [
    `cluster ${clusterId}, protocol ${clusterVersionIn(status) ?? 'unknown'}`,
    `${leader === null ? 'no leader' : `${leader} leads`}, term ${term}`,
    ...nodes.filter(({ id }) => id === leader).flatMap(archiveLines),
    '',
    ...table,
    ...nodes.flatMap(problemOf).map((problem) => colour(process.stdout, 'red', printable(problem))),
  ];
}

function problemOf(node: MemberStatus): string[] {
  if (!node.reachable) return [`${node.id}: ${node.error.message}`];
  const { id, stalled, archive } = node;
  return [
    ...(stalled === undefined ? [] : [`${id} is read-only: ${stalled}`]),
    ...(archive?.problem === undefined ? [] : [`${id} cannot archive: ${archive.problem}`]),
  ];
}

function archiveLines(leader: MemberStatus): string[] {
  if (!leader.reachable || leader.archive === undefined) return [];
  const { url, localOffset, archivedOffset, lagBytes, lagMs = 0 } = leader.archive;
  const progress =
    archivedOffset === undefined
      ? 'starting'
      : `archived to ${archivedOffset}, lag ${lagBytes} bytes (${Math.ceil(lagMs / 1000)} s)`;
  return [`archive ${printable(url)}: ${progress}, on disk from ${localOffset}`];
}

function memberCells(node: MemberStatus): string[] {
  const address = node.address ?? '-';
  if (!node.reachable) return [node.id, address, '-', '-', 'unreachable'];
  const { matchedBatches, inlinedBatches } = node.staged;
  const received = matchedBatches + inlinedBatches;
  return [
    node.id,
    address,
    node.version,
    String(node.processId),
    node.admitted ? node.role : 'joining',
    String(node.term),
    String(node.firstOffset),
    String(node.durableOffset),
    String(node.commitOffset),
    // Nodes with equal chains at equal offsets have equal logs.
    node.chain.slice(0, 8),
    // The share of batches that clients uploaded to this node, and the leader did not have to send.
    received === 0 ? '-' : `${((100 * matchedBatches) / received).toFixed(1)} %`,
  ];
}
