/** One process of many.ts. It gets its task as JSON, and sends its figures to its parent. */
import { readFileSync } from 'node:fs';
import type * as Library from '../../index.js';
import type * as Backend from '../../records/jobs/bullmq/index.js';
import { importFrom } from '../checkout.js';
import { repeat } from '../driving.js';

export interface Task {
  readonly checkout: string;
  readonly directory: string;
  readonly kind: keyof typeof kinds;
  readonly count: number;
  readonly phase: keyof typeof phases;
}

export type Figures = Record<string, number>;

/** Each takes the number of a key, job or stream. */
interface Records {
  readonly read: (number: number) => Promise<unknown>;
  readonly write: (number: number) => Promise<unknown>;
}

const concurrency = 256;
const [warmUpCalls, measuredCalls] = [15_000, 50_000];

const nameOf = (number: number): string => `session/${String(number).padStart(32, '0')}`;

/** 100 bytes as JSON, half of them as incompressible as hexadecimal digits are. */
function valueOf(number: number): { text: string } {
  const parts = [1, 2, 3, 4, 5, 6].map((part) =>
    (Math.imul(number + 1, 0x9e3779b1 + 2 * part * 0x85ebca6b) >>> 0).toString(16).padStart(8, '0'),
  );
  return { text: parts.join('').padEnd(89, 'x') };
}

const kinds = {
  keys: async ({ keys }) => ({
    read: (number) => keys.get(nameOf(number)),
    write: (number) => keys.set(nameOf(number), valueOf(number), { ttlMs: 86_400_000 }),
  }),
  async jobs(loglog, checkout) {
    const backend = (await importFrom(checkout, '@loglog/loglog/bullmq')) as typeof Backend;
    const { Queue } = await import('bullmq');
    const queue = new Queue('many', { connection: {} }, await backend.createBackend(loglog));
    return {
      read: (number) => queue.getJob(String(number + 1)),
      write: (number) => queue.add('job', valueOf(number)),
    };
  },
  streams: async ({ streams }) => ({
    read: (number) => streams.inspect(nameOf(number)),
    write: (number) => streams.create(nameOf(number), { content: [valueOf(number)] }),
  }),
} satisfies Record<string, (loglog: Library.LogLog, checkout: string) => Promise<Records>>;

function anonymousMib(): number {
  return Number(/RssAnon:\s+(\d+)/.exec(readFileSync('/proc/self/status', 'utf8'))?.[1]) / 1024;
}

async function measure(
  calls: number,
  call: (index: number) => Promise<unknown>,
  width = concurrency,
) {
  let [next, longestMs] = [0, 0];
  const [startMs, start] = [performance.now(), process.cpuUsage()];
  await repeat(calls, width, async () => {
    const calledMs = performance.now();
    await call(next++);
    longestMs = Math.max(longestMs, performance.now() - calledMs);
  });
  const { user, system } = process.cpuUsage(start);
  const perSecond = (1000 * calls) / (performance.now() - startMs);
  return { longestMs, perSecond, cpuUs: (user + system) / calls };
}

const phases = {
  async fill({ write }, count) {
    // A prime that is greater than any count, so this visits every number once.
    const scattered = (index: number): number =>
      Number((BigInt(index) * 2_654_435_761n) % BigInt(count));
    const { perSecond, longestMs } = await measure(count, (index) => write(scattered(index)));
    return { fillPerSecond: perSecond, fillLongestMs: longestMs, filledMib: anonymousMib() };
  },
  /** The parent kills this process while it writes. */
  async use({ read, write }, count) {
    await read(0);
    const opened = { openMs: performance.now(), openedMib: anonymousMib() };
    const cpuUsOf = async (call: Records['read']): Promise<number> => {
      const anywhere = (): Promise<unknown> => call(Math.floor(Math.random() * count));
      await measure(warmUpCalls, anywhere);
      return (await measure(measuredCalls, anywhere)).cpuUs;
    };
    const [readUs, writeUs] = [await cpuUsOf(read), await cpuUsOf(write)];
    void measure(Infinity, () => write(Math.floor(Math.random() * count)));
    return { ...opened, readUs, writeUs, usedMib: anonymousMib() };
  },
  async recover({ read }) {
    await read(0);
    return { recoverMs: performance.now() };
  },
  /** Overwrites each key five times, which causes several snapshots. */
  async overwrite({ write }, count) {
    const { longestMs } = await measure(5 * count, () => write(Math.floor(Math.random() * count)));
    return { overwriteLongestMs: longestMs };
  },
  /** The clock is two days ahead. Each write removes 250 keys, so these calls outlast the removal. */
  async expire({ read, write }, count) {
    await read(0);
    const { longestMs } = await measure(count / 125, (index) => (index % 2 ? read : write)(0), 1);
    return { expireLongestMs: longestMs };
  },
} satisfies Record<string, (records: Records, count: number) => Promise<Figures>>;

const { checkout, directory, kind, count, phase } = JSON.parse(process.argv[2] ?? '') as Task;
const { open } = (await importFrom(checkout, '@loglog/loglog')) as typeof Library;
const loglog = await open({ directory, handleSignals: false });
const figures = await phases[phase](await kinds[kind](loglog, checkout), count);
if (phase !== 'use') await loglog.close();
process.send?.(figures);
