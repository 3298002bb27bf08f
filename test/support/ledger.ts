/** An application that appends to logs and streams, and compares every read with what was acknowledged. */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import type { Client, Streams } from '../../index.js';
import type { Dice } from '../../testing/seeded-random.js';
import type { StatusReport } from './status-report.js';

/** For one request. It is generous, because the machine may be busy. */
export const timeoutMs = 30_000;

export interface Connection {
  readonly client: Client;
  /** A stateless gateway. */
  readonly streams: Streams;
}

/** A real or a simulated cluster. */
export interface LedgerCluster {
  /** Retries until `work` succeeds. A failed assertion is final. */
  insist<Value>(work: (connection: Connection) => Promise<Value>): Promise<Value>;
}

/** Distinguishes the ledger's entries from those of streams, which share the default log. */
const marker = 'entry ';

/** The length of a spot check, in entries or messages. */
const sampleCount = 8;

interface Receipt<Offset> {
  readonly id: number;
  /** The offset of an entry, or the offset after a message. */
  readonly offset: Offset;
  readonly acknowledgedAtMs: number;
}

export interface Receipts {
  /** The default log has an empty name. */
  readonly logs: Map<string, Receipt<number>[]>;
  readonly streams: Map<string, Receipt<string>[]>;
}

export interface Sizes {
  readonly entryBytes: number;
  readonly messageBytes: number;
}

export class Ledger {
  receipts: Receipts = { logs: new Map([['', []]]), streams: new Map() };
  readonly #sizes: Sizes;
  #lastId = 0;

  /** With one size for all, two histories produce objects of equal names and sizes. */
  constructor(sizes: Sizes) {
    this.#sizes = sizes;
  }

  get counts(): { entries: number; messages: number } {
    const { logs, streams } = this.receipts;
    return {
      entries: [...logs.values()].flat().length,
      messages: [...streams.values()].flat().length,
    };
  }

  async createLog(
    cluster: LedgerCluster,
    name: string,
    options: Parameters<Client['logs']['create']>[1],
  ): Promise<void> {
    await cluster.insist(({ client }) => client.logs.create(name, { ...options, timeoutMs }));
    this.receipts.logs.set(name, []);
  }

  async createStream(cluster: LedgerCluster, path: string): Promise<void> {
    await cluster.insist(({ streams }) =>
      streams.create(path, { contentType: 'application/json' }),
    );
    this.receipts.streams.set(path, []);
  }

