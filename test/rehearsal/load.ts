/** Appends to every log and stream in the background, and remembers what was acknowledged. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Client } from '../../index.js';
import { Streams } from '../../index.js';
import { collect } from '../client/helpers.js';
import { json, messagesOf } from '../streams/simulated-streams.js';

export const logs = Array.from({ length: 8 }, (_, i) => `log${i + 1}`);

const paths = ['plain', 'chats/1', 'chats/2', 'chats/3', 'jobs/1'];
const marker = 'entry ';
const pauseMs = 300;
/** The first entries of each log fill enough segments for an eviction. */
const largeEntries = 6;
const attemptsMax = 30;

/** The numbers of the entries, by log name or stream path. The default log has an empty name. */
export type Acknowledged = Record<string, number[]>;

interface Connection {
  readonly client: Client;
  readonly streams: Streams;
}

export class Load {
  acknowledged: Acknowledged = Object.fromEntries(['', ...logs, ...paths].map((key) => [key, []]));
  readonly #connect: () => Promise<Client>;
  #lastId = 0;
  #running: Promise<void> | undefined;
  #isStopping = false;

  constructor(connect: () => Promise<Client>) {
    this.#connect = connect;
  }

  start(): void {
    this.#isStopping = false;
    this.#running ??= this.#write();
    // The failure is reported by `stop`.
    this.#running.catch(() => undefined);
  }

  /** Completes the round, so that no append has an unknown outcome. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    this.#running = undefined;
  }

  /** Throws unless every log and stream holds exactly what was acknowledged. The load must be stopped. */
  async check(): Promise<number> {
    for (const [key, ids] of Object.entries(this.acknowledged)) {
      let found: number[] = [];
      await this.#insisting(async (connection) => {
        found = await read(connection, key);
      });
      assert.deepEqual(found, ids, `the entries of '${key}'`);
    }
    return Object.values(this.acknowledged).flat().length;
  }

  async #write(): Promise<void> {
    const queue: { key: string; id: number }[] = [];
    const writeRounds = async (connection: Connection, onProgress: () => void): Promise<void> => {
      for (const path of paths) await connection.streams.create(path, json);
      do {
        if (queue.length === 0)
          for (const key of Object.keys(this.acknowledged)) queue.push({ key, id: ++this.#lastId });
        for (let next = queue[0]; next !== undefined; next = queue[0]) {
          const ids = this.acknowledged[next.key] ?? [];
          await append(connection, next.key, next.id, ids.length);
          ids.push(next.id);
          queue.shift();
          onProgress();
          if (ids.length > largeEntries) await sleep(pauseMs);
        }
      } while (!this.#isStopping);
    };
    await this.#insisting(writeRounds);
  }

  /** Repeats `work` with a new connection until it succeeds. */
  async #insisting(
    work: (connection: Connection, onProgress: () => void) => Promise<void>,
  ): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      try {
        await using client = await this.#connect();
        await using streams = await Streams.open(client, { replica: false });
        return await work({ client, streams }, () => (attempt = 1));
      } catch (error) {
        if (attempt === attemptsMax) throw error;
        await sleep(2000);
      }
    }
  }
}

/** Keys and producers make a repeated append exact. */
async function append(
  { client, streams }: Connection,
  key: string,
  id: number,
  sequence: number,
): Promise<void> {
  const text = `${marker}${id}`.padEnd(sequence < largeEntries ? 40_000 : 3000);
  const producer = { id: 'load', epoch: 0, sequence };
  if (paths.includes(key)) await streams.append(key, [text], { producer });
  else await (key === '' ? client : client.log(key)).append(text, { key: String(id) });
}

async function read({ client, streams }: Connection, key: string): Promise<number[]> {
  const idOf = (text: string): number => Number(text.slice(marker.length, 20));
  if (paths.includes(key)) return (await messagesOf(streams.read<string>(key))).map(idOf);
  const log = key === '' ? client : client.log(key);
  const { end: to } = await log.end();
  const entries = await collect(
    log.read({ to, follow: true, signal: AbortSignal.timeout(60_000) }),
  );
  return entries
    .map(({ data }) => data.toString('latin1', 0, 20))
    .filter((text) => text.startsWith(marker))
    .map(idOf);
}
