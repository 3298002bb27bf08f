/** What the subcommands of `loglog logs` share. */
import type { Command } from 'commander';
import type { CallOptions } from '../../../common/call-scope.js';
import { splitList } from '../../../common/parse/address.js';
import { LogLogError } from '../../../proto/errors.js';
import type { LogInfo } from '../../../proto/logs.js';
import type { ClusterOptions, JsonOption } from '../../shared/command-options.js';
import { commandOnCluster, timeoutOption } from '../../shared/command-options.js';
import { printResult } from '../../shared/output.js';

export type LogsOptions = ClusterOptions & JsonOption;

export function subcommand(
  name: string,
  summary: string,
  timeout = timeoutOption('the request', '30s'),
): Command {
  return commandOnCluster(name, summary).addOption(timeout);
}

export function limitOf({ timeout }: LogsOptions): CallOptions {
  return timeout === undefined ? {} : { timeoutMs: timeout };
}

export function printPlacement(options: JsonOption, log: LogInfo): Promise<void> {
  return printResult(options, log, `log ${log.name} is on ${log.nodes.join(', ')}`);
}

export function parseNodeIds(text: string): string[] {
  const ids = splitList(text);
  if (ids.length > 0) return ids;
  throw new LogLogError('CONFIG_INVALID', 'the node list is empty: use ids such as n1,n2,n3');
}
