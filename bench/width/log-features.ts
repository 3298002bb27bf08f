/** The log, its consumers and backups, and state machines. */
import { join } from 'node:path';
import type * as Api from '../../index.js';
import type { Context, Feature } from './feature.js';
import { checkCount, drain, memoryCheckpoint, order, orderLines, repeat } from './inputs.js';

/** Entries per batch of an import. */
const importedMax = 2500;

async function importEntries({ client }: Api.LogLog, { size }: Context): Promise<void> {
  for (let at = 0; at < size; at += importedMax)
    await client.append(orderLines(Math.min(importedMax, size - at), at));
}

/** Leaves small batches, as the requests of an application do. */
function appendEach({ client }: Api.LogLog, { size }: Context): Promise<void> {
  return repeat(size, 7, (index) => client.append(JSON.stringify(order(index))));
}

async function submitAll(
  machine: Pick<Api.Machine, 'close'> & { submit(command: string): Promise<unknown> },
  size: number,
): Promise<void> {
  await repeat(size, 200, (index) => machine.submit(JSON.stringify(order(index))));
  await machine.close();
}

export const logFeatures: Readonly<Record<string, Feature>> = {
  append: {
    size: 5000,
    unit: 'entries',
    library: appendEach,
    cli: (run, { size }) => run(['append'], orderLines(size).join('\n')),
  },
  'append-with-key': {
    size: 2000,
    unit: 'entries',
    library: ({ client }, { size }) =>
      repeat(size, 50, (index) => client.append(`paid ${index}`, { key: order(index).id })),
  },
  read: {
    size: 30_000,
    unit: 'entries',
    prepare: importEntries,
    library: ({ client }, { size }) => drain(client.read(), size),
    cli: (run) => run(['tail']),
  },
  consume: {
    size: 30_000,
    unit: 'entries',
    prepare: importEntries,
    async library({ client }, { size }) {
      let count = 0;
      await client.consume('mailer', { follow: false }, () => void (count += 1));
      checkCount(count, size);
    },
    cli: (run) => run(['tail', '--cursor', 'mailer']),
  },
  'consume-checkpoint': {
    size: 30_000,
    unit: 'entries',
    prepare: importEntries,
    async library({ client }, { size }) {
      let count = 0;
      const options = { follow: false, checkpoint: memoryCheckpoint() };
      await client.consume('mailer', options, () => void (count += 1));
      checkCount(count, size);
    },
  },
  'caught-up': {
    size: 50,
    unit: 'appends',
    async library({ client }, { size }) {
      let count = 0;
      const worker = await client.consume('view', () => void (count += 1));
      await repeat(size, 1, async (index) => {
        await client.append(JSON.stringify(order(index)));
        await worker.caughtUp();
        checkCount(count, index + 1);
      });
      await worker.close();
    },
  },
  positions: {
    size: 30_000,
    unit: 'entries',
    prepare: importEntries,
    library: ({ client }, { size }) =>
      drain(client.read(), size, ({ position }) => Math.min(position.length, 1)),
  },
  'resume-at-position': {
    size: 30_000,
    unit: 'imported entries',
    isFixedWork: true,
    prepare: importEntries,
    async library({ client }) {
      let from = 'start';
      await repeat(200, 1, async () => {
        const positions = [];
        for await (const entry of client.read({ from, limit: 20 })) positions.push(entry.position);
        checkCount(positions.length, 20);
        from = positions.at(-1) ?? from;
      });
    },
  },
  'append-at-position': {
    size: 300,
    unit: 'entries',
    async library({ client }, { size }) {
      let { position } = await client.end();
      await repeat(size, 1, async (index) => {
        ({ position } = await client.append(JSON.stringify(order(index)), { expect: position }));
      });
    },
  },
  'read-since': {
    size: 30_000,
    unit: 'imported entries',
    isFixedWork: true,
    prepare: importEntries,
    library: ({ client }) =>
      repeat(10, 1, () => drain(client.read({ since: '1h', limit: 20 }), 20)),
    cli: (run) => run(['tail', '--since', '1h', '--limit', '20']),
  },
  'read-last': {
    size: 30_000,
    unit: 'imported entries',
    isFixedWork: true,
    prepare: importEntries,
    library: ({ client }) => repeat(10, 1, () => drain(client.read({ last: 20 }), 20)),
    cli: (run) => run(['tail', '--last', '20']),
  },
  cursors: {
    size: 50,
    unit: 'cursors',
    isFixedWork: true,
    async prepare({ client }, { size }) {
      await client.append('first');
      await repeat(size, 10, (index) => client.cursor(`tenant-${index}`).save(0));
    },
    library: ({ client }) =>
      repeat(20, 1, (index) => client.consume(`tenant-${index}`, { follow: false }, () => {})),
    cli: (run) => run(['status']),
  },
  'named-logs': {
    size: 3,
    unit: 'logs',
    library: ({ client }, { size }) =>
      repeat(size, 1, async (index) => {
        await client.logs.create(`tenant-${index}`, { replicaCount: 1 });
        await client.log(`tenant-${index}`).append('first', { key: 'first' });
      }),
  },
  backup: {
    size: 20_000,
    unit: 'entries',
    prepare: appendEach,
    async cli(run, { directory }) {
      await run(['backup', join(directory, 'backup')]);
      await run(['restore', join(directory, 'backup'), '--data', join(directory, 'restored')]);
    },
  },
  machine: {
    size: 3000,
    unit: 'commands',
    async library({ client }, { size, directory, load }) {
      const { Machine } = await load<typeof Api>('@loglog/loglog');
      const machine = await Machine.open(client, {
        name: 'orders',
        directory: join(directory, 'state'),
        apply: ({ command, store, offset }) => store.set(`order/${offset}`, String(command)),
      });
      await submitAll(machine, size);
    },
  },
  'sqlite-machine': {
    size: 3000,
    unit: 'commands',
    async library({ client }, { size, directory, load }) {
      const { Machine, sqliteStore } = await load<typeof Api>('@loglog/loglog');
      const machine = await Machine.open(client, {
        name: 'orders',
        store: sqliteStore(join(directory, 'orders.db')),
        apply({ command, store, offset }) {
          store.exec('CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, body TEXT)');
          store.prepare('INSERT INTO orders VALUES (?, ?)').run(offset, String(command));
        },
      });
      await submitAll(machine, size);
    },
  },
};