  /** One function for each log. It appends an entry exactly once, and must not be called concurrently. */
  logAppenders(cluster: LedgerCluster): (() => Promise<void>)[] {
    return [...this.receipts.logs].map(([name, receipts]) => async () => {
      const id = (this.#lastId += 1);
      const text = textOf(id, this.#sizes.entryBytes);
      await cluster.insist(async ({ client }) => {
        const { offsets } = await logOf(client, name).append(text, { key: `${id}`, timeoutMs });
        receipts.push(receiptOf(client, id, offsets[0] ?? NaN));
      });
    });
  }

  /** One function for each stream. It appends a message exactly once, and must not be called concurrently. */
  streamAppenders(cluster: LedgerCluster): (() => Promise<void>)[] {
    return [...this.receipts.streams].map(([path, receipts]) => async () => {
      const id = (this.#lastId += 1);
      const producer = { id: 'ledger', epoch: 0, sequence: receipts.length };
      const text = textOf(id, this.#sizes.messageBytes);
      await cluster.insist(async ({ client, streams }) => {
        const { nextOffset } = await streams.append(path, [text], { producer });
        receipts.push(receiptOf(client, id, nextOffset));
      });
    });
  }

  /** Reads a few entries and messages from random points of the past. Appends may be in progress. */
  async checkSample(cluster: LedgerCluster, dice: Dice): Promise<void> {
    const [name, entries] = dice.pick([...this.receipts.logs]);
    if (entries.length > sampleCount) {
      const first = dice.below(entries.length - sampleCount);
      const count = await this.#readLog(cluster, name, first, sampleCount);
      assert.equal(count, sampleCount, `log '${name}' ends early`);
    }
    const [path, messages] = dice.pick([...this.receipts.streams]);
    if (messages.length > sampleCount) {
      const first = dice.below(messages.length - sampleCount);
      const count = await this.#readStream(cluster, path, first, sampleCount);
      assert.equal(count, sampleCount, `stream ${path} ends early`);
    }
  }

  /** Every log and stream has exactly what was acknowledged. No append may be in progress. */
  checkAll(cluster: LedgerCluster): Promise<void> {
    return this.#checkPrefixes(cluster, () => true);
  }

  /** A cluster that was restored after a clean status has everything older than the lag in that status. */
  checkRestored(cluster: LedgerCluster, { archives, askedAtMs }: StatusReport): Promise<void> {
    const lagMs = Math.max(...[...archives.values()].map((archive) => archive?.lagMs ?? 0));
    return this.#checkPrefixes(
      cluster,
      ({ offset, acknowledgedAtMs }, name) =>
        acknowledgedAtMs < askedAtMs - lagMs ||
        (typeof offset === 'number' && offset < (archives.get(name)?.archivedOffset ?? 0)),
    );
  }

  async #checkPrefixes(
    cluster: LedgerCluster,
    isDue: (receipt: Receipt<number | string>, name: string) => boolean,
  ): Promise<void> {
    for (const [name, receipts] of this.receipts.logs) {
      const count = await this.#readLog(cluster, name);
      const lost = receipts.slice(count).filter((receipt) => isDue(receipt, name));
      assert.equal(lost.length, 0, `log '${name}' lacks ${lost.length} entries after ${count}`);
    }
    for (const [path, receipts] of this.receipts.streams) {
      const count = await this.#readStream(cluster, path);
      const lost = receipts.slice(count).filter((receipt) => isDue(receipt, path));
      assert.equal(lost.length, 0, `stream ${path} lacks ${lost.length} messages after ${count}`);
    }
  }

  /** Returns how many entries were read. Each is compared on arrival, so a read that fails later is checked too. */
  #readLog(cluster: LedgerCluster, name: string, first = 0, limit = Infinity): Promise<number> {
    const receipts = this.receipts.logs.get(name) ?? [];
    return cluster.insist(async ({ client }) => {
      const log = logOf(client, name);
      const { end: to } = await log.end({ timeoutMs });
      const from = first === 0 ? 'start' : (receipts[first]?.offset ?? NaN);
      let count = 0;
      for await (const { offset, data } of log.read({ from, to, follow: true })) {
        if (name === '' && data.toString('latin1', 0, marker.length) !== marker) continue;
        const receipt = receipts[first + count];
        const place = `log '${name}' at ${offset}`;
        assertText(data.toString('latin1'), receipt, this.#sizes.entryBytes, place);
        assert.equal(offset, receipt?.offset, `${place} was acknowledged at ${receipt?.offset}`);
        if ((count += 1) === limit) break;
      }
      return count;
    });
  }

  #readStream(cluster: LedgerCluster, path: string, first = 0, limit = Infinity): Promise<number> {
    const receipts = this.receipts.streams.get(path) ?? [];
    const from = receipts[first - 1]?.offset;
    return cluster.insist(async ({ streams }) => {
      let count = 0;
      for await (const { messages } of streams.read<string>(path, from ? { from } : {})) {
        for (const message of messages) {
          const place = `message ${first + count} of stream ${path}`;
          assertText(message, receipts[first + count], this.#sizes.messageBytes, place);
          if ((count += 1) === limit) return count;
        }
      }
      return count;
    });
  }
}

function receiptOf<Offset>(client: Client, id: number, offset: Offset): Receipt<Offset> {
  return { id, offset, acknowledgedAtMs: client.environment.clock.wallMs() };
}

function logOf(client: Client, name: string): Client {
  return name === '' ? client : client.log(name);
}

/** Every part of the text depends on the ID. */
function textOf(id: number, bytes: number): string {
  return `${marker}${id} `.padEnd(bytes, createHash('sha256').update(`${id}`).digest('hex'));
}

function assertText(
  text: string,
  receipt: Receipt<unknown> | undefined,
  bytes: number,
  place: string,
): void {
  const expected = receipt === undefined ? 'the end' : `${marker}${receipt.id}`;
  assert.ok(
    receipt !== undefined && text === textOf(receipt.id, bytes),
    `${place} is '${text.slice(0, 20)}…' instead of ${expected}`,
  );
}
