/** `loglog salvage`: bootstraps a new cluster from the stores of state machines whose log is lost. */
import { Command } from 'commander';
import { readdir, stat } from 'node:fs/promises';
import { parsePath } from '../../common/paths.js';
import { printable } from '../../common/printable.js';
import { systemClock, systemRandom } from '../../common/system.js';
import type { DetachedStore } from '../../machine/detached-store.js';
import { openDetached, snapshotOf } from '../../machine/detached-store.js';
import { KeyValueStore } from '../../machine/key-value-store.js';
import { LogLogError } from '../../proto/errors.js';
import { createSeededLog, systemDisk } from '../../server/index.js';
import { tieringKey } from '../../streams/state/packing.js';
import { machineName as streamsMachine } from '../../streams/state/stream-command.js';
import type { JsonOption } from '../shared/command-options.js';
import { examples, jsonOption } from '../shared/command-options.js';
import { printLines } from '../shared/output.js';

interface SalvageOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly clusterName: string;
}

export function salvageCommand(): Command {
  return new Command('salvage')
    .summary('create a new cluster from state stores whose log is lost')
    .description(
      'Create a single-node cluster with the content of the given stores: streams and jobs in the data ' +
        'directory of a stopped node, and the directories or SQLite databases of your own state machines. ' +
        'Other entries, cursors and named logs are not included. The content of the stores is not changed. ' +
        'After an interruption, run the command again.',
    )
    .argument('<stores...>', 'one store of each state machine')
    .requiredOption('--data <directory>', 'new data directory; must be empty', parsePath)
    .requiredOption('--id <id>', 'node id')
    .requiredOption('--cluster-name <name>', 'name of the new cluster')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples(
        'loglog salvage damaged/streams damaged/jobs --data loglog-data --id n1 --cluster-name loglog',
      ),
    )
    .action(salvage);
}

async function salvage(paths: readonly string[], options: SalvageOptions): Promise<void> {
  const { data, id, clusterName, json } = options;
  const opened: DetachedStore[] = [];
  try {
    for (const path of paths) {
      const files = (await stat(path)).isDirectory() ? await readdir(path) : undefined;
      opened.push(await openDetached(path, files));
      checkLast(opened, path);
    }
    const seeds = opened.map((each) => ({
      name: each.name,
      applied: each.store.applied,
      snapshotAt: (offset: number) => snapshotOf(each, offset),
    }));
    const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
    await createSeededLog(environment, data, { id, clusterName }, seeds);
    const lines = seeds.map(({ name, applied }) =>
      json
        ? JSON.stringify({ machine: name, applied })
        : `salvaged machine ${printable(name)} as of offset ${applied}`,
    );
    const advice = `start the node with --id ${id} --cluster-name ${clusterName} --data ${data}, and your own machines with empty stores`;
    await printLines(...lines, ...(json ? [] : [advice]));
  } finally {
    for (const { store } of opened) await store.close();
  }
}

/** Throws CONFIG_INVALID unless the last store can join those before it. */
function checkLast(opened: readonly DetachedStore[], path: string): void {
  const { name, logId, store } = opened.at(-1) as DetachedStore;
  const others = opened.slice(0, -1);
  const refuse = (reason: string): never => {
    throw new LogLogError('CONFIG_INVALID', `${path} ${reason}`);
  };
  if (others.some((other) => other.logId !== logId))
    refuse('belongs to another log than the stores before it; salvage each log separately');
  if (others.some((other) => other.name === name))
    refuse(`is a second store of machine ${printable(name)}; pass only the most recent one`);
  if (name === streamsMachine && store instanceof KeyValueStore && store.has(tieringKey))
    refuse('has tiered streams, whose data is in the archive; restore the archive instead');
}
