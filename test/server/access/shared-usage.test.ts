/** The counters that the HTTP threads of a node share. */
import { once } from 'node:events';
import { Worker } from 'node:worker_threads';
import t from 'tap';
import { systemClock } from '../../../common/system.js';
import { ClientUsage } from '../../../server/access/client-usage.js';
import { createUsageMemory, SharedUsage } from '../../../server/access/shared-usage.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const rules = { name: 'a', rights: new Set([]), limits: { streams: 1, bytesPerSecond: 100 } };

t.test('a slot is kept while it counts something, and is then reused', async (t) => {
  const [memory, clock] = [createUsageMemory(2), new VirtualClock()];
  const usageOf = (name: string) =>
    new ClientUsage(clock, new SharedUsage(memory, clock).countersOf(name));
  const close = usageOf('reader').openStream(rules);
  usageOf('writer').transferred(500, rules.limits);
  t.throws(() => usageOf('reader').openStream(rules), /has 1 streams open/);
  t.equal(usageOf('writer').waitMs, 4000);
  t.throws(() => usageOf('third').openStream(rules), /too many clients with limits/);

  clock.advance(5000);
  usageOf('third').openStream(rules);
  t.throws(() => usageOf('reader').openStream(rules), /has 1 streams open/);
  close();
  t.equal(usageOf('writer').waitMs, 0);
});

t.test('concurrent threads lose no update', async (t) => {
  const [memory, threads, updates] = [createUsageMemory(), 3, 20_000];
  const module = new URL('../../../server/access/shared-usage.js', import.meta.url).href;
  const program = `
    const { workerData } = require('node:worker_threads');
    import(${JSON.stringify(module)}).then(({ SharedUsage }) => {
      const counters = new SharedUsage(workerData, { monotonicMs: () => 0 }).countersOf('a');
      for (let i = 0; i < ${updates}; i += 1) counters((each) => (each.streams += 1));
    });`;
  const start = () => new Worker(program, { eval: true, workerData: memory });
  await Promise.all(Array.from({ length: threads }, () => once(start(), 'exit')));
  const counters = new SharedUsage(memory, systemClock).countersOf('a');
  t.equal(
    counters(({ streams }) => streams),
    threads * updates,
  );
});
