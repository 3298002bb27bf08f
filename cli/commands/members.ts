/** `loglog members`: shows and changes who is in the cluster. */
import type { Command } from 'commander';
import { defaultLogRisks } from '../../client/checks/zone-checks.js';
import { splitList } from '../../common/parse/address.js';
import type { Client, ClusterStatus, MemberChange } from '../../index.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  commandOnCluster,
  examples,
  parsePeers,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import { formatTable, printLines, warn } from '../shared/output.js';
import { warnOfRisks } from '../shared/zone-warnings.js';

/** A node that was added has to receive the log before it votes; the command can be repeated. */
const changeTimeoutMs = 30_000;

type MembersOptions = ClusterOptions & JsonOption;

export function membersCommand(): Command {
  const command = memberCommand('members', 'list or change cluster membership')
    .description('List or change cluster membership. Changes are idempotent and safe to retry.')
    .addHelpText(
      'after',
      examples(
        'loglog members',
        'loglog members add n4=db4.example.com:7601',
        'loglog members replace n3 n4',
      ),
    )
    .action((options: MembersOptions) =>
      withClient(options, async (client) => void (await show(client, options))),
    );
  const changes = [
    memberCommand('add', 'add a node as a non-voting learner')
      .addHelpText('after', examples('loglog members add n4=db4.example.com:7601'))
      .argument('<id=host:port>', 'node id and peer address', parsePeers)
      .action((nodes: Record<string, string>, _options: unknown, self: Command) =>
        run(self, ...Object.entries(nodes).map(([id, address]) => added(id, address))),
      ),
    memberCommand('replace', 'replace a voter with a learner')
      .addHelpText('after', examples('loglog members replace n3 n4'))
      .argument('<id>', 'voter to remove; it may be offline')
      .argument('<by>', 'learner to promote')
      .action((id: string, by: string, _options: unknown, self: Command) =>
        run(self, { type: 'replace', id, by }),
      ),
    memberCommand('voters', 'set the voters; current voters not listed are removed')
      .addHelpText('after', examples('loglog members voters n1,n2,n3,n4,n5'))
      .argument('<ids>', '1, 3, 5 or 7 nodes, such as n1,n2,n3')
      .action((ids: string, _options: unknown, self: Command) =>
        run(self, { type: 'voters', voters: splitList(ids) }),
      ),
    memberCommand('remove', 'remove a learner')
      .addHelpText('after', examples('loglog members remove n4'))
      .argument('<id>', 'node id')
      .action((id: string, _options: unknown, self: Command) => run(self, { type: 'remove', id })),
  ];
  for (const part of changes) command.addCommand(part);
  return command;
}

function added(id: string, address: string): MemberChange {
  return { type: 'add', id, address };
}

function memberCommand(name: string, summary: string): Command {
  return commandOnCluster(name, summary).addOption(timeoutOption('the change', '30s'));
}

/** With the options of the command itself and of `members` before it. */
function run(command: Command, ...changes: readonly MemberChange[]): Promise<void> {
  const options = command.optsWithGlobals<MembersOptions>();
  return withClient(options, async (client) => {
    const timeoutMs = options.timeout ?? changeTimeoutMs;
    for (const one of changes) await client.changeMembers(one, { timeoutMs });
    const nodes = await show(client, options);
    warnOfRisks(defaultLogRisks(nodes));
    if (changes.some(({ type }) => type === 'replace')) warn(peersAdvice(nodes));
  });
}

/** A running cluster ignores an outdated list, so the mistake would show only after a disaster. */
function peersAdvice(nodes: ClusterStatus['nodes']): string {
  const voters = nodes.filter(({ votes }) => votes).map(({ id }) => id);
  return (
    `update LOGLOG_PEERS or --peers on every node to list ${voters.join(', ')}; ` +
    'no restart is needed, but a restored cluster cannot grow with an outdated list'
  );
}

/** Returns the members that it has printed. */
async function show(client: Client, { json }: MembersOptions): Promise<ClusterStatus['nodes']> {
  const { nodes, leader } = await client.status();
  const members = nodes.map((node) => ({
    id: node.id,
    address: node.address ?? null,
    ...(node.zone !== undefined && { zone: node.zone }),
    votes: node.votes,
    leads: node.id === leader,
    reachable: node.reachable,
    commitOffset: node.reachable ? node.commitOffset : null,
  }));
  if (json) {
    await printLines(JSON.stringify({ members }));
    return nodes;
  }
  const hasZones = members.some(({ zone }) => zone !== undefined);
  const rows = members.map(({ id, address, zone = '-', votes, leads, reachable, commitOffset }) => [
    id,
    address ?? '-',
    ...(hasZones ? [zone] : []),
    leads ? 'leader' : votes ? 'voter' : 'learner',
    reachable ? String(commitOffset) : 'unreachable',
  ]);
  await printLines(
    ...formatTable([['id', 'address', ...(hasZones ? ['zone'] : []), 'role', 'commit'], ...rows]),
  );
  return nodes;
}
