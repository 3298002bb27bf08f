/** An application that uses what 0.2.0 introduced: named logs, tiered and sharded streams, consumers and reducers. */
import { join } from 'node:path';
import type { Client, Command, Machine, Streams } from '../../index.js';
import { fingerprint } from '../server/archive/archive-processes.js';
import type { Release } from './releases.js';

export const patient = { timeoutMs: 120_000 };

/** The logs with plain entries. The default log has the empty name. */
export const entryLogs = ['', 'orders'];
const paths = ['chat', 'rooms/1', 'rooms/2', 'rooms/3'];
const reducers = {
  'carts/': { version: 1, initial: 0, reduce: (sum: number, price: number) => sum + price },
};

/** Everything that one writer has stored. */
export interface Contents {
  /** Fingerprints, by log. */
  readonly entries: Record<string, string[]>;
  /** The labels of the messages, by stream. */
  readonly messages: Record<string, string[]>;
  /** The state of the machine, and of the reducer. */
  commands: number;
  total: number;
  position: string | undefined;
}

export function emptyContents(): Contents {
  const lists = (keys: string[]): Record<string, string[]> =>
    Object.fromEntries(keys.map((key) => [key, []]));
  const [entries, messages] = [lists(entryLogs), lists(paths)];
  return { entries, messages, commands: 0, total: 0, position: undefined };
}

function count({ command, store }: Command): void {
  store.set(command.toString(), (store.get<number>(command.toString()) ?? 0) + 1);
}

export class Shop implements AsyncDisposable {
  readonly client: Client;
  readonly #streams: Streams;
  readonly #machine: Machine<void>;

  private constructor(client: Client, streams: Streams, machine: Machine<void>) {
    this.client = client;
    this.#streams = streams;
    this.#machine = machine;
  }

  /** Creates the logs and streams in a new cluster. */
  static async install({ library }: Release, addresses: readonly string[]): Promise<void> {
    await using client = await library.connect(addresses, patient);
    await client.logs.create('orders', { ...patient, retention: { retainBytes: 128 * 1024 } });
    await client.logs.create('stock', patient);
    await using streams = await library.Streams.open(client, { reducers });
    await streams.shard('rooms/', { logs: 2 });
    await library.Streams.enableTiering(client);
    for (const path of paths) await streams.create(path, { contentType: 'application/json' });
  }

  static async open(
    { library }: Release,
    addresses: readonly string[],
    directory: string,
  ): Promise<Shop> {
    const client = await library.connect(addresses, patient);
    const streams = await library.Streams.open(client, {
      directory: join(directory, 'streams'),
      reducers,
    });
    const machine = await library.Machine.open(client.log('stock'), {
      name: 'stock',
      directory: join(directory, 'stock'),
      apply: count,
    });
    return new Shop(client, streams, machine);
  }

  log(name: string): Client {
    return name === '' ? this.client : this.client.log(name);
  }

  /** Writes once to everything, and records in `written` what was acknowledged. */
  async write(writer: string, written: Contents): Promise<void> {
    const round = written.commands;
    const label = `${writer} ${round}`;
    const producer = { id: writer, epoch: 0, sequence: round };
    const cart = `carts/${writer}`;
    const appendEntry = async (name: string): Promise<void> => {
      const data = Buffer.alloc(20_000, `${label} `);
      const { offset } = await this.log(name).append(data, patient);
      written.entries[name]?.push(fingerprint(offset, data));
    };
    const appendMessage = async (path: string): Promise<void> => {
      await this.#streams.append(path, [label.padEnd(10_000)], { producer });
      written.messages[path]?.push(label);
    };
    await Promise.all([...entryLogs.map(appendEntry), ...paths.map(appendMessage)]);
    if (round === 0) await this.#streams.create(cart, { contentType: 'application/json' });
    const { nextOffset } = await this.#streams.append(cart, [round], { producer });
    if (round % 4 === 2) await this.#streams.trim(cart, nextOffset);
    await this.#streams.consumer(cart, 'billing').save(nextOffset);
    await this.#machine.submit(writer);
    Object.assign(written, { commands: round + 1, total: written.total + round });
    written.position = nextOffset;
  }

  async read(writer: string): Promise<Contents> {
    const found = emptyContents();
    for (const name of entryLogs) {
      await this.log(name).end(patient);
      for await (const { offset, data } of this.log(name).read({ verify: true })) {
        if (data.toString('latin1', 0, 20).startsWith(`${writer} `))
          found.entries[name]?.push(fingerprint(offset, data));
      }
    }
    for (const path of paths) {
      for await (const { messages } of this.#streams.read<string>(path)) {
        const own = messages.filter((message) => message.startsWith(`${writer} `));
        found.messages[path]?.push(...own.map((message) => message.trimEnd()));
      }
    }
    await this.#machine.barrier();
    found.commands = this.#machine.store.get<number>(writer) ?? 0;
    found.total = (await this.#streams.state<number>(`carts/${writer}`)).state;
    found.position = await this.#streams.consumer(`carts/${writer}`, 'billing').position();
    return found;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#streams.close();
    await this.#machine.close();
    await this.client.close();
  }
}
