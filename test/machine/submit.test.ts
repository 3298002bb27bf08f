/** How `submit` ends when its command is not applied: the code says why, and the outcome whether it may still be. */
import t from 'tap';
import { StoreFailure } from '../../machine/failures.js';
import { counters } from './machine-fixture.js';

t.test('a command that is given up before it is sent is never applied', async (t) => {
  const { open, run } = await counters();
  const machine = await open('a');
  const controller = new AbortController();
  const before = machine.submit('1');
  const cancelled = machine.submit('10', { signal: controller.signal });
  const after = machine.submit('100');
  controller.abort();
  await t.rejects(cancelled, { code: 'CANCELLED', outcome: 'none' });
  t.same(await run(Promise.all([before, after])), [1, 101]);
  await t.rejects(machine.submit('10', { signal: controller.signal }), { code: 'CANCELLED' });

  const closed = t.rejects(machine.submit('1000'), { code: 'CLOSED', outcome: 'none' });
  await run(machine.close());
  await closed;
  t.equal(await run((await open('b')).submit('0')), 101);
});

t.test('a timeout before the acknowledgement is DEADLINE', async (t) => {
  const { open, run } = await counters();
  const machine = await open('a');
  await run(machine.submit('1'));
  const late = machine.submit('10', { timeoutMs: 0.01 });
  await t.rejects(run(late), { code: 'DEADLINE', outcome: 'unknown' });
  t.equal(await run(machine.submit('100')), 111);
});

t.test('an acknowledged command that is not applied still ends', async (t) => {
  const { open, run, cluster } = await counters();
  const machine = await open('a', {
    apply() {
      throw new StoreFailure('database is locked', true);
    },
  });
  const controller = new AbortController();
  const outcome = 'unknown';
  const endings = Promise.all([
    t.rejects(machine.submit('1', { timeoutMs: 1000 }), { code: 'DEADLINE', outcome }),
    t.rejects(machine.submit('1', { signal: controller.signal }), { code: 'CANCELLED', outcome }),
    t.rejects(machine.submit('1'), { code: 'CLOSED', outcome }),
  ]);
  await run(cluster.sleep(2000));
  controller.abort();
  await run(machine.close());
  await endings;
});

t.test('a command is converted to bytes only if that loses nothing', async (t) => {
  const { open, run } = await counters();
  const applied: string[] = [];
  const machine = await open('a', {
    apply: ({ command }) => applied.push(command.toString('hex')),
  });
  const submit = (command: unknown) => run(machine.submit(command as string));
  const bytes = Uint8Array.of(1, 255);
  const detached = Buffer.alloc(2);
  structuredClone(detached, { transfer: [detached.buffer] });
  const arrays = [['set', 'a'], [bytes], [256], [0.5], Uint16Array.of(0x1234)];
  const others = [new DataView(bytes.buffer), { length: 3 }, { length: 'short' }, detached, null];
  for (const command of [...arrays, ...others])
    await t.rejects(submit(command), { code: 'INVALID_ARGUMENT', outcome: 'none' });
  const exact = [bytes, bytes.buffer, [1, 255], Int8Array.of(1, -1), Buffer.from(bytes).toJSON()];
  for (const command of [...exact, Object('a'), Buffer.alloc(0)]) await submit(command);
  t.same(applied, [...exact.map(() => '01ff'), '61', '']);
});
