/** `loglog migrate`: converts a format 1 data directory. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { resolve, sep } from 'node:path';
import { systemClock } from '../../common/system.js';
import { LogLogError } from '../../proto/errors.js';
import type { Migrated } from '../../server/index.js';
import { migrateDirectory, systemDisk } from '../../server/index.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';
import { parsePath } from '../../common/paths.js';

interface MigrateCommandOptions extends JsonOption {
  readonly data: string;
}

export function migrateCommand(): Command {
  return new Command('migrate')
    .summary('convert a format 1 data directory')
    .description(
      'Copy a format 1 data directory into a new directory in the current format. Entries, batch ' +
        'boundaries and timestamps are preserved. Offsets change; offset-map.csv in the new directory ' +
        'translates them. For a cluster, stop all nodes, migrate each one, then start them with the ' +
        'same --peers. If the command is interrupted, run it again.',
    )
    .argument('<old>', 'data directory of a stopped node; it is not modified')
    .requiredOption('--data <directory>', 'new data directory; must be empty', parsePath)
    .addOption(jsonOption())
    .addHelpText('after', examples('loglog migrate /var/lib/loglog --data /var/lib/loglog-2'))
    .action(async (old: string, { data, json }: MigrateCommandOptions) => {
      await access(old);
      if ((resolve(data) + sep).startsWith(resolve(old) + sep)) {
        throw new LogLogError('CONFIG_INVALID', `--data must be a directory outside ${old}`);
      }
      const migrated = await migrateDirectory({ disk: systemDisk, clock: systemClock }, old, data);
      await printLines(...(json ? [JSON.stringify(migrated)] : summaryLines(migrated, data)));
    });
}

function summaryLines(migrated: Migrated, data: string): string[] {
  const { nodeId, clusterName, members, entries, endOffset, lastTerm, offsetMap } = migrated;
  const others = members.filter((id) => id !== nodeId);
  return [
    `migrated ${entries} entries; the log ends at offset ${endOffset} in term ${lastTerm}`,
    `offsets have changed; translate saved offsets with ${offsetMap}`,
    `start the node with --id ${nodeId} --cluster-name ${clusterName} --data ${data}`,
    ...(others.length === 0
      ? []
      : [`also migrate ${others.join(', ')}, and keep the same --peers`]),
  ];
}
