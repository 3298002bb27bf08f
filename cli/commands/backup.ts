/** `loglog backup`: copies the logs of a cluster into a directory, and later what was added since. */
import { existsSync } from 'node:fs';
import { join, resolve, sep } from 'node:path';
import { Command } from 'commander';
import { realPathOf } from '../../common/directories.js';
import { formatSize } from '../../common/wording.js';
import type { BackupSelection, ClusterSource } from '../../server/index.js';
import { logLocation, runBackup } from '../../server/index.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  clusterOption,
  examples,
  jsonOption,
  logOption,
  timeoutOption,
} from '../shared/command-options.js';
import { handOver, ownerOf } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import { allOption, LogFailures } from '../shared/log-selection.js';
import { printLines, warn } from '../shared/output.js';
import { isWorldReadable, keepPrivate } from '../shared/private-copy.js';
import { sourceEnvironment } from '../shared/stored-logs.js';
import { withSource } from './backup/source.js';

type BackupOptions = ClusterOptions & JsonOption & LogSelection;

export function backupCommand(): Command {
  return new Command('backup')
    .summary('back up an application or a running cluster')
    .description(
      'Back up all logs of an application or a running cluster to a directory. Later runs are incremental. All ' +
        'data is verified against its digests and the hash chain. A named log is kept in logs/NAME.',
    )
    .argument('<directory>', 'empty directory, or an existing backup to update')
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(logOption())
    .addOption(allOption('fail if a log may not be read, instead of leaving it out'))
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText('after', examples('loglog backup ./backup', 'loglog backup /backup/shop --all'))
    .action((directory: string, options: BackupOptions) =>
      withSource(options, (source) => backUp(source, directory, options)),
    );
}

async function backUp(
  source: ClusterSource,
  backup: string,
  { log, all, json }: BackupOptions,
): Promise<void> {
  const data = source.site.type === 'cluster' ? undefined : source.site.location;
  const whole = (all ?? data !== undefined) ? 'all' : 'readable';
  const selection: BackupSelection = log === undefined ? whole : { log };
  await prepareLocation(backup, log, data);
  const outcome = await runBackup(sourceEnvironment, source, backup, selection, {
    async onCopied(name, directory, { from, end, kept }) {
      if (kept !== undefined)
        warn(
          `the previous backup has another history, or entries that the log no longer has; it was moved to ${kept}`,
        );
      if (!json)
        await printLines(
          `backed up to offset ${end} in ${directory}; ${formatSize(end - from)} copied`,
        );
      // Without --all, programs parse the output for a cluster as one document.
      else if (name === undefined || selection !== 'readable')
        await printLines(JSON.stringify({ log: name, from, end, kept }));
    },
  });
  await handOver(backup, await ownerOf(join(backup, 'backup')));
  if (outcome.denied.length > 0)
    warn(
      `named logs were not backed up: ${outcome.denied.join(', ')}; this client may not read them, and a complete restore needs them`,
    );
  const failures = new LogFailures();
  // Without --all, programs expect the default log's own error, with its fields.
  const isPassedOn = selection === 'readable' && outcome.failures.has(undefined);
  for (const [name, error] of outcome.failures)
    if (name !== undefined || !isPassedOn) failures.add(name, error);
  if (isPassedOn) throw outcome.failures.get(undefined);
  failures.check('back up');
}

/** An existing backup keeps its permissions, because another user may copy it to a second site. */
async function prepareLocation(
  backup: string,
  log: string | undefined,
  data: string | undefined,
): Promise<void> {
  const directories = log === undefined ? [backup] : [logLocation(backup, log), backup];
  const manifest = directories.map((each) => join(each, 'backup')).find(existsSync);
  await keepPrivate(manifest ?? data, backup);
  if (data === undefined) return;
  if (realPathOf(resolve(backup)).startsWith(`${data}${sep}`))
    warn(`${backup} is inside the data directory, and would be lost with it`);
  if (manifest !== undefined && (await isWorldReadable(manifest)) && !(await isWorldReadable(data)))
    warn(`${backup} is readable by all users, unlike the data directory; restrict it with chmod`);
}
