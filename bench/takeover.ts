/** How long calls pause when the owner of a data directory leaves, and the memory of an attached process. */
import { Command } from 'commander';
import { fork } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { tmpdir } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { open } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { runProgram } from './command.js';
import { median } from './ratio.js';
import { table } from './report.js';
import { inDirectory } from './run.js';

const appendBytes = 64 * 2 ** 10;

const command = new Command('takeover')
  .description('measures the pause of calls when the owner of a data directory closes or is killed')
  .addOption(number('--mib <count>', 'MiB of live stream data', countRange, 100))
  .addOption(number('--rounds <count>', 'takeovers of each kind', countRange, 5));

async function fill(directory: string, mib: number): Promise<void> {
  const { streams, close } = await open({ directory, handleSignals: false });
  await streams.create('data');
  await streams.create('load', { contentType: 'text/plain' });
  // Random, because LevelDB compresses.
  for (let bytes = 0; bytes < mib * 2 ** 20; bytes += appendBytes)
    await streams.append('data', randomBytes(appendBytes));
  await close();
}

async function start(directory: string, role: string) {
  const child = fork(fileURLToPath(new URL('takeover-process.js', import.meta.url)), [
    directory,
    role,
  ]);
  await once(child, 'message');
  return child;
}

/** One of three processes is the owner, and the other two write. */
async function takeOver(
  directory: string,
  how: string,
): Promise<{ pauseMs: number; residentMib: number }> {
  const owner = await start(directory, 'idle');
  const writers = [await start(directory, 'write'), await start(directory, 'write')];
  const report = () =>
    Promise.all(
      writers.map(async (writer) => {
        writer.send('report');
        return ((await once(writer, 'message')) as [{ longestMs: number; residentMib: number }])[0];
      }),
    );
  await sleep(1500);
  const before = await report();
  if (how === 'is killed') owner.kill('SIGKILL');
  else owner.send('close');
  await once(owner, 'exit');
  await sleep(1500);
  const after = await report();
  for (const writer of writers) {
    writer.send('close');
    await once(writer, 'exit');
  }
  return {
    pauseMs: Math.max(...after.map(({ longestMs }) => longestMs)),
    residentMib: Math.max(...before.map(({ residentMib }) => residentMib)),
  };
}

await runProgram(command, ({ mib, rounds }: { mib: number; rounds: number }) =>
  inDirectory(tmpdir(), 'takeover', async (directory) => {
    await fill(directory, mib);
    const rows = [['the owner', 'median pause', 'longest pause', 'memory of an attached process']];
    for (const how of ['closes', 'is killed']) {
      const runs = [];
      for (let round = 0; round < rounds; round += 1) runs.push(await takeOver(directory, how));
      const pauses = runs.map(({ pauseMs }) => pauseMs);
      const resident = Math.max(...runs.map(({ residentMib }) => residentMib));
      const seconds = (ms: number): string => `${(ms / 1000).toFixed(2)} s`;
      rows.push([
        how,
        seconds(median(pauses)),
        seconds(Math.max(...pauses)),
        `${resident.toFixed(0)} MiB`,
      ]);
    }
    console.log(table(rows).join('\n'));
  }),
);
