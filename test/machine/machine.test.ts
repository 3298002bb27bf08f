/** What a machine promises to whoever replicates state with it. */
import { once } from 'node:events';
import { symlink } from 'node:fs/promises';
import { join, relative } from 'node:path';
import t from 'tap';
import type { Command, LogLogError, MachineOptions } from '../../index.js';
import { Machine, Node } from '../../index.js';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { EmbeddedCluster, until } from '../support/embedded-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';

/** Adds a number, and returns the sum. */
function add({ command, store }: Command): number {
  const sum = (store.get<number>('sum') ?? 0) + Number(command);
  if (Number.isNaN(sum)) throw new Error(`${command.toString()} is no number`);
  store.set('sum', sum);
  return sum;
}

const counter: MachineOptions<number> = { name: 'counter', apply: add };

async function oneNode(
  t: Parameters<typeof temporaryDirectory>[0],
): Promise<{ node: Node; directory: string }> {
  const directory = await temporaryDirectory(t, () => node.stop());
  const options = { id: 'n1', clusterName: 'test', directory: join(directory, 'n1') };
  const node = await Node.start({ ...options, thread: false });
  return { node, directory };
}

t.test('every command has one result, and every node the same state', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const machines = await Promise.all(
    [...cluster.nodes.values()].map((node) => Machine.open(node, counter)),
  );
  const results = await Promise.all(
    machines.flatMap((machine) => Array.from({ length: 100 }, () => machine.submit('1'))),
  );
  t.same(
    new Set(results),
    new Set(Array.from({ length: 300 }, (_, i) => i + 1)),
    'each sum was returned once',
  );
  for (const machine of machines) {
    await machine.barrier();
    t.equal(machine.store.get('sum'), 300);
    await machine.close();
  }
});

t.test('a command that apply keeps does not keep the page that it came in', async (t) => {
  const { node } = await oneNode(t);
  const kept: Buffer[] = [];
  const keep = ({ command }: Command) => kept.push(command);
  const machine = await Machine.open(node, { name: 'keeper', apply: keep });
  await Promise.all(Array.from({ length: 200 }, () => machine.submit(Buffer.alloc(1000))));
  t.equal(kept.length, 200);
  t.ok(kept.every(({ buffer }) => buffer.byteLength <= 2 ** 14));
  await machine.close();
});

t.test('a command that apply cannot take stops the machine until it is skipped', async (t) => {
  const { node } = await oneNode(t);
  const machine = await Machine.open(node, counter);
  await machine.submit('1');
  const stopped = new Promise<{ end?: number }>((resolve) => machine.once('stopped', resolve));
  await t.rejects(machine.submit('one'), { code: 'MACHINE_STOPPED', outcome: 'unknown' });
  await t.rejects(machine.submit('1'), { code: 'MACHINE_STOPPED' });
  await t.rejects(machine.barrier(), { code: 'MACHINE_STOPPED' });
  const { end = 0 } = await stopped;
  await t.rejects(machine.skip(end + 1), { code: 'INVALID_ARGUMENT' });
  await machine.skip(end);
  t.equal(await machine.submit('1'), 2);
  await machine.close();
});

t.test('a command is skipped once, for every node and for later ones', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const nodes = [...cluster.nodes.values()];
  const machines = await Promise.all(nodes.map((node) => Machine.open(node, counter)));
  const [first, ...others] = machines;
  if (first === undefined) throw new Error('there are three nodes');
  await first.submit('1');
  const stops = machines.map((machine) => once(machine, 'stopped'));
  await t.rejects(first.submit('one'), { code: 'MACHINE_STOPPED' });
  const [[reason]] = (await Promise.all(stops)) as [[LogLogError]];
  await first.skip(reason.end ?? -1);
  t.equal(await first.submit('1'), 2);
  const later = await Promise.all(nodes.map((node) => Machine.open(node, counter)));
  for (const machine of [...others, ...later]) {
    await until('the machine to go on', () => machine.store.get('sum') === 2);
    t.equal(await machine.submit('0'), 2);
  }
  await Promise.all([...machines, ...later].map((machine) => machine.close()));
});

t.test('state in a directory is there after a restart, without the log before it', async (t) => {
  const { node, directory } = await oneNode(t);
  const options = { ...counter, directory: join(directory, 'state') };
  const first = await Machine.open(node, options);
  for (let i = 0; i < 10; i += 1) await first.submit('1');
  const link = join(directory, 'link');
  await symlink(options.directory, link);
  for (const name of [options.directory, relative('.', options.directory), link])
    await t.rejects(Machine.open(node, { ...options, directory: name }), {
      code: 'DIRECTORY_IN_USE',
    });
  await first.close();
  let applied = 0;
  const apply = (command: Command) => {
    applied += 1;
    return add(command);
  };
  const second = await Machine.open(node, { ...options, apply });
  t.equal(await second.submit('1'), 11);
  t.equal(applied, 1);
  await second.close();
  const other = Machine.open(node, { ...options, name: 'other' });
  await t.rejects(other, { code: 'WRONG_CLUSTER' });
});

t.test('machines with different names share a log, and entries do not affect them', async (t) => {
  const { node } = await oneNode(t);
  const one = await Machine.open(node, counter);
  const two = await Machine.open(node, { ...counter, name: 'counter2' });
  const client = node.client();
  await Promise.all([
    one.submit('1'),
    two.submit('10'),
    client.append('an entry'),
    one.submit('1'),
  ]);
  t.same([await one.submit('0'), await two.submit('0')], [2, 10]);
  await Promise.all([one.close(), two.close(), client.close()]);
});

t.test('what apply must not do is an error', async (t) => {
  const { node } = await oneNode(t);
  const machine = await Machine.open(node, { name: 'async', apply: async () => 1 });
  await t.rejects(machine.submit('x'), /apply must not be asynchronous/);
  t.throws(() => machine.store.set('a', 1), /only apply can change the store/);
  await machine.close();
  await t.rejects(machine.submit('x'), { code: 'CLOSED' });
  await t.rejects(Machine.open(node, { name: '', apply: add }), { code: 'INVALID_ARGUMENT' });
});

t.test('a machine on a joining node opens once the node is a member', async (t) => {
  const cluster = await SimulatedCluster.start({ spares: 1 });
  const node = { id: 'n4', client: () => cluster.client('n4') };
  const admit = async () => {
    await cluster.sleep(2000);
    await cluster
      .client()
      .changeMembers({ type: 'add', id: 'n4', address: cluster.node('n4').peerAddress });
  };
  const [machine] = await cluster.clock.run(
    Promise.all([Machine.open(node, { name: 'joining', apply: () => 7 }), admit()]),
  );
  t.equal(await cluster.clock.run(machine.submit('')), 7);
});

t.test('a second close resolves only when the store is closed', async (t) => {
  const { node, directory } = await oneNode(t);
  const options = { ...counter, directory: join(directory, 'state') };
  const machine = await Machine.open(node, options);
  await machine.submit('5');
  const events: string[] = [];
  await Promise.all(
    ['first', 'second'].map((call) => machine.close().then(() => events.push(call))),
  );
  t.same(events, ['first', 'second']);
  await using reopened = await Machine.open(node, options);
  t.equal(reopened.store.get('sum'), 5);
});
