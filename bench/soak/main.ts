/** The resident memory of three applications with embedded members, under a light load that lasts. */
import { Command } from 'commander';
import { randomBytes } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { countRange, number } from '../../test/support/command-line.js';
import { runProgram } from '../command.js';
import { table } from '../report.js';
import { inDirectory } from '../run.js';
import { killServers, planServers, ServerProcess } from '../servers.js';
import { residentBytes } from '../width/usage.js';

interface Flags {
  readonly checkout: string;
  readonly minutes: number;
  readonly rate: number;
}

const member = fileURLToPath(new URL('member.js', import.meta.url));

const command = new Command('soak')
  .description('prints the resident memory of three embedded members every minute')
  .option('--checkout <directory>', 'a built checkout', '.')
  .addOption(number('--minutes <count>', 'duration', countRange, 60))
  .addOption(number('--rate <count>', 'writes per second of each member', countRange, 12));

async function startMembers(directory: string, flags: Flags): Promise<ServerProcess[]> {
  const plans = await planServers(directory);
  const shared = {
    clusterName: 'soak',
    secret: randomBytes(32).toString('hex'),
    peers: Object.fromEntries(plans.map(({ id, host, peerPort }) => [id, `${host}:${peerPort}`])),
  };
  return plans.map((plan) => {
    const { id, host, port } = plan;
    const own = { id, directory: join(plan.directory, 'data'), listen: `${host}:${port}` };
    const options = JSON.stringify({ ...shared, ...own });
    const args = [member, resolve(flags.checkout), String(flags.rate), options];
    return new ServerProcess(process.execPath, args, plan);
  });
}

function memoryOf(server: ServerProcess): string {
  server.check();
  const bytes = residentBytes(server.processId);
  const [now, peak] = [bytes.now, bytes.peak].map((each) => Math.round(each / 2 ** 20));
  return `${now} MiB (peak ${peak})`;
}

await runProgram(command, (flags: Flags, signal) =>
  inDirectory(tmpdir(), 'soak', async (directory) => {
    const members = await startMembers(directory, flags);
    try {
      console.log(table([['minute', 'n1', 'n2', 'n3']]).join('\n'));
      for (let minute = 1; minute <= flags.minutes; minute += 1) {
        await sleep(60_000, undefined, { signal });
        console.log(table([[String(minute), ...members.map(memoryOf)]])[0]);
      }
    } finally {
      await killServers(members);
    }
  }),
);
