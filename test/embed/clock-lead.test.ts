/** The clock of TTLs in a program that is restarted while its wall clock is wrong. */
import assert from 'node:assert/strict';
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { systemClock } from '../../common/system.js';
import { savedLeadIn } from '../../embed/clock-lead.js';
import { SteadyTime } from '../../records/service/steady-time.js';
import { fc } from '../support/seeds.js';
import { temporaryDirectory } from '../support/temporary.js';

const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];

/** A host with one embedded node. `command` updates the root as `Transaction` does. */
function hostWith(directory: string) {
  let steady: SteadyTime;
  const host = {
    realMs: 1000 * dayMs,
    skewMs: 0,
    root: { term: 1, outagesMs: 0, queue: 0, event: 0, fence: 0, lastMs: 0, steadyMs: 0 },
    start(usesFile = true) {
      const startMs = host.realMs;
      const wallMs = () => host.realMs + host.skewMs;
      const clock = { ...systemClock, wallMs, monotonicMs: () => host.realMs - startMs };
      const saved = savedLeadIn(directory, () => host.skewMs);
      steady = new SteadyTime(clock, usesFile ? saved : undefined);
      steady.opened(host.root);
      return host.command();
    },
    command() {
      const { steadyMs = 0, wallMs = 0 } = steady.forCommand;
      const lastMs = Math.max(host.root.lastMs, wallMs);
      const times = { lastMs, wallMs, steadyMs: Math.max(lastMs, host.root.steadyMs, steadyMs) };
      steady.applied(Object.assign(host.root, times));
      steady.saveLead();
      return host.root.steadyMs;
    },
  };
  host.start();
  return host;
}

t.test('a clock that is never ahead never moves TTLs ahead of real time', async (t) => {
  const directory = await temporaryDirectory(t);
  const step = fc.record({
    skewMs: fc.constantFrom(0, -5 * minuteMs, -hourMs, -dayMs),
    passedMs: fc.constantFrom(10, 6 * minuteMs, 2 * dayMs),
    action: fc.constantFrom('start', 'command'),
  });
  const property = fc.property(fc.array(step), (steps) => {
    rmSync(join(directory, 'clock-lead'), { force: true });
    const host = hostWith(directory);
    for (const { skewMs, passedMs, action } of steps) {
      host.skewMs = skewMs;
      host.realMs += passedMs;
      assert.ok(host[action]() <= host.realMs);
    }
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('a stop counts only while the saved lead is valid', async (t) => {
  const directory = await temporaryDirectory(t);
  const host = hostWith(directory);
  const countedMs = (skewMs: number, usesFile = true) => {
    const beforeMs = host.root.steadyMs;
    host.skewMs = skewMs;
    host.realMs += minuteMs;
    return host.start(usesFile) - beforeMs;
  };
  t.equal(countedMs(-dayMs), 0, 'the clock was set back');
  t.equal(countedMs(-dayMs), minuteMs, 'it has run normally');
  t.equal(countedMs(-hourMs), 0, 'it was partly corrected');
  t.equal(countedMs(-hourMs), minuteMs);
  t.equal(countedMs(-hourMs, false), 0, 'a takeover');
  t.equal(countedMs(-hourMs), minuteMs, 'TTLs that were set after the takeover are not shortened');
  for (const content of ['', '[1', 'null', '["a","b"]']) {
    writeFileSync(join(directory, 'clock-lead'), content);
    t.equal(countedMs(-hourMs), 0, `the file contains '${content}'`);
  }
});
