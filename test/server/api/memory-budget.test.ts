import t from 'tap';
import type { Lease } from '../../../server/api/memory-budget.js';
import { MemoryBudget } from '../../../server/api/memory-budget.js';
import { VirtualClock } from '../../../testing/virtual-clock.js';

const limits = { bytesMax: 100, connectionBytesMax: 60, leaseMsMax: 1000 };

function budgetWith(...names: string[]) {
  const clock = new VirtualClock();
  const budget = new MemoryBudget(limits, clock);
  const closed: string[] = [];
  const granted: string[] = [];
  const connections = names.map((name) => budget.connection(() => closed.push(name)));
  const request = (connection: number, bytes: number, name: string): Lease => {
    const lease = connections[connection]?.lease();
    if (lease === undefined) throw new Error('no such connection');
    if (lease.request(bytes, () => granted.push(name))) granted.push(name);
    return lease;
  };
  return { clock, budget, closed, granted, connections, request };
}

t.test('leases wait for room on their connection, and for room in all', async (t) => {
  const { budget, granted, request } = budgetWith('a', 'b');
  const first = request(0, 40, 'a1');
  request(0, 40, 'a2');
  request(1, 50, 'b1');
  const last = request(1, 10, 'b2');
  t.same(granted, ['a1', 'b1', 'b2'], 'a connection at its limit delays no other');
  first.resize(10);
  t.same(granted, ['a1', 'b1', 'b2'], 'there is no room in all');
  last.release();
  t.same(granted, ['a1', 'b1', 'b2', 'a2']);
  t.equal(budget.usedBytes, 100);
});

t.test('connections get their leases in turn', async (t) => {
  const { granted, request } = budgetWith('a', 'b', 'c');
  const blocking = request(2, 60, 'c1');
  const more = request(1, 40, 'b1');
  for (const name of ['a1', 'a2', 'a3']) request(0, 15, name);
  request(1, 15, 'b2');
  more.resize(30);
  t.same(granted, ['c1', 'b1']);
  blocking.release();
  t.same(granted, ['c1', 'b1', 'a1', 'b2', 'a2', 'a3']);
});

t.test('a lease that is given up while it waits delays nobody', async (t) => {
  const { granted, request } = budgetWith('a', 'b');
  request(0, 60, 'a1');
  const large = request(1, 50, 'b1');
  request(1, 20, 'b2');
  t.same(granted, ['a1']);
  large.release();
  t.same(granted, ['a1', 'b2']);
});

t.test('who keeps memory that others wait for loses the connection', async (t) => {
  const { clock, closed, granted, request } = budgetWith('a', 'b', 'c');
  const oldest = request(0, 60, 'a1');
  clock.advance(limits.leaseMsMax * 5);
  t.same(closed, [], 'nobody waits');
  request(1, 40, 'b1');
  request(2, 40, 'c1');
  clock.advance(1);
  t.same(closed, ['a']);
  oldest.release();
  t.same(granted, ['a1', 'b1', 'c1']);
  clock.advance(limits.leaseMsMax * 5);
  t.same(closed, ['a']);
});

t.test('what arrives without a lease counts, too', async (t) => {
  const { connections } = budgetWith('a', 'b');
  const [one, other] = connections;
  const arrived = one?.lease();
  arrived?.resize(2 * limits.connectionBytesMax);
  t.equal(one?.isOverdrawn, false);
  arrived?.resize(2 * limits.connectionBytesMax + 1);
  t.equal(one?.isOverdrawn, true);
  t.equal(other?.isOverdrawn, false);
});

t.test('a slow transfer that advances is kept, and no longer delays others', async (t) => {
  const { clock, budget, closed } = budgetWith();
  const advancing = new Set(['a', 'b', 'c']);
  const [a, b, c] = [...advancing].map((name) => {
    const lease = budget
      .connection(
        () => closed.push(name),
        () => advancing.has(name),
      )
      .lease();
    lease.request(60, () => undefined);
    return lease;
  });
  await clock.pass(1500);
  t.same([closed, a?.bytes, b?.bytes, c?.bytes], [[], 60, 60, 0]);
  advancing.delete('a');
  await clock.pass(1000);
  t.same(closed, ['a'], 'a transfer that has stopped makes way in the reserve');
  a?.release();
  await clock.pass(1000);
  t.same([closed, c?.bytes], [['a'], 60]);
  for (const lease of [b, c]) lease?.release();
  t.equal(budget.usedBytes, 0);
});
