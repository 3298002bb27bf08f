/** Values of a store that JSON would keep only in part. */
import t from 'tap';
import type { Command } from '../../index.js';
import { CommandCodec, sessionBytes } from '../../machine/command.js';
import { counters } from './machine-fixture.js';
import { appendRecord } from '../support/machine-log.js';

function storeSet({ store }: Pick<Command, 'store'>): number {
  store.set('user', { roles: new Set(['admin']) });
  return 1;
}

const stopped = { code: 'MACHINE_STOPPED', message: /value\.roles has the type Set/ };

t.test('apply and migrate stop the machine', async (t) => {
  const { run, open } = await counters();
  const machine = await open('a', { apply: storeSet });
  await t.rejects(run(machine.submit('')), stopped);
  t.equal(machine.store.size, 0);
  await t.rejects(open('b', { name: 'other', version: 2, migrate: storeSet }), stopped);
});

for (const [kind, text] of [
  ['command', ''],
  ['upgrade', '2'],
] as const)
  t.test(`an entry of the kind ${kind} that 0.12.0 has written keeps its effect`, async (t) => {
    const { cluster, run, open } = await counters();
    const sent = { kind, session: Buffer.alloc(sessionBytes), number: 1, data: Buffer.from(text) };
    const entry = new CommandCodec('counter').encode(sent);
    t.equal(entry['LLm1.counter'.length], kind === 'command' ? 0 : 5);
    await run(appendRecord(cluster.client(), entry));
    const machine = await open('a', { apply: storeSet, migrate: storeSet, version: 2 });
    t.strictSame(machine.store.get('user'), { roles: {} });
  });

function storeNaN({ store }: Pick<Command, 'store'>): number {
  store.set('order', { cents: NaN });
  return 1;
}

t.test('a value that JSON turns into null stops the machine', async (t) => {
  const { run, open } = await counters();
  const machine = await open('a', { apply: storeNaN });
  await t.rejects(run(machine.submit('')), { code: 'MACHINE_STOPPED', message: /cents is NaN/ });
  const migrate = ({ store }: Pick<Command, 'store'>): void => store.set('at', new Date(NaN));
  await t.rejects(open('b', { name: 'other', version: 2, migrate }), {
    message: /value is an invalid date/,
  });
});

for (const [kind, text, index] of [
  ['command', '', 6],
  ['upgrade', '2', 7],
] as const)
  t.test(`an entry of the kind ${kind} that 0.13.0 has written keeps its effect`, async (t) => {
    const { cluster, run, open } = await counters();
    const sent = { kind, session: Buffer.alloc(sessionBytes), number: 1, data: Buffer.from(text) };
    const entry = new CommandCodec('counter').encode(sent);
    entry['LLm1.counter'.length] = index;
    await run(appendRecord(cluster.client(), entry));
    const machine = await open('a', { apply: storeNaN, migrate: storeNaN, version: 2 });
    t.strictSame(machine.store.get('order'), { cents: null });
  });
