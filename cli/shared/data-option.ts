/** `--data`: a command talks to the application of a data directory, in place of a cluster. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { parsePath } from '../../common/paths.js';
import { LogLogError } from '../../proto/errors.js';

/**
 * These also open the directory of a stopped application. The others change settings, or report whether it is running, as
 * `status` and `health` do.
 */
const dataCommands =
  /^(keys|jobs|locks|groups|console|backup|cat|tail|end)( |$)|^streams (list|show|append|tail|delete)$|^logs adopt$/;

/** Adds it to every command that connects to a cluster, including subcommands. */
export function addDataOption(command: Command, path = command.name()): void {
  for (const part of command.commands) addDataOption(part, `${path} ${part.name()}`);
  if (!command.options.some(({ long }) => long === '--cluster')) return;
  const opensStopped = dataCommands.test(path);
  const what = `data directory of a running${opensStopped ? ' or stopped' : ''} application, in place of --cluster (default: LOGLOG_DATA or ./loglog-data, if that exists)`;
  command.setOptionValue('opensStopped', opensStopped);
  command.addOption(new Option('--data <directory>', what).argParser(parsePath));
  command.hook('preAction', (_hooked, running) =>
    running === command ? chooseTarget(command) : undefined,
  );
}

/** Without a named cluster or directory, the order is the default directory of a running application, the dev cluster, and that of a stopped one. */
async function chooseTarget(command: Command): Promise<void> {
  const source = command.getOptionValueSource('cluster');
  if (command.getOptionValue('data') !== undefined) {
    if (source !== 'cli') return;
    throw new LogLogError(
      'CONFIG_INVALID',
      '--data and --cluster each select a target; choose one of them',
    );
  }
  if (source !== 'default' || command.getOptionValue('cluster') === undefined) return;
  const directory = resolve(parsePath(process.env['LOGLOG_DATA'] ?? 'loglog-data'));
  if (existsSync(join(directory, 'socket'))) {
    const { absenceIn } = await import('../../embed/directory/connect.js');
    if ((await absenceIn(directory)) === undefined)
      return void command.setOptionValue('data', directory);
  }
  if (existsSync(join(directory, 'identity'))) command.setOptionValue('stoppedData', directory);
}
