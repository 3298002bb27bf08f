/** `npm run bench -- peers`: LogLog and others at the same work, in one run. */
import { Command } from 'commander';
import { names, runProgram } from './command.js';
import type { Contender } from './contender.js';
import type { ContestFlags } from './contest.js';
import { addContestOptions, printResults, runContest } from './contest.js';
import { loglog } from './loglog.js';
import { etcd } from './peers/etcd.js';
import { jetstream, jetstreamSynced } from './peers/jetstream.js';
import { redis } from './peers/redis.js';
import { workloads } from './workloads.js';

const contenders: readonly Contender[] = [loglog, etcd, jetstream, jetstreamSynced, redis];

const script = 'peers';
const workloadNames = workloads.map(({ name }) => name);
const contenderNames = contenders.map(({ name }) => name);

const command = addContestOptions(new Command(script))
  .description('measures LogLog and other installed systems at the same workloads')
  .addOption(names('--only <name,...>', 'workloads', workloadNames))
  .addOption(names('--peers <name,...>', 'systems', contenderNames));

async function main(flags: ContestFlags, signal: AbortSignal): Promise<void> {
  const chosen = workloads.filter(({ name }) => flags.only?.includes(name) ?? true);
  printResults(await runContest(script, contenders, chosen, flags, signal), flags);
}

await runProgram(command, main);
