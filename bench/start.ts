/** What a process pays for `open` on an existing directory, beside a program that does the same with `node:sqlite`. */
import { Command } from 'commander';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { open } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { runProgram } from './command.js';
import { idleMachine } from './machine.js';
import { median, pairedRatio, ratioText } from './ratio.js';
import { table } from './report.js';
import { inDirectory } from './run.js';

const command = new Command('start')
  .description(
    'measures the time from spawning a process to its first durable write; needs Node.js 22.13',
  )
  .addOption(number('--rounds <count>', 'runs of each program', countRange, 15));

/** V8 shrinks its heap during the first wait. */
const report = `
  console.log('written');
  if (process.argv[2] === 'idle') {
    const wait = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
    await wait(30_000);
    const before = process.cpuUsage();
    await wait(30_000);
    const { user, system } = process.cpuUsage(before);
    console.log(JSON.stringify([process.memoryUsage.rss() / 2 ** 20, (user + system) / 300_000]));
  }`;

const loglogOn = (directory: string): string => `
  import { open } from '${new URL('../index.js', import.meta.url).href}';
  const { streams, close } = await open({ directory: '${directory}' });
  await streams.create('s');
  await streams.append('s', 'x');${report}
  await close();`;

const programs = {
  'node:sqlite': `
    import { DatabaseSync } from 'node:sqlite';
    const database = new DatabaseSync('data.db');
    database.exec("pragma journal_mode = wal; pragma synchronous = full; create table if not exists s (x); insert into s values ('x')");${report}
    database.close();`,
  'LogLog, the owner': loglogOn('own'),
  'LogLog, attached': loglogOn('shared'),
};

async function run(file: string, mode = ''): Promise<{ startMs: number; output: string }> {
  const spawnedMs = performance.now();
  const child = spawn(process.execPath, ['--no-warnings', file, mode], {
    cwd: join(file, '..'),
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  let [startMs, output] = [0, ''];
  child.stdout.on('data', (data: Buffer) => {
    startMs ||= performance.now() - spawnedMs;
    output = data.toString();
  });
  const [status] = (await once(child, 'close')) as [number | null];
  if (status !== 0) throw new Error(`${file} has failed`);
  return { startMs, output };
}

async function measure(directory: string, rounds: number): Promise<string[][]> {
  const systems = Object.entries(programs).map(([title, text], index) => ({
    title,
    text,
    file: join(directory, `${index}.mjs`),
    startsMs: [] as number[],
  }));
  for (const { file, text } of systems) await writeFile(file, text);
  // The first round creates the data, and the compile cache.
  for (let round = 0; round <= rounds; round += 1) {
    for (const { file, startsMs } of systems) {
      const { startMs } = await run(file);
      if (round > 0) startsMs.push(startMs);
    }
  }
  return Promise.all(
    systems.map(async ({ title, file, startsMs }, index) => {
      const [mib, percent] = JSON.parse((await run(file, 'idle')).output) as [number, number];
      const ratio = index === 0 ? '' : ratioText(pairedRatio(startsMs, systems[0]?.startsMs ?? []));
      const start = `${median(startsMs).toFixed(0)} ms`;
      return [title, start, ratio, `${mib.toFixed(0)} MiB`, `${percent.toFixed(2)} %`];
    }),
  );
}

await runProgram(command, async ({ rounds }: { rounds: number }) => {
  const machine = await idleMachine(tmpdir());
  const rows = await inDirectory(tmpdir(), 'start', async (directory) => {
    await using _owner = await open({ directory: join(directory, 'shared'), handleSignals: false });
    return await measure(directory, rounds);
  });
  const head = ['program', 'first write', '÷ `node:sqlite`', 'idle memory', 'idle CPU'];
  console.log([`${machine()}.`, '', ...table([head, ...rows])].join('\n'));
});
