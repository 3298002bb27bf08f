/** A node that gets little CPU time is late for everything, and must not blame its disk. */
import t from 'tap';
import type { StateFields } from '../../../proto/node-state.js';
import { nodeState } from '../../../proto/node-state.js';
import { CpuWait } from '../../../server/observe/cpu-wait.js';

t.test('the share of waiting covers the last few seconds', async (t) => {
  const time = { nowMs: 0, waitMs: 7000 };
  const wait = new CpuWait({ monotonicMs: () => time.nowMs }, () => time.waitMs);
  const after = (passedMs: number, waitedMs: number): number | undefined => {
    time.nowMs += passedMs;
    time.waitMs += waitedMs;
    return wait.percent();
  };
  t.same(
    [after(0, 0), after(100, 100), after(1900, 1800), after(2000, 0)],
    [undefined, undefined, 95, 0],
  );
  t.equal(new CpuWait({ monotonicMs: () => 0 }, () => undefined).percent(), undefined);
});

t.test('a lasting shortage is logged once, and so is its end', async (t) => {
  const time = { nowMs: 0, waitMs: 0 };
  const wait = new CpuWait({ monotonicMs: () => time.nowMs }, () => time.waitMs);
  const lines: string[] = [];
  const log = (_: object, message: string): void => void lines.push(`${time.nowMs}: ${message}`);
  for (const percent of [0, 95, 95, 0, 95, 95, 95, 95, 70, 95, 10]) {
    time.nowMs += 5000;
    time.waitMs += 50 * percent;
    wait.review({ info: log, warn: log });
  }
  t.same(lines, ['35000: this node lacks CPU time', '55000: this node no longer lacks CPU time']);
});

t.test('delays are attributed to the CPU only while it is lacking', async (t) => {
  const causes = (cpuWaitPercent: number, kind: string): string[] => {
    const status: StateFields = {
      leader: { term: 1, leader: { id: 'n1', address: 'n1:1' } },
      admitted: true,
      slowDisk: true,
      fault: { kind, reason: 'late' },
      resources: { commits: 0, commitMicros: 0, syncs: 0, syncMicros: 0, cpuWaitPercent },
    };
    return nodeState(status).uncounted.map(({ name }) => name);
  };
  t.same(causes(95, 'disk'), ['cpu', 'cpu']);
  t.same(causes(95, 'behind'), ['cpu', 'cpu']);
  t.same(causes(95, 'replaying'), ['replaying', 'cpu']);
  t.same(causes(10, 'disk'), ['disk', 'disk']);
});
