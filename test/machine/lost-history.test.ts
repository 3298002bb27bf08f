/** A machine whose cursor was removed, in a log that retention has trimmed. */
import t from 'tap';
import { tombstoneOf } from '../../proto/protective-cursors.js';
import { counters } from './machine-fixture.js';
import { appendRecord, machineLog } from '../support/machine-log.js';

const lost = { code: 'OFFSET_TRIMMED', message: /cursor "machine\/counter" was removed/ };

async function started() {
  const site = await counters();
  const { cluster, run, open } = site;
  const client = cluster.client();
  const first = await open('first');
  await run(first.submit('5'));
  const trimAll = async () => {
    for (let i = 0; i < 5; i += 1) await run(appendRecord(client, Buffer.alloc(40_000)));
    const { firstOffset } = await run(
      machineLog(client).trim((await run(machineLog(client).end())).end),
    );
    await site.clock.pass(100);
    return firstOffset;
  };
  const remove = (name = 'machine/counter') => run(client.cursor(name).remove());
  return { ...site, client, first, trimAll, remove };
}

t.test('a machine whose history is gone fails to open, but a new one opens', async (t) => {
  const { run, open, client, first, trimAll, remove } = await started();
  await run(first.close());
  await remove();
  t.strictSame(await run(machineLog(client).cursors()), []);
  const firstOffset = await trimAll();
  await t.rejects(open('second'), lost);
  await t.rejects(open('second'), lost, 'the failure leaves no cursor behind');
  t.equal(await run((await open('new', { name: 'new' })).submit('1')), 1);

  await run(client.cursor('machine/counter').save(firstOffset));
  t.equal(await run((await open('second')).submit('1')), 1, 'the remedy starts it empty');
});

t.test('a snapshot of a running replica brings the machine back', async (t) => {
  const { run, open, first, trimAll, remove } = await started();
  await remove();
  await trimAll();
  await t.rejects(open('second'), lost);
  await run(first.snapshot());
  t.equal((await open('second')).store.get('sum'), 5);
  await remove();
  t.equal((await open('third')).store.get('sum'), 5, 'also without the cursor');
});

t.test('a removed cursor loses nothing while the log is whole', async (t) => {
  const { open, remove } = await started();
  await remove();
  t.equal((await open('second')).store.get('sum'), 5);
});

t.test('without a tombstone, later commands or a store show the loss', async (t) => {
  const { run, open, first, trimAll, remove } = await started();
  await run((await open('stale')).close());
  await remove();
  await remove(tombstoneOf('machine/counter'));
  await trimAll();
  await t.rejects(open('stale'), lost);
  await run(first.submit('1'));
  await t.rejects(open('second'), lost);
});
