/** `npm run bench -- calls`: what the usual calls of an application cost, each beside a simpler one. */
import { randomBytes } from 'node:crypto';
import { constants, readdirSync, readFileSync } from 'node:fs';
import { open as openFile, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command } from 'commander';
import { Node, open } from '../index.js';
import { countRange, number } from '../test/support/command-line.js';
import { invocation, runProgram } from './command.js';
import { repeat } from './driving.js';
import { startLogLog } from './loglog.js';
import { checkDisk, idleMachine } from './machine.js';
import { median, pairedRatio, ratioText } from './ratio.js';
import { rate, table, writeReport } from './report.js';
import { inDirectory, rotated, settle } from './run.js';

interface Flags {
  readonly rounds: number;
  readonly directory: string;
  readonly report: boolean;
}

interface Row {
  readonly title: string;
  readonly callsPerTurn: number;
  readonly concurrency: number;
  readonly call: () => Promise<unknown>;
  /** The row that this one is divided by. */
  readonly base?: Row;
  /** Set to report the bytes written per byte. */
  readonly entryBytes?: number;
  /** The processes that serve the call, besides this one. */
  readonly servers?: readonly number[];
}

interface Turn {
  readonly perSecond: number;
  readonly wakeUps: number;
  readonly writtenBytes: number;
}

type Defer = (stop: () => Promise<unknown>) => void;

const script = 'calls';
const warmUpTurns = 4;
const blockBytes = 4096;
const blocks = 1024;
const streamCount = 1000;
const largeBytes = 16 * 1024;

const command = new Command(script)
  .description('measures awaited, keyed and stream appends against simpler calls')
  .addOption(number('--rounds <count>', 'turns of each call', countRange, 9))
  .option('--no-report', 'do not write bench/RESULTS.md')
  .option('--directory <directory>', 'a directory on the disk to measure', tmpdir());

async function syncedWrite(path: string, defer: Defer): Promise<Row['call']> {
  await writeFile(path, Buffer.alloc(blocks * blockBytes), { flush: true });
  const file = await openFile(path, constants.O_RDWR | constants.O_DSYNC);
  defer(() => file.close());
  const block = randomBytes(blockBytes);
  let count = 0;
  return () => file.write(block, 0, blockBytes, (count++ % blocks) * blockBytes);
}

async function startRows(directory: string, defer: Defer): Promise<Row[]> {
  const node = await Node.start({
    id: 'n1',
    clusterName: 'bench',
    directory: join(directory, 'log'),
  });
  const log = node.client();
  defer(() => log.close().then(() => node.stop()));
  const { streams, close } = await open({
    directory: join(directory, 'streams'),
    handleSignals: false,
  });
  defer(close);
  const cluster = await startLogLog(join(directory, 'cluster'));
  defer(() => cluster.stop());
  const { nodes } = await cluster.client.status();
  const servers = nodes.flatMap((each) => ('processId' in each ? each.processId : []));
  let count = 0;
  const nextStream = (): string => `s/${count++ % streamCount}`;
  await repeat(streamCount, 64, async () => void (await streams.create(nextStream())));
  // Never the same bytes in a row, so that nothing gains from compression.
  const noise = randomBytes(4096 * largeBytes);
  const large = (): Buffer => noise.subarray((count++ % 4096) * largeBytes).subarray(0, largeBytes);
  const small = noise.subarray(0, 100);
  const key = (): { key: string } => ({ key: `key ${count++}` });

  const lone = { callsPerTurn: 600, concurrency: 1 };
  const many = { callsPerTurn: 10_000, concurrency: 256 };
  const bulk = { callsPerTurn: 3000, concurrency: 64, entryBytes: largeBytes };
  const write = {
    title: 'a synced write of 4 KiB',
    ...lone,
    call: await syncedWrite(join(directory, 'file'), defer),
  };
  const plain = {
    title: '100 B to the log',
    ...many,
    callsPerTurn: 50_000,
    call: () => log.append(small),
  };
  const toLog = { title: '16 KiB to the log', ...bulk, call: () => log.append(large()) };
  return [
    write,
    { title: '100 B to the log', ...lone, base: write, call: () => log.append(small) },
    { title: '100 B to a stream', ...lone, base: write, call: () => streams.append('s/0', small) },
    {
      title: '100 B to three nodes',
      ...lone,
      base: write,
      servers,
      call: () => cluster.client.append(small),
    },
    plain,
    { title: 'the same with `key`', ...many, base: plain, call: () => log.append(small, key()) },
    toLog,
    {
      title: '16 KiB to streams',
      ...bulk,
      base: toLog,
      call: () => streams.append(nextStream(), large()),
    },
  ];
}

