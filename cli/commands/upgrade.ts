/** `loglog upgrade`: ends the possibility of a rollback, and enables the features of this release. */
import { Command } from 'commander';
import { isUpgradePending } from '../../embed/pending-upgrade.js';
import type { Client } from '../../index.js';
import { Streams } from '../../index.js';
import { packageVersion } from '../../proto/generated.js';
import type { ClusterOptions, JsonOption } from '../shared/command-options.js';
import {
  commandOnCluster,
  examples,
  timeoutOption,
  withClient,
} from '../shared/command-options.js';
import type { YesOption } from '../shared/confirmation.js';
import { confirmLoss, yesOption } from '../shared/confirmation.js';
import { printResult } from '../shared/output.js';
import { checkProcesses, checkUpgradeStep, upgradeRefusal } from '../shared/upgrade-guard.js';
import { clusterVersionIn } from './status/status-report.js';

/** The leader waits 5 s for nodes that have just been restarted. */
const timeoutMsDefault = 30_000;

type UpgradeOptions = ClusterOptions & JsonOption;

export function upgradeCommand(): Command {
  return new Command('upgrade')
    .summary('complete the upgrade to this release')
    .description(
      'Complete the upgrade after every node and application has been restarted with this release. ' +
        "That enables its features, and rules out a rollback. Without a command, it runs 'all'.",
    )
    .addCommand(allSubcommand(), { isDefault: true })
    .addCommand(finalizeSubcommand())
    .addHelpText('after', examples('loglog upgrade', 'loglog upgrade --yes --data ./data'));
}

function allSubcommand(): Command {
  return commandOnCluster('all', 'enable all features of this release')
    .description(
      "Do all that 'upgrade finalize' and 'streams upgrade' do. This cannot be undone. It fails " +
        'without changes if a node is unreachable or runs an earlier release.',
    )
    .addOption(yesOption())
    .addOption(timeoutOption('each step', '30s'))
    .addHelpText('after', examples('loglog upgrade all --yes'))
    .action((options: UpgradeOptions & YesOption) =>
      withClient(options, async (client, attached) => {
        const timeoutMs = options.timeout ?? timeoutMsDefault;
        checkProcesses(attached);
        await checkReleases(client, timeoutMs);
        const streams = await streamsOf(client, timeoutMs);
        // Only a replica knows the version of streams that no node serves.
        const upgraded = streams === 'unserved' || (await isUpgradePending(client, timeoutMs));
        if (upgraded) {
          const target = options.data ?? attached?.directory ?? options.cluster.join();
          await confirmLoss(
            `completing the upgrade of ${target} to release`,
            packageVersion,
            options,
          );
          // A process may have started while the prompt was open.
          checkProcesses(attached);
          await client.changeMembers({ type: 'finalize' }, { timeoutMs });
        }
        // An interrupted command may have left shards behind.
        if (streams !== 'unused') {
          await using opened = await Streams.open(client, { replica: streams === 'unserved' });
          await opened.upgrade();
        }
        const text = `the upgrade to LogLog ${packageVersion} ${upgraded ? 'is' : 'was already'} complete`;
        await printResult(options, { release: packageVersion, upgraded }, text);
      }),
    );
}

/** Nodes that were not restarted would finalize their own release, and report success. */
async function checkReleases(client: Client, timeoutMs: number): Promise<void> {
  for (const node of (await client.status({ timeoutMs })).nodes) {
    if (!node.reachable) throw upgradeRefusal(`node ${node.id} is unreachable; start or remove it`);
    if (node.version.localeCompare(packageVersion, 'en', { numeric: true }) < 0)
      throw upgradeRefusal(
        `node ${node.id} runs LogLog ${node.version}; restart it with ${packageVersion}`,
      );
  }
}

async function streamsOf(
  client: Client,
  timeoutMs: number,
): Promise<'served' | 'unserved' | 'unused'> {
  const { nodes } = await client.logs.list({ timeoutMs });
  if (nodes.some(({ services }) => services.includes('streams'))) return 'served';
  const position = await client.cursor('machine/streams').position({ timeoutMs });
  return position === undefined ? 'unused' : 'unserved';
}

function finalizeSubcommand(): Command {
  return commandOnCluster('finalize', 'enable the features of the nodes, but not those of streams')
    .description(
      'Enable features that require the new release on all nodes. Downgrading is not possible ' +
        'afterwards. Fails without changes if a node is unreachable or still runs the old ' +
        'release.',
    )
    .addOption(timeoutOption('the change', '30s'))
    .addHelpText('after', examples('loglog upgrade finalize'))
    .action((options: UpgradeOptions) =>
      withClient(options, async (client, attached) => {
        await checkUpgradeStep(attached);
        const timeoutMs = options.timeout ?? timeoutMsDefault;
        await client.changeMembers({ type: 'finalize' }, { timeoutMs });
        const clusterVersion = clusterVersionIn(await client.status());
        const text = `the cluster protocol version is ${clusterVersion}`;
        await printResult(options, { clusterVersion }, text);
      }),
    );
}
