/** `--data`: a command talks to the application of a data directory, in place of a cluster. */
import { accessSync, existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { parsePath } from '../../common/paths.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { LogLogError } from '../../proto/errors.js';
import { setNamedTarget } from './suggested-command.js';

/**
 * These also open the directory of a stopped application. The others change settings, or report whether it is running, as
 * `status` and `health` do.
 */
const dataCommands =
  /^(keys|jobs|locks|groups|console|backup|append|cat|tail|end|cursors)( |$)|^streams (list|show|append|tail|delete|feeds)$|^logs (list|adopt)$/;

/** These depend on the application's state or release, so the node of another command cannot stand in for it. */
const applicationCommands = /^(status|health|upgrade)( |$)/;

/** Adds it to every command that connects to a cluster, including subcommands. */
export function addDataOption(command: Command, path = command.name()): void {
  for (const part of command.commands) addDataOption(part, `${path} ${part.name()}`);
  if (!command.options.some(({ long }) => long === '--cluster')) return;
  const opensStopped = dataCommands.test(path);
  const what = `data directory of a running${opensStopped ? ' or stopped' : ''} application, in place of --cluster (default: LOGLOG_DATA or ./loglog-data, if that exists)`;
  command.setOptionValue('opensStopped', opensStopped);
  command.setOptionValue('needsApplication', applicationCommands.test(path));
  command.addOption(new Option('--data <directory>', what).argParser(parsePath));
  command.hook('preAction', (_hooked, running) =>
    running === command ? chooseTarget(command) : undefined,
  );
}

/**
 * The order is a flag, LOGLOG_CLUSTER, LOGLOG_DATA, ./loglog-data and the dev cluster. target.ts completes the choice if the
 * directory has no running application.
 */
async function chooseTarget(command: Command): Promise<void> {
  const source = command.getOptionValueSource('cluster');
  const hasData = command.getOptionValue('data') !== undefined;
  if (hasData || source === 'cli') setNamedTarget(command.opts());
  if (hasData) {
    if (source !== 'cli') return;
    throw new LogLogError(
      'CONFIG_INVALID',
      '--data and --cluster each select a target; choose one of them',
    );
  }
  if (source !== 'default' || command.getOptionValue('cluster') === undefined) return;
  const variable = process.env['LOGLOG_DATA'];
  const directory = resolve(parsePath(variable ?? 'loglog-data'));
  if (variable !== undefined) command.setOptionValue('variableData', directory);
  if (existsSync(join(directory, 'socket'))) {
    const { absenceIn } = await import('../../embed/directory/connect.js');
    if ((await absenceIn(directory)) === undefined)
      return void command.setOptionValue('data', directory);
  }
  if (mayHaveNode(directory)) command.setOptionValue('stoppedData', directory);
}

/** The private directory of another user must not pass for a missing one. */
function mayHaveNode(directory: string): boolean {
  try {
    accessSync(join(directory, 'identity'));
    return true;
  } catch (error) {
    return systemCodeOf(error) === 'EACCES' && existsSync(directory);
  }
}
