/**
 * One seed of the careless host: main.js SEED [CHECKOUT_OF_THE_LAST_RELEASE]. It prints its steps, and fails if an
 * invariant is broken. The seed decides the steps, but not the timing of the processes.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import { Volumes } from '../nemesis/volumes.js';
import {
  emptyMember,
  emptyMemberForScript,
  emptyOnlyNode,
  loseShardLogs,
  restoreBackup,
  revertToCopies,
} from './directory-steps.js';
import type { Step } from './process-steps.js';
import * as processes from './process-steps.js';
import { Site } from './site.js';

const [seedText = '1', lastRelease] = process.argv.slice(2);
const seed = Number(seedText);
const dice = diceOf(seededRandom(seed));
const nodes = seed % 2 === 0 ? ['n1', 'n2', 'n3'] : ['n1'];
const hasShards = seed % 4 === 1;

/** Two cores cannot serve more. */
const processesMax = nodes.length + 3;

const { startApplication, startScript, stopProcess, fillDisk } = processes;
const ordinary = [
  startApplication,
  startApplication,
  startScript,
  startApplication,
  stopProcess,
  stopProcess,
  stopProcess,
  fillDisk,
];
const { startScriptFirst, restartOnFullDisk } = processes;

/** Each seed takes the next two, so that a few seeds cover all. */
const disruptive: readonly Step[] =
  nodes.length > 1
    ? [
        emptyMemberForScript,
        startScriptFirst,
        revertToCopies,
        restartOnFullDisk,
        emptyMember,
        emptyMember,
      ]
    : [
        revertToCopies,
        hasShards ? loseShardLogs : emptyOnlyNode,
        restoreBackup,
        restartOnFullDisk,
        emptyOnlyNode,
        startScriptFirst,
      ];
const firstDisruptive = 2 * Math.floor((seed + 2 * disruptive.length - 1) / 2);

const root = process.env['CARELESS_ROOT'] ?? (await mkdtemp(join(tmpdir(), 'loglog-careless-')));
const volumes = await Volumes.make(root, nodes, { areMounted: 'CARELESS_ROOT' in process.env });
const teardowns: (() => unknown)[] = [];
const say = (line: string): void => console.log(`${(performance.now() / 1000).toFixed(1)} ${line}`);
const t = { teardown: (run: () => unknown) => void teardowns.push(run) };
const site = new Site({ t, dice, nodes, volumes, hasShards, lastRelease, say });

async function take(step: Step): Promise<void> {
  say(step.name);
  await step(site);
  await sleep(dice.below(500));
  site.checkProcesses();
}

try {
  await site.bootstrap(seed % 3 !== 0);
  for (let round = 0; round < 2; round += 1) {
    for (let count = 0; count < 5; count += 1) {
      await take(dice.pick(ordinary));
      for (const actor of site.running().slice(0, -processesMax)) await actor.end('SIGTERM');
    }
    await take(disruptive[(firstDisruptive + round) % disruptive.length] as Step);
  }
  await site.finish();
  say(`passed with ${site.ledger.acknowledged} writes and ${site.ledger.grants} locks`);
} catch (error) {
  for (const { role, process: user } of site.actors)
    for (const line of new Set(user.log)) console.log(`${role.name}: ${line.slice(0, 400)}`);
  console.error(error);
  process.exitCode = 1;
}
await Promise.all(teardowns.map((run) => run()));
if (!volumes.areMounted) await rm(root, { recursive: true, force: true });
process.exit();
