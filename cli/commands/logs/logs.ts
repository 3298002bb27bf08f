/** `loglog logs`: manages named logs. */
import { Command, Option } from 'commander';
import { unknownLog } from '../../../client/catalogue.js';
import { internal } from '../../../client/internal.js';
import { retentionText } from '../../../common/wording.js';
import type { Client, LogInfo, LogRetention } from '../../../index.js';
import { LogLogError } from '../../../proto/errors.js';
import { machineLogName } from '../../../proto/machine-log.js';
import {
  examples,
  parseAge,
  parseBytes,
  parseLogName,
  withClient,
} from '../../shared/command-options.js';
import type { YesOption } from '../../shared/confirmation.js';
import { confirmDeletion, yesOption } from '../../shared/confirmation.js';
import { printResult } from '../../shared/output.js';
import { warnOfPlacement } from '../../shared/zone-warnings.js';
import { listSubcommand } from './list.js';
import { adoptSubcommand, drainSubcommand, moveSubcommand, rebalanceSubcommand } from './moves.js';
import type { LogsOptions } from './subcommand.js';
import { limitOf, parseNodeIds, printPlacement, subcommand } from './subcommand.js';

type Limit = number | 'off';

interface RetainOptions extends LogsOptions {
  readonly retainBytes?: Limit;
  readonly retainAge?: Limit;
  readonly archiveRetainAge?: Limit;
}

interface CreateOptions extends RetainOptions {
  readonly replicas?: string;
  readonly nodes?: readonly string[];
}

export function logsCommand(): Command {
  return new Command('logs')
    .summary('create, list, move and delete named logs')
    .description(
      'Manage named logs. Each has its own leader, nodes, retention and permissions. Other ' +
        'commands select one with --log.',
    )
    .addCommand(createSubcommand())
    .addCommand(listSubcommand())
    .addCommand(retainSubcommand())
    .addCommand(deleteSubcommand())
    .addCommand(moveSubcommand())
    .addCommand(rebalanceSubcommand())
    .addCommand(drainSubcommand())
    .addCommand(adoptSubcommand())
    .addHelpText(
      'after',
      examples('loglog logs create orders', 'loglog append hello --log orders'),
    );
}

function createSubcommand(): Command {
  return withRetention(subcommand('create', 'create a log'))
    .description('Create a log, unless it exists, and wait until it accepts appends.')
    .argument('<name>', 'lower-case letters, digits, dots, dashes and underscores', parseLogName)
    .addOption(
      new Option('--replicas <count>', 'number of replicas; by default 3').choices(['1', '3', '5']),
    )
    .option(
      '--nodes <ids>',
      'nodes for the replicas (default: those with the fewest, in different zones)',
      parseNodeIds,
    )
    .addHelpText('after', examples('loglog logs create clicks --retain-age 7d'))
    .action((name: string, options: CreateOptions) =>
      withClient(options, async (client) => {
        const { replicas, nodes } = options;
        const log = await client.logs.create(name, {
          ...(replicas !== undefined && { replicaCount: Number(replicas) }),
          ...(nodes !== undefined && { nodes }),
          retention: changedRetention({}, options),
          ...limitOf(options),
        });
        await printPlacement(options, log);
        await warnOfPlacement(client, log);
      }),
    );
}

function retainSubcommand(): Command {
  return withRetention(subcommand('retain', 'show or change the retention of a log'))
    .description(
      "Show or change the retention of a log. Omitted limits are kept; 'off' removes one.",
    )
    .argument('<name>', 'log name', parseLogName)
    .addHelpText(
      'after',
      examples('loglog logs retain clicks --retain-bytes 10GB --retain-age off'),
    )
    .action((name: string, options: RetainOptions) =>
      withClient(options, async (client) => {
        let log = await findLog(client, name, options);
        if ((options.retainBytes ?? options.retainAge ?? options.archiveRetainAge) !== undefined) {
          log = await client.logs.retain(
            name,
            changedRetention(log.retention, options),
            limitOf(options),
          );
        }
        await printResult(
          options,
          log,
          `retention of log ${name}: ${retentionText(log.retention)}`,
        );
      }),
    );
}

function deleteSubcommand(): Command {
  return subcommand('delete', 'delete a log permanently')
    .description('Delete a log and its entries permanently. Its backups and its archive are kept.')
    .argument('<name>', 'log name', parseLogName)
    .addOption(yesOption())
    .addHelpText('after', examples('loglog logs delete clicks'))
    .action((name: string, options: LogsOptions & YesOption) =>
      withClient(options, async (client) => {
        const log = await findLog(client, name, options);
        await confirmDeletion('log', name, options);
        if (log.owner === 'streams') await deleteShard(client, name, options);
        else await client.logs.delete(name, limitOf(options));
        await printResult(options, { deleted: name }, `deleted log ${name}`);
      }),
    );
}

/** Only the streams know whether a prefix is routed to the log. */
async function deleteShard(client: Client, name: string, options: LogsOptions): Promise<void> {
  const { openStreams } = await import('../streams/stream-data.js');
  await using streams = await openStreams(client);
  await streams[internal].deleteUnusedShard(name, limitOf(options));
}

async function findLog({ logs }: Client, name: string, options: LogsOptions): Promise<LogInfo> {
  if (name === machineLogName) {
    const reason = `log ${name} is part of the cluster; it has the retention options of the nodes, and cannot be deleted`;
    throw new LogLogError('CHANGE_REJECTED', reason);
  }
  const log = (await logs.list(limitOf(options))).logs.find((each) => each.name === name);
  if (log === undefined) throw unknownLog(name);
  return log;
}

function withRetention(command: Command): Command {
  const limit = (flags: string, what: string, parse: (text: string) => number): Option =>
    new Option(flags, what)
      .argParser((text): Limit => (text.trim().toLowerCase() === 'off' ? 'off' : parse(text)))
      .helpGroup('Retention (by default, entries are kept forever):');
  return command
    .addOption(limit('--retain-bytes <size>', 'maximum log size, such as 100GB', parseBytes))
    .addOption(limit('--retain-age <duration>', 'maximum entry age, such as 30d', parseAge))
    .addOption(
      limit('--archive-retain-age <duration>', 'maximum entry age in the archive', parseAge),
    );
}

function changedRetention(current: LogRetention, flags: RetainOptions): LogRetention {
  const limits = {
    retainBytes: flags.retainBytes ?? current.retainBytes,
    retainAgeMs: flags.retainAge ?? current.retainAgeMs,
    archiveRetainAgeMs: flags.archiveRetainAge ?? current.archiveRetainAgeMs,
  };
  return Object.fromEntries(
    Object.entries(limits).filter(([, limit]) => typeof limit === 'number'),
  );
}
