/** `loglog backup`: copies the logs of a cluster into a directory, and later what was added since. */
import { existsSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { Command } from 'commander';
import { isOpenToOthers, otherBits } from '../../common/creation-mode.js';
import { dataDirectoryAbove } from '../../common/directories.js';
import { isBackup } from '../../common/own-content.js';
import { createPrivateDirectory, keepFromGit } from '../../common/private-directory.js';
import { formatSize } from '../../common/wording.js';
import { LogLogError } from '../../proto/errors.js';
import type { BackupOutcome, BackupSelection, ClusterSource } from '../../server/index.js';
import { logLocation, runBackup } from '../../server/index.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  clusterOption,
  examples,
  invalid,
  jsonOption,
  timeoutOption,
} from '../shared/command-options.js';
import { handOver, ownerOf } from '../shared/file-owner.js';
import type { LogSelection } from '../shared/log-selection.js';
import {
  allOption,
  defaultLog,
  LogFailures,
  namedLogOf,
  selectionOption,
} from '../shared/log-selection.js';
import { printLines, warn } from '../shared/output.js';
import { isWorldReadable, keepPrivate } from '../shared/private-copy.js';
import { sourceEnvironment } from '../shared/stored-logs.js';
import { collectOften } from '../shared/v8.js';
import { withSource } from './backup/source.js';

type BackupOptions = ClusterOptions & JsonOption & LogSelection;

export function backupCommand(): Command {
  return new Command('backup')
    .summary('back up an application or a running cluster')
    .description(
      'Back up all logs of an application or a running cluster to a directory. Later runs are incremental. All ' +
        'data is verified against its digests and the hash chain. Streams, keys, jobs and state machines are kept in logs/_machines, and a named log in logs/NAME.',
    )
    .argument('<directory>', 'empty directory, or an existing backup to update')
    .addOption(jsonOption())
    .addOption(clusterOption())
    .addOption(selectionOption())
    .addOption(allOption())
    .addOption(timeoutOption('each request', '10s'))
    .addHelpText(
      'after',
      examples('loglog backup ./backup', 'loglog backup /backup/shop --log orders'),
    )
    .action(async (directory: string, options: BackupOptions) => {
      collectOften();
      checkOutsideData(directory);
      await withSource(options, (source) => backUp(source, directory, options));
    });
}

function checkOutsideData(backup: string): void {
  const data = dataDirectoryAbove(backup);
  if (data === undefined) return;
  throw invalid(
    `${backup} is inside the data directory ${data}, and would be lost with it; choose a directory outside it, and move an existing backup there`,
  );
}

async function backUp(
  source: ClusterSource,
  backup: string,
  { log, json }: BackupOptions,
): Promise<void> {
  const data = source.site.type === 'cluster' ? undefined : source.site.location;
  const selection: BackupSelection =
    log === undefined ? 'all' : log === defaultLog ? 'default' : { log };
  await prepareLocation(backup, namedLogOf({ log }), data);
  const outcome = await runBackup(sourceEnvironment, source, backup, selection, {
    async onCopied(name, directory, { from, end, kept }) {
      if (kept !== undefined)
        warn(
          `the previous backup has another history, or entries that the log no longer has; it was moved to ${kept}`,
        );
      await printLines(
        json
          ? JSON.stringify({ log: name, from, end, kept })
          : `backed up to offset ${end} in ${directory}; ${formatSize(end - from)} copied`,
      );
    },
  });
  await handOver(backup, await ownerOf(join(backup, 'backup')));
  checkComplete(outcome);
}

function checkComplete({ failures, denied }: BackupOutcome): void {
  // The error of the default log can have fields, such as `firstOffset`.
  if (failures.size === 1 && failures.has(undefined) && denied.length === 0)
    throw failures.get(undefined);
  const all = new LogFailures();
  for (const [name, error] of failures) all.add(name, error);
  for (const name of denied)
    all.add(name, new LogLogError('PERMISSION_DENIED', 'this client may not read it'));
  const remedy = `let this client read every log, or back up one at a time with --log ${defaultLog} and --log NAME`;
  all.check('back up', failures.size === 0 ? remedy : undefined);
}

/** An existing backup keeps its permissions, because another user may copy it to a second site. */
async function prepareLocation(
  backup: string,
  log: string | undefined,
  data: string | undefined,
): Promise<void> {
  const directories = log === undefined ? [backup] : [logLocation(backup, log), backup];
  const manifest = directories.map((each) => join(each, 'backup')).find(existsSync);
  const exists = existsSync(backup) && statSync(backup).isDirectory();
  if (exists) await createPrivateDirectory(backup);
  await keepPrivate(manifest ?? data, backup);
  // A named log can be backed up into a directory with other content, which stays open.
  if (exists && manifest === undefined && isOpenToOthers(statSync(backup)) && !isBackup(backup))
    process.umask(process.umask(otherBits) | otherBits);
  if (exists && log !== undefined) await keepFromGit(backup, [join('logs', log)]);
  if (data === undefined) return;
  if (manifest !== undefined && (await isWorldReadable(manifest)) && !(await isWorldReadable(data)))
    warn(`${backup} is readable by all users, unlike the data directory; restrict it with chmod`);
}
