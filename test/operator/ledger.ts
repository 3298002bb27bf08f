/** The application: it appends to logs and streams, and remembers what was acknowledged. */
import assert from 'node:assert/strict';
import type { Client } from '../../client/client.js';
import { Streams } from '../../index.js';
import { collect } from '../client/helpers.js';
import { json, messagesOf } from '../streams/simulated-streams.js';
import type { Site } from './site.js';

/** The default log has an empty name. */
export const logNames = ['', 'replicated', 'single'];

export const shardedPrefix = 'chats/';
const paths = ['plain', 'chats/1', 'chats/2', 'chats/3'];

const marker = 'entry ';

interface Acknowledged {
  readonly logs: Record<string, { offset: number; id: number }[]>;
  readonly streams: Record<string, number[]>;
}

const logOf = (client: Client, name: string): Client => (name === '' ? client : client.log(name));

export class Ledger {
  acknowledged: Acknowledged = {
    logs: Object.fromEntries(logNames.map((name) => [name, []])),
    streams: Object.fromEntries(paths.map((path) => [path, []])),
  };
  #lastId = 0;

  createStreams(site: Site): Promise<void> {
    return site.insist(async (client) => {
      const streams = await Streams.open(client, { replica: false });
      for (const path of paths) await streams.create(path, json);
    });
  }

  /** All entries have one size, so that two histories produce objects of equal names and sizes. */
  async write(site: Site, count: number): Promise<void> {
    const { logs, streams } = this.acknowledged;
    const toLogs = Object.entries(logs).map(async ([name, entries]) => {
      for (let i = 0; i < count; i += 1) {
        const id = (this.#lastId += 1);
        const text = `${marker}${id}`.padEnd(20_000);
        const { offsets } = await site.insist((client) =>
          logOf(client, name).append(text, { key: String(id), timeoutMs: 10_000 }),
        );
        entries.push({ offset: offsets[0] ?? NaN, id });
      }
    });
    const toStreams = Object.entries(streams).map(async ([path, ids]) => {
      const id = (this.#lastId += 1);
      const producer = { id: 'ledger', epoch: 0, sequence: ids.length };
      await site.insist(async (client) => {
        const gateway = await Streams.open(client, { replica: false });
        await gateway.append(path, [String(id).padEnd(8000)], { producer });
      });
      ids.push(id);
    });
    await Promise.all([...toLogs, ...toStreams]);
  }

  /** Reads may be repeated, but none may return anything other than the acknowledged entries. */
  async checkAll(site: Site): Promise<void> {
    for (const [name, entries] of Object.entries(this.acknowledged.logs))
      assert.deepEqual(await site.insist((client) => read(client, name)), entries, `log '${name}'`);
    for (const [path, ids] of Object.entries(this.acknowledged.streams)) {
      const messages = await site.insist(async (client) => {
        const gateway = await Streams.open(client, { replica: false });
        return messagesOf(gateway.read<string>(path));
      });
      assert.deepEqual(messages.map(Number), ids, `stream ${path}`);
    }
  }

  /** A restored cluster has every entry before the archived offsets, and no entry that was not acknowledged. */
  async checkRestored(site: Site, archivedOffsets: ReadonlyMap<string, number>): Promise<void> {
    for (const [name, entries] of Object.entries(this.acknowledged.logs)) {
      const found = await site.insist((client) => read(client, name));
      const due = entries.filter(({ offset }) => offset < (archivedOffsets.get(name) ?? 0));
      assert.ok(found.length >= due.length, `a restore lacks entries of log '${name}'`);
      assert.deepEqual(found, entries.slice(0, found.length), `restored log '${name}'`);
    }
  }
}

async function read(client: Client, name: string): Promise<{ offset: number; id: number }[]> {
  const log = logOf(client, name);
  const { end: to } = await log.end({ timeoutMs: 10_000 });
  const entries = await collect(log.read({ to, follow: true }));
  return entries
    .filter(({ data }) => data.toString('latin1', 0, marker.length) === marker)
    .map(({ offset, data }) => ({
      offset,
      id: Number(data.toString('latin1', marker.length, 20)),
    }));
}
