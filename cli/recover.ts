/** `loglog recover`: gives up a lost majority, and goes on with one node. */
import { Command } from 'commander';
import { access } from 'node:fs/promises';
import { systemClock, systemRandom } from '../common/system.js';
import type { Recovered } from '../server/index.js';
import { recoverNode, systemDisk } from '../server/index.js';
import type { JsonOption } from './command-options.js';
import { examples, jsonOption } from './command-options.js';
import { printLines } from './output.js';
import { parsePath } from './paths.js';

interface RecoverCommandOptions extends JsonOption {
  readonly data: string;
  readonly id: string;
  readonly acceptLossOf: string;
}

export function recoverCommand(): Command {
  return new Command('recover')
    .summary('go on with one node after a majority is lost for good')
    .description(
      'Make a stopped node the only member of its cluster. Entries that only the other nodes had are ' +
        'lost, even if they were acknowledged, and the other nodes cannot come back with their data. ' +
        "Take the node that 'loglog survey' calls the furthest.",
    )
    .requiredOption('--data <directory>', 'data directory of the node', parsePath)
    .requiredOption('--id <id>', 'name of the node')
    .requiredOption('--accept-loss-of <cluster>', 'name of the cluster whose other nodes are lost')
    .addOption(jsonOption())
    .addHelpText(
      'after',
      examples('loglog recover --data /var/lib/loglog --id n1 --accept-loss-of orders'),
    )
    .action(async ({ data, id, acceptLossOf, json }: RecoverCommandOptions) => {
      await access(data);
      const environment = { disk: systemDisk, clock: systemClock, random: systemRandom };
      const recovered = await recoverNode(environment, data, id, acceptLossOf);
      await printLines(
        ...(json
          ? [JSON.stringify(recovered)]
          : [...lossLines(recovered), `${id} is the only member of ${acceptLossOf} now`]),
      );
    });
}

function lossLines({ endOffset, committedOffset, ...log }: Recovered): string[] {
  const { lastTimeMs, lastTerm, term } = log;
  const written = lastTimeMs === null ? '' : `, and was last written at ${isoTime(lastTimeMs)}`;
  return [
    `the log ends at ${endOffset}${written}`,
    'missing: whatever only the other nodes had, even if it was acknowledged',
    ...(term > lastTerm
      ? [
          `the log ends in term ${lastTerm}, but there was a term ${term}: its leader may have appended`,
        ]
      : []),
    ...(endOffset > committedOffset
      ? [`entries after ${committedOffset} are kept, also those that were never acknowledged`]
      : []),
  ];
}

function isoTime(timeMs: number): string {
  return new Date(timeMs).toISOString();
}
