/** The careless host empties, swaps and restores data directories, and forgets to stop some of their processes. */
import { execFile } from 'node:child_process';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual, promisify } from 'node:util';
import { isShardName } from '../../../common/stream-names.js';
import { storedReplicas, systemDisk } from '../../../server/index.js';
import { contentsOf, loglogCommand } from '../../embed/directory/user-process.js';
import { until } from '../../support/host-process.js';
import type { Actor } from './actor.js';
import type { Site } from './site.js';
import { openMsMax } from './site.js';

/** `$1` is the data directory, and `$2` its copy. The second is the command of the manual. */
const replacements = [
  'cp -a "$2" "$1.restored" && rm -rf "$1.old" && mv "$1" "$1.old" && mv "$1.restored" "$1"',
  'test -d "$2/log" && find "$1" -mindepth 1 -delete && cp -a "$2/." "$1"',
];

const removals = [
  'rm -rf "$1"',
  'find "$1" -mindepth 1 -delete',
  'rm -rf "$1.old" && mv "$1" "$1.old"',
];

/** The script that opens an emptied directory before its application does. */
const firstOpeners = ['none', 'running', 'running', 'finished', 'running'] as const;

type FirstOpener = (typeof firstOpeners)[number];

/** A deletion fails if a running node adds a file meanwhile, and the operator then repeats it. */
async function shell(script: string, ...args: string[]): Promise<void> {
  await until(script, () => promisify(execFile)('sh', ['-c', script, 'sh', ...args]), 10_000);
}

function scratch(site: Site): Promise<string> {
  return mkdtemp(join(site.parts.volumes.root, 'copy-'));
}

/** Stops some processes of the nodes, and returns the others, which have to fail. */
async function stopCarelessly(site: Site, nodes: readonly string[]): Promise<Actor[]> {
  const mask = site.parts.dice.below(2 ** 16);
  const actors = nodes.flatMap((node) => site.running(node));
  // A process that is opening may find half of a replacement.
  const forgotten = actors.filter(
    ({ state }, index) => state === 'open' && (index === 0 || (mask >> index) % 2 === 0),
  );
  await Promise.all(
    actors.filter((actor) => !forgotten.includes(actor)).map((actor) => actor.end('SIGTERM')),
  );
  for (const actor of forgotten) actor.isDoomed = true;
  site.parts.say(`  forget ${forgotten.map(({ role }) => role.name).join(', ')}`);
  return forgotten;
}

async function expectFailure(site: Site, forgotten: readonly Actor[]): Promise<void> {
  const isRunning = ({ state, process }: Actor) =>
    state === 'open' && process.failure === undefined;
  await until('the failures', () => !forgotten.some(isRunning), 20_000).catch(() => {
    const names = forgotten.filter(isRunning).map(({ role }) => role.name);
    throw new Error(`${names.join(', ')} kept running on a directory that was replaced`);
  });
  const how = site.parts.dice.pick(['SIGTERM', 'SIGKILL'] as const);
  await Promise.all(forgotten.map((actor) => actor.end(how)));
}

/** "Revert all nodes to copies". */
export async function revertToCopies(site: Site): Promise<void> {
  const { dice, nodes, volumes } = site.parts;
  const [script, startsAtOnce] = [dice.pick(replacements), dice.below(2) === 0];
  await site.checkAll();
  await site.stopAll();
  const [copies, kept] = [await scratch(site), site.ledger.required];
  for (const node of nodes)
    await shell('cp -a "$1" "$2"', volumes.dataOf(node), join(copies, node));
  await site.heal();
  await site.opened([site.start(dice.pick(nodes), 'script')]);
  await sleep(500);
  const forgotten = await stopCarelessly(site, nodes);
  await site.ledger.discard(kept, async () => {
    for (const node of nodes) await shell(script, volumes.dataOf(node), join(copies, node));
  });
  if (startsAtOnce) await site.heal();
  await expectFailure(site, forgotten);
  for (const node of startsAtOnce ? [] : nodes) {
    if (
      !isDeepStrictEqual(
        await contentsOf(volumes.dataOf(node)),
        await contentsOf(join(copies, node)),
      )
    )
      site.ledger.violations.push(
        `a forgotten process has changed the restored directory of ${node}`,
      );
  }
  await site.checkAll();
  await rm(copies, { recursive: true });
}

