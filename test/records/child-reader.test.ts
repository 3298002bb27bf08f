/** Scans of children against each version of the machine. */
import t from 'tap';
import { ChildReader, keyOf } from '../../records/jobs/bullmq/child-reader.js';
import { callOf, resultOf } from '../../records/service/record-client.js';
import { applyCommand, perform } from '../../records/machine.js';
import { childHash } from '../../records/core/store-keys.js';
import { readStepsMax } from '../../records/core/limits.js';
import type { Call, OperationName, RequestOf } from '../../records/operations.js';
import { Transaction } from '../../records/core/transaction.js';
import { KeyValueStore } from '../../machine/store/key-value-store.js';

const queue = 'bull:jobs';

async function parentWith(ids: readonly string[], version: number) {
  const store = await KeyValueStore.open(null);
  const machine = { version, itemsRead: 0, sequence: 0, afterRead: (): void => {} };
  const write = (call: Call): void => {
    const command = JSON.stringify({
      session: 's',
      sequence: (machine.sequence += 1),
      calls: [call],
    });
    store.transact(() => applyCommand(store, Buffer.from(command), 1, machine.version, 1));
  };
  const job = { queue, name: 'job', data: '{}', options: '{}', timestamp: 0 };
  const add = (children: readonly string[]): void => {
    const jobs = children.map((id) => ({ ...job, id, parent: { queue, id: 'parent' } }));
    write(callOf('add', { jobs, nowMs: 0 }));
  };
  write(callOf('add', { jobs: [{ ...job, id: 'parent', hasChildren: true }], nowMs: 0 }));
  add(ids);
  const read = async <Name extends OperationName>(name: Name, request: RequestOf<Name>) => {
    const outcome = perform(new Transaction(store, 1, machine.version), callOf(name, request));
    machine.itemsRead += resultOf<'page'>(outcome).items.length;
    machine.afterRead();
    return resultOf<Name>(outcome);
  };
  const reader = new ChildReader({ read }, queue, 'parent', 'unprocessed');
  return { machine, reader, add, remove: (id: string) => write(callOf('remove', { queue, id })) };
}

const idsOf = (length: number, prefix = 'c'): string[] =>
  Array.from({ length }, (_, index) => prefix + index);

for (const [first, later] of [
  [1, 1],
  [1, 2],
  [2, 2],
] as const) {
  t.test(
    `a scan begun in version ${first} and continued in ${later} has each child once`,
    async (t) => {
      const ids = idsOf(100);
      const { machine, reader, remove } = await parentWith(ids, first);
      const seen: string[] = [];
      let cursor = 0;
      do {
        const page = await reader.page(cursor, 7);
        machine.version = later;
        for (const [, id] of page.entries) if (seen.push(id) % 2 === 0) remove(id);
        cursor = page.cursor;
      } while (cursor !== 0);
      t.same(seen.sort(), ids.sort());
    },
  );
}

t.test('in version 2, a page reads only its own children', async (t) => {
  const { machine, reader } = await parentWith(idsOf(100), 2);
  await reader.page((await reader.page(0, 10)).cursor, 10);
  t.equal(machine.itemsRead, 22);
});

t.test('children with the same hash share a page', async (t) => {
  const twins = ['c264a4c1b049c', 'cd3d02de99823'];
  t.equal(new Set(twins.map((id) => childHash(keyOf([queue, id])))).size, 1);
  for (const version of [1, 2]) {
    const { entries, cursor } = await (await parentWith(twins, version)).reader.page(0, 1);
    t.same([entries.length, cursor], [2, 0]);
  }
});

t.test(
  'a list that takes several reads is whole, although children are added meanwhile',
  async (t) => {
    const { machine, reader, add } = await parentWith(idsOf(readStepsMax + 50), 1);
    machine.afterRead = () => {
      machine.afterRead = () => {};
      add(idsOf(100, 'c99-'));
    };
    const ids = (await reader.all()).map(([, id]) => id);
    t.equal(ids.filter((id) => !id.includes('-')).length, readStepsMax + 50);
  },
);
