/** An application instance of `deployments.slow.ts`: node deployed-app-main.js LEDGER SETTINGS */
import { appendFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { ScheduleOptions, Tick } from '../../index.js';
import { open } from '../../index.js';
import { createResumableStreamContext } from '../../streams/resumable.js';

export interface AppSettings {
  readonly name: string;
  readonly concurrency: number;
  readonly attempts: number;
  readonly leaseMs: number;
  readonly schedules: readonly (readonly [name: string, cron: string, options: ScheduleOptions])[];
}

export interface Job {
  readonly id: number;
  readonly kind: 'plain' | 'slow' | 'flaky' | 'poison';
}

/** A line of the ledger. The times of runs are from the host's monotonic clock. */
export type AppEvent =
  | {
      readonly type: 'job';
      readonly id: number;
      readonly attempt: number;
      readonly isAborted: boolean;
    }
  | { readonly type: 'failure'; readonly group: string }
  | {
      readonly type: 'tick';
      readonly name: string;
      readonly timeMs: number;
      readonly attempt: number;
      readonly isAborted: boolean;
      readonly run: readonly [startMs: number, endMs: number];
    };

/** To the test: the schedules have started, or a reply with this text has. */
export type AppMessage = 'ready' | { readonly id: string; readonly text: string };

const [ledger = '', json = ''] = process.argv.slice(2);
const { name, concurrency, attempts, leaseMs, schedules } = JSON.parse(json) as AppSettings;
const record = (event: AppEvent): void => appendFileSync(ledger, `${JSON.stringify(event)}\n`);
const tell = (message: AppMessage): unknown => process.send?.(message);
const hostMs = (): number => Number(process.hrtime.bigint()) / 1e6;
process.on('disconnect', () => process.exit());

function fail(group: string, reason: string): never {
  record({ type: 'failure', group });
  throw new Error(`injected: ${reason}`);
}

const { streams } = await open();
const retries = { attempts, leaseMs, backoffMs: 20 };
const queue = { prefix: 'jobs/', onFailure: 'skip', trim: true, concurrency, ...retries } as const;
await streams.consume<Job>('jobs', queue, async ({ messages, attempt, signal }) => {
  for (const { id, kind } of messages) {
    if (kind === 'poison' || (kind === 'flaky' && attempt === 1)) fail('jobs', `${kind} job ${id}`);
    await sleep(kind === 'slow' ? 3500 : 5);
    record({ type: 'job', id, attempt, isAborted: signal.aborted });
  }
});

for (const [group, cron, options] of schedules) {
  const handler = async ({ time, attempt, signal }: Tick): Promise<void> => {
    const [timeMs, startMs] = [time.getTime(), hostMs()];
    if (attempt === 1 && timeMs % 7000 === 0) fail(group, `tick ${timeMs}`);
    await sleep(group === 'nightly' ? 2 : 200);
    const run = [startMs, hostMs()] as const;
    record({ type: 'tick', name: group, timeMs, attempt, isAborted: signal.aborted, run });
  };
  await streams.schedule(group, cron, handler, { ...retries, ...options });
}
tell('ready');

async function* slowly(words: readonly string[]): AsyncGenerator<string> {
  for (const word of words) yield await sleep(150, word);
}

let written: Promise<unknown> = Promise.resolve();
const context = createResumableStreamContext({
  streams,
  waitUntil: (promise) => void (written = promise),
  // The test moves the clock by months.
  ttlSeconds: 365 * 86_400,
});
for (let count = 0; ; count += 1) {
  const id = `${name}-${count}`;
  const words = ['reply ', id, ' is ', 'complete'];
  try {
    await context.createNewResumableStream(id, () => ReadableStream.from(slowly(words)));
    tell({ id, text: words.join('') });
    await written;
  } catch {
    // The cluster is unavailable, or the instance is stopping.
    await sleep(200);
  }
}
