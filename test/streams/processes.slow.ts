/** Streams on three processes that are killed, seen by the protocol's own client. */
import { setTimeout as sleep } from 'node:timers/promises';
import { DurableStream, IdempotentProducer, stream } from '@durable-streams/client';
import t from 'tap';
import type { Client, ClusterStatus } from '../../index.js';
import { connect } from '../../index.js';
import { hasLeader, untilStatus } from '../../cli/serve/local-cluster.js';
import { sized } from '../support/sizes.js';
import { StreamsProcesses } from './streams-processes.js';
import { machineLog } from '../support/machine-log.js';

const messages = sized(500, 5000);
const pauseMs = 500;
const timeoutMs = 60_000;

/** A copy of the streams is written into the log after 64 MiB, and the log may begin there. */
const fillBytes = 8 * 2 ** 20;
const fills = 9;

interface Listed {
  readonly path: string;
  readonly nextOffset: string;
}

/** As in docs/guide/streams.md: the client repeats no request whose connection broke. */
const persistentFetch: typeof fetch = async (url, request) => {
  for (;;) {
    const response = await fetch(url, request).catch(() => undefined);
    if (response !== undefined && response.status < 500) return response;
    await sleep(100);
  }
};

async function leaderOf(client: Client): Promise<string> {
  const { leader } = await untilStatus(client, hasLeader, { timeoutMs, what: 'an election' });
  return leader ?? '';
}

const retention = ['--segment-bytes', '1048576', '--retain-bytes', '4MiB'];
const processes = await StreamsProcesses.start(t, 3, retention);
const client = await connect(processes.addresses);
t.teardown(() => client.close());

t.test(
  'nothing is lost or repeated when a leader is killed, and when its data is gone',
  async (t) => {
    const errors: Error[] = [];
    const producers = await Promise.all(
      processes.ids.map(async (id) => {
        const url = processes.url(id, `from-${id}`);
        const created = await DurableStream.create({ url, contentType: 'application/json' });
        const onError = (error: Error) => errors.push(error);
        const options = { lingerMs: 1, fetch: persistentFetch, onError };
        return new IdempotentProducer(created, 'test', options);
      }),
    );
    let isKilling = true;
    const killLeaders = async () => {
      for (const isWiped of [false, true]) {
        await sleep(pauseMs);
        const leader = await leaderOf(client);
        await processes.killNodes([leader]);
        if (isWiped) await processes.wipe(leader);
        await sleep(pauseMs);
        await processes.restart(leader);
      }
    };
    const killing = killLeaders().finally(() => (isKilling = false));
    let written = 0;
    while (isKilling || written < messages) {
      for (const producer of producers) producer.append(JSON.stringify(written));
      written += 1;
      if (written % 20 === 0) await sleep(20);
    }
    await killing;
    await Promise.all(producers.map((producer) => producer.flush()));
    t.same(errors, []);
    const expected = Array.from({ length: written }, (_, index) => index);
    for (const writer of processes.ids) {
      for (const reader of processes.ids) {
        const read = await stream({ url: processes.url(reader, `from-${writer}`), live: false });
        t.same(await read.json(), expected, `${reader} has what was written to ${writer}`);
      }
    }
  },
);

/** Every stream with where it ends, byte for byte. */
async function contentOf(id: string): Promise<Map<string, string>> {
  const response = await fetch(processes.url(id, ''));
  const { streams } = (await response.json()) as { streams: readonly Listed[] };
  const contents = streams.map(async ({ path, nextOffset }) => {
    const read = await stream({ url: processes.url(id, path), live: false });
    return [`${path} to ${nextOffset}`, await read.text()] as const;
  });
  return new Map(await Promise.all(contents));
}

t.test(
  'a node whose data is gone has streams that the log has lost the beginnings of',
  async (t) => {
    const [first = '', second = ''] = processes.ids;
    const expected = await contentOf(second);
    t.equal(expected.size, 3);
    const url = processes.url(second, 'large');
    const headers = { 'Content-Type': 'text/plain' };
    await fetch(url, { method: 'PUT', headers });
    for (let done = 0; done < fills; done += 1)
      await fetch(url, { method: 'POST', headers, body: Buffer.alloc(fillBytes, 'x') });
    await fetch(url, { method: 'DELETE' });
    const isTrimmed = ({ nodes }: ClusterStatus) =>
      nodes.every((node) => node.reachable && node.firstOffset > fillBytes);
    await untilStatus(machineLog(client), isTrimmed, { timeoutMs, what: 'trimming the log' });
    await processes.killNodes([first]);
    await processes.wipe(first);
    await processes.restart(first);
    t.same(await contentOf(first), expected);
  },
);
