/** `loglog cursors`: lists the named cursors and their lag, and repairs consumers. */
import { Command } from 'commander';
import { consumerFindings } from '../../../client/checks/consumer-findings.js';
import { consumersIn, logNamesOf } from '../../../client/checks/consumer-lags.js';
import type { ConsumerRow, Consumers } from '../../../client/checks/consumer-rows.js';
import { joinedConsumers, shownOffset } from '../../../client/checks/consumer-rows.js';
import type { Client } from '../../../index.js';
import { machineLogName } from '../../../proto/machine-log.js';
import { isConsumerCursor } from '../../../proto/protective-cursors.js';
import { feedConsumersIn } from '../../../streams/checks/feed-checks.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import {
  withDefault,
  callTimeoutMs,
  commandOnCluster,
  examples,
  logOption,
  timeoutOption,
  withClient,
} from '../../shared/command-options.js';
import { consumerLines, lagCells } from '../../shared/consumer-table.js';
import { formatTable, printResult, warn } from '../../shared/output.js';
import { withNamedTarget } from '../../shared/suggested-command.js';
import { removeSubcommand, setSubcommand, showSubcommand, skipSubcommand } from './repair.js';

/** As in `loglog status`. A named log that is down would otherwise delay the list by the whole timeout of a call. */
const namedLogTimeoutMs = 3000;

export function cursorsCommand(): Command {
  return withDefault(new Command('cursors'), listCommand())
    .summary('list, inspect and repair consumers')
    .description(
      'List the cursors of consumers, and inspect or move one. Without a command, list them.',
    )
    .addCommand(showSubcommand())
    .addCommand(skipSubcommand())
    .addCommand(setSubcommand())
    .addCommand(removeSubcommand())
    .addHelpText(
      'after',
      examples(
        'loglog cursors',
        'loglog cursors show mailer --log orders',
        'loglog cursors show table --feed orders/',
      ),
    );
}

function listCommand(): Command {
  return commandOnCluster('list', 'list consumer cursors and their lag')
    .addOption(logOption())
    .description(
      'List the cursors of a log with their offsets and their lag. Without --log, also list the cursors of state machines and the consumers of every named log and feed. Names that begin with machine/ mark snapshots, and their lag is normal. Their offsets are those of the log _machines.',
    )
    .addOption(timeoutOption('the request', '10s'))
    .addHelpText(
      'after',
      examples('loglog cursors list', 'loglog cursors list --json | jq .cursors'),
    )
    .action((options: ClusterOptions & JsonOption) =>
      withClient(options, async (client) => {
        const { cursors, others } = await listCursors(client, options);
        const own = cursors
          .filter(({ name }) => isConsumerCursor(name))
          .map((cursor) => ({ log: options.log ?? null, ...cursor }));
        const failing = options.json ? [] : await failingIn(client, options);
        const rows = cursors.map((each) => {
          const offset = shownOffset(failing.find(({ name }) => name === each.name) ?? each);
          return [each.name, `${offset}`, ...lagCells(each)];
        });
        const errors = [
          ...failing,
          ...others.rows.filter(({ failure, afterGap }) => failure ?? afterGap),
        ]
          .flatMap(consumerFindings)
          .map(({ text }) => withNamedTarget(text));
        if (options.json && others.unchecked.length > 0)
          warn(`the consumers of these logs are unknown: ${others.unchecked.join(', ')}`);
        if (options.json && others.feedsFailure !== undefined)
          warn(`the consumers of feeds are unknown: ${others.feedsFailure}`);
        await printResult(
          options,
          { cursors, consumers: [...own, ...others.rows] },
          ...formatTable([['name', 'offset', 'lag', 'oldest wait'], ...rows]),
          ...consumerLines(others),
          ...(errors.length === 0 ? [] : ['', ...errors]),
        );
      }),
    );
}

/** The consumers of the client's log that report an error. */
async function failingIn(
  client: Client,
  { log, timeout = callTimeoutMs }: ClusterOptions,
): Promise<ConsumerRow[]> {
  const { rows } = await consumersIn(client, [null], timeout);
  return rows.filter(({ failure }) => failure).map((row) => ({ ...row, log: log ?? null }));
}

/** `log` is set for the cursor of a state machine that is listed among those of the default log. */
type ListedCursor = Awaited<ReturnType<Client['cursors']>>[number] & { readonly log?: string };

/** Returns the cursors of the client's log and, without `--log`, those of the state machines and the consumers of other logs and of feeds. */
export async function listCursors(
  client: Client,
  { log, timeout }: Pick<ClusterOptions, 'log' | 'timeout'>,
): Promise<{ cursors: readonly ListedCursor[]; others: Consumers }> {
  const limits = { timeoutMs: timeout ?? callTimeoutMs };
  const own = await client.cursors(limits);
  const timeoutMs = timeout ?? namedLogTimeoutMs;
  const names = log === undefined ? await logNamesOf(client, timeoutMs) : [];
  const hasMachines = names.includes(machineLogName);
  const parts = [consumersIn(client, names, timeoutMs)];
  if (hasMachines) parts.push(feedConsumersIn(client, timeoutMs));
  const others = joinedConsumers(...(await Promise.all(parts)));
  if (!hasMachines) return { cursors: own, others };
  const machines = await client.log(machineLogName).cursors(limits);
  const cursors = [
    // During a migration, the default log still has the old cursors of the machines.
    ...own.filter(({ name }) => isConsumerCursor(name)),
    ...machines
      .filter(({ name }) => !isConsumerCursor(name))
      .map((cursor) => ({ ...cursor, log: machineLogName })),
  ];
  return { cursors: cursors.sort((one, other) => (one.name < other.name ? -1 : 1)), others };
}
