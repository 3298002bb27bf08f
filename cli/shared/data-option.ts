/** `--data`: a command talks to the application that has a data directory open, in place of a cluster. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { Option } from 'commander';
import { parsePath } from '../../common/paths.js';
import { LogLogError } from '../../proto/errors.js';

/** Adds it to every command that connects to a cluster, including subcommands. */
export function addDataOption(command: Command): void {
  for (const part of command.commands) addDataOption(part);
  if (!command.options.some(({ long }) => long === '--cluster')) return;
  const what = 'data directory of a running application, in place of --cluster';
  command.addOption(new Option('--data <directory>', what).argParser(parsePath));
  command.hook('preAction', (_hooked, running) =>
    running === command ? chooseTarget(command) : undefined,
  );
}

/** Without a named cluster or directory, the default directory of `open` takes precedence over the dev cluster. */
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
  if (!existsSync(join(directory, 'socket'))) return;
  const { absenceIn } = await import('../../embed/directory/connect.js');
  if ((await absenceIn(directory)) === undefined) command.setOptionValue('data', directory);
}