/** "Restore the cluster", for a single node. */
export async function restoreBackup(site: Site): Promise<void> {
  const { dice, volumes } = site.parts;
  const [directory, removal] = [volumes.dataOf('n1'), dice.pick(removals)];
  await site.checkAll();
  const [backup, kept] = [await scratch(site), site.ledger.required];
  await until(
    'a backup',
    () => loglogCommand('backup', backup, '--all', '--data', directory),
    openMsMax,
  );
  const forgotten = await stopCarelessly(site, ['n1']);
  await site.ledger.discard(kept, async () => {
    await shell(removal, directory);
    const names = ['--id', 'n1', '--cluster-name', 'loglog'];
    // The old node holds the lock of an emptied directory until it has stopped.
    await until(
      'the restore',
      () => loglogCommand('restore', backup, '--all', '--data', directory, ...names),
      20_000,
    );
  });
  await site.heal();
  await expectFailure(site, forgotten);
  await site.checkAll();
  await rm(backup, { recursive: true });
}

async function adoptLogs(directory: string): Promise<void> {
  await until(
    'the adoption',
    () => loglogCommand('logs', 'adopt', '--all', '--replace', '--data', directory),
    openMsMax,
  );
}

/** A single node loses the logs of its shards. The operator tries `recover`, and salvages the stores if that refuses. */
export async function loseShardLogs(site: Site): Promise<void> {
  const directory = site.parts.volumes.dataOf('n1');
  await site.checkAll();
  // Salvaged stores lack the last second before a crash.
  const kept = site.ledger.required;
  await sleep(2500);
  await site.ledger.discard(kept, async () => {
    await site.stopAll();
    const replicas = await storedReplicas(systemDisk, directory);
    for (const { name, location } of replicas)
      if (isShardName(name)) await rm(location, { recursive: true });
    await site.heal();
    await until('empty replicas', () =>
      promisify(execFile)('sh', ['-c', `test $(ls logs/*/identity | wc -l) = ${replicas.length}`], {
        cwd: directory,
      }),
    );
    await site.stopAll();
    const node = ['--data', directory, '--id', 'n1'];
    await loglogCommand('recover', '--all', ...node, '--accept-loss-of', 'loglog').catch(
      async (error: unknown) => {
        if (!String(error).includes("'loglog salvage'")) throw error;
        const shards = join(directory, 'streams', 'shards');
        const stores = (await readdir(shards)).map((id) => join(shards, id));
        await loglogCommand('salvage', ...stores, ...node, '--cluster-name', 'loglog');
        await Promise.all(stores.map((store) => rm(store, { recursive: true })));
      },
    );
  });
  await site.heal();
  await adoptLogs(directory);
  await site.checkAll();
}

/** A single node begins again with nothing. */
export async function emptyOnlyNode(site: Site): Promise<void> {
  const { dice, volumes } = site.parts;
  const [directory, removal] = [volumes.dataOf('n1'), dice.pick(removals)];
  await site.heal();
  const forgotten = await stopCarelessly(site, ['n1']);
  await site.ledger.discard([], () => shell(removal, directory));
  site.clusterId = undefined;
  if (site.hasShards) await site.createShards(directory);
  await site.heal();
  await expectFailure(site, forgotten);
  await site.checkAll();
}

/** One of three nodes gets an empty disk, and a script may be the first to open it. */
export function emptyMember(site: Site): Promise<void> {
  const { dice, nodes } = site.parts;
  return replaceDisk(site, dice.pick(['n1', 'n1', ...nodes]), dice.pick(firstOpeners));
}

/** The case that can split the cluster. Only on n1 does a script create a node with the right name. */
export function emptyMemberForScript(site: Site): Promise<void> {
  return replaceDisk(site, 'n1', 'running');
}

async function replaceDisk(site: Site, node: string, script: FirstOpener): Promise<void> {
  const { dice, nodes, volumes } = site.parts;
  const [directory, removal] = [volumes.dataOf(node), dice.pick(removals)];
  await site.checkAll();
  const forgotten = await stopCarelessly(site, [node]);
  await shell(removal, directory);
  site.emptied.add(node);
  const strays = script === 'none' ? [] : [site.start(node, 'script')];
  await site.opened(strays);
  if (script === 'finished') await strays[0]?.end('close');
  const application = site.start(node, 'application');
  await site.opened([application]);
  await expectFailure(site, forgotten);
  if (application.refusal !== undefined) {
    const { code, message } = application.refusal;
    if (
      strays.length === 0 ||
      !code.startsWith('WRONG_') ||
      !/stop the .* move (its contents|the directory)/.test(message)
    )
      throw new Error(`open has failed in ${application.role.name}: ${message}`);
    // The operator follows that advice.
    for (const actor of [application, ...strays]) actor.isDoomed = true;
    await Promise.all(strays.map((actor) => actor.end('SIGTERM')));
    await shell('rm -rf "$1.old" && mv "$1" "$1.old"', directory);
  }
  site.emptied.delete(node);
  await site.checkAll();
  const [survivor = ''] = nodes.filter((each) => each !== node);
  // Another node may lose its disk only after this one votes again.
  await until(
    'the admission',
    () => loglogCommand('health', '--data', volumes.dataOf(survivor)),
    openMsMax,
  );
}
