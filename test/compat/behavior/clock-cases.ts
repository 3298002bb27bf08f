/** Steps of the wall clock between the runs of a program. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BehaviorCase, Stage } from './stage.js';

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];

const shiftedClock = new URL('../../support/shifted-clock.js', import.meta.url).href;

const set = (ttlMs: number) => `await keys.set('a', 1, { ttlMs: ${ttlMs} })`;
const get = `result((await keys.get('a')) ? 'kept' : 'expired')`;

function runAt(stage: Stage, shiftMs: number, code: string): Promise<string> {
  const file = join(stage.directory, 'clock');
  writeFileSync(file, String(shiftMs));
  const variables = { CLOCK_SHIFT_FILE: file, NODE_OPTIONS: `--import=${shiftedClock}` };
  const program = `const { keys, close } = await open(); ${code}; await close();`;
  return stage.start(program, { variables }).outcome();
}

export const clockCases: readonly BehaviorCase[] = [
  {
    name: 'a slow clock is corrected in two steps',
    expected: ['exit 0', 'kept, exit 0', 'kept, exit 0', 'kept, exit 0'],
    wrongUntil: '0.10.0',
    run: async (stage) => [
      await runAt(stage, 0, set(8 * hourMs)),
      await runAt(stage, -dayMs, get),
      await runAt(stage, -5 * minuteMs, get),
      await runAt(stage, 0, get),
    ],
  },
  {
    name: 'after a fast clock is corrected, no key returns, and TTLs run between starts',
    expected: ['exit 0', 'expired, exit 0', 'expired, exit 0', 'expired, exit 0'],
    wrongUntil: '0.9.1',
    run: async (stage) => [
      await runAt(stage, 0, set(8 * hourMs)),
      await runAt(stage, dayMs, get),
      await runAt(stage, 0, `${get}; ${set(3000)}`),
      await sleep(3000).then(() => runAt(stage, 0, get)),
    ],
  },
];