/** How often the threads of these processes have been scheduled. */
function timeSlices(processIds: readonly number[]): number {
  const threads = processIds.flatMap((id) =>
    readdirSync(`/proc/${id}/task`).map((thread) => `/proc/${id}/task/${thread}/schedstat`),
  );
  return threads.reduce((sum, path) => sum + Number(readFileSync(path, 'utf8').split(' ')[2]), 0);
}

function writtenBytes(): number {
  return Number(/^write_bytes: (\d+)/m.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);
}

async function takeTurn({ callsPerTurn, concurrency, call, servers = [] }: Row): Promise<Turn> {
  const processIds = [process.pid, ...servers];
  const [slices, written, startMs] = [timeSlices(processIds), writtenBytes(), performance.now()];
  await repeat(callsPerTurn, concurrency, call as () => Promise<void>);
  const perSecond = (1000 * callsPerTurn) / (performance.now() - startMs);
  const wakeUps = (timeSlices(processIds) - slices) / callsPerTurn;
  await settle();
  return { perSecond, wakeUps, writtenBytes: writtenBytes() - written };
}

async function measure(
  rows: readonly Row[],
  rounds: number,
  signal: AbortSignal,
): Promise<string[]> {
  const turns = new Map<Row, Turn[]>(rows.map((row) => [row, []]));
  for (let round = 0; round < warmUpTurns + rounds; round += 1) {
    for (const row of rotated(rows, round)) {
      signal.throwIfAborted();
      const turn = await takeTurn(row);
      if (round >= warmUpTurns) turns.get(row)?.push(turn);
    }
  }
  const figures = (row: Row | undefined, name: keyof Turn): number[] =>
    (row && turns.get(row)?.map((turn) => turn[name])) ?? [];
  const cells = rows.map((row) => {
    const written = figures(row, 'writtenBytes').reduce((sum, bytes) => sum + bytes, 0);
    const { entryBytes, callsPerTurn, concurrency } = row;
    return [
      row.title,
      String(concurrency),
      rate(median(figures(row, 'perSecond'))),
      ratioText(pairedRatio(figures(row, 'perSecond'), figures(row.base, 'perSecond'))),
      concurrency === 1 ? median(figures(row, 'wakeUps')).toFixed(1) : '',
      entryBytes === undefined ? '' : (written / (rounds * callsPerTurn * entryBytes)).toFixed(1),
    ];
  });
  const head = ['call', 'concurrency', 'per second', '÷ first of this concurrency'];
  return table([[...head, 'thread wake-ups', 'bytes written per byte'], ...cells]);
}

await runProgram(
  command,
  async ({ directory, rounds, report }: Flags, signal) => {
    await checkDisk(directory);
    const machine = await idleMachine(directory);
    const lines = await inDirectory(directory, 'calls', async (own) => {
      const stops: Parameters<Defer>[0][] = [];
      try {
        return await measure(await startRows(own, (stop) => stops.unshift(stop)), rounds, signal);
      } finally {
        for (const stop of stops) await stop();
      }
    });
    const about = `${new Date().toISOString().slice(0, 10)}; ${machine()}. ${rounds} turns each.`;
    const text = [about, '', '```sh', invocation(script), '```', '', ...lines, ''].join('\n');
    process.stdout.write(text);
    if (report) await writeReport(script, text);
  },
  { tunesV8: false },
);
