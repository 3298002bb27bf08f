/** A manual trim deletes nothing that a cursor still needs. */
import t from 'tap';
import { internal } from '../../client/internal.js';
import { Machine } from '../../index.js';
import { add } from '../machine/machine-fixture.js';
import { EventSite } from './event-site.js';

const options = { node: { segmentBytesMax: 64 * 1024 } };
const filler = Array.from({ length: 10 }, () => 'x'.repeat(30_000));

t.test('a consumer that is behind is named, with the highest allowed offset', async (t) => {
  const site = await EventSite.start(t, options);
  const { log } = site;
  await site.append(...filler);
  const position = await site.end();
  await site.append(...filler);
  await site.run(log.cursor('later').save(position + 1));
  await site.run(log.cursor('mailer').save(position));
  await t.rejects(site.run(log.trim(await site.end())), {
    code: 'CONDITION_FAILED',
    end: position,
    message: new RegExp(
      `cursor "mailer" has not read.* allowed offset is ${position};(?!.*remove).*'loglog trim ${position}'`,
    ),
  });
  t.equal((await site.texts()).length, 20);
  t.ok((await site.run(log.trim(position))).firstOffset > 0);
  t.equal((await site.consumed('mailer')).length, 10);
  await site.run(log.cursor('later').remove());
  const { firstOffset } = await site.run(log.trim(await site.end()));
  t.ok(firstOffset > position, 'a cursor that has read everything holds nothing');
});

t.test('after the advised move, the trim succeeds and the consumer repeats nothing', async (t) => {
  const site = await EventSite.start(t, options);
  await site.run(site.log.logs.create('orders'));
  const orders = site.log.log('orders');
  const offsets: number[] = [];
  for (const text of filler) offsets.push((await site.run(orders.append(text))).offset);
  const [, position = 0] = offsets;
  const before = (offsets[7] ?? 0) + 5;
  await site.run(orders.cursor('mailer').save(position));
  await t.rejects(site.run(orders.trim(before)), {
    message: `'loglog cursors set mailer ${before} --forward --log orders'`,
  });
  await site.run(orders[internal].setCursor('mailer', { from: before }, undefined, {}));
  t.ok((await site.run(orders.trim(before))).firstOffset > position);
  const handled: number[] = [];
  await site.run(
    orders.consume('mailer', { follow: false }, ({ offset }) => void handled.push(offset)),
  );
  t.same(handled, offsets.slice(8));
});

t.test('a stopped machine keeps its only state', async (t) => {
  const site = await EventSite.start(t, options);
  const open = () => site.run(Machine.open(site.log, { name: 'counter', apply: add }));
  const machine = await open();
  await site.run(machine.submit('4'));
  await site.run(machine.close());
  const reserved = site.log.log('_machines');
  const { end } = await site.run(reserved.end());
  await t.rejects(site.run(reserved.trim(end)), {
    code: 'CONDITION_FAILED',
    message: /cursor "machine\/counter" marks the log's only copy(?!.*remove)/,
  });
  t.equal((await open()).store.get('sum'), 4);
});
