/** A light workload for each feature. The first word of a recorded feature names the workload. */
import assert from 'node:assert/strict';
import type { Client } from '../../../client/client.js';
import { Machine } from '../../../machine/machine.js';
import { callOf } from '../../../records/service/record-client.js';
import { all, json } from '../../streams/simulated-streams.js';
import type { Caller } from './deployment.js';
import type { Feed, Recorder } from './recorder.js';

export const namedLog = 'named';
export const shardedPrefix = 'sharded/';

/** BullMQ's defaults for `lockDuration` and `drainDelay`. */
const jobLockMs = 30_000;
const jobWaitMs = 5000;

/** Writes the next number of a feed, and checks that it has taken effect once. */
export type Write = (count: number) => Promise<void>;

export interface Feature {
  readonly name: string;
  /** Whether its reader is a worker, which writes after each delivery and cannot share a feed. */
  readonly hasWorker?: true;
  openWriter(recorder: Recorder, caller: Caller, feed: Feed): Promise<Write>;
  /** Receives the feed until the end of the run. */
  follow(recorder: Recorder, caller: Caller, feed: Feed): Promise<unknown>;
}

function logFeature(name: string, logOf: (caller: Caller) => Client): Feature {
  const countsIn = (data: Buffer, feed: Feed): number[] => {
    const [writer, count] = data.toString('latin1', 0, 40).split('=');
    return writer === feed.name ? [Number(count)] : [];
  };
  return {
    name,
    async openWriter(recorder, caller, feed) {
      const log = logOf(caller);
      return async (count) => {
        const { offset } = await recorder.time(
          caller,
          `${name} append`,
          log.append(`${feed.name}=${count}`),
        );
        feed.acknowledge(count);
        const entries = await recorder.time(
          caller,
          `${name} read`,
          all(log.read({ from: offset })),
        );
        assert.deepEqual(
          entries.flatMap(({ data }) => countsIn(data, feed)),
          [count],
        );
      };
    },
    async follow(_recorder, caller, feed) {
      const receive = feed.subscribe(caller, `${name} follow`);
      for await (const { data } of logOf(caller).read({ follow: true }))
        countsIn(data, feed).forEach(receive);
    },
  };
}

function streamFeature(name: string): Feature {
  return {
    name,
    async openWriter(recorder, caller, feed) {
      const { streams } = caller;
      const path = `${name}/${feed.name}`;
      await streams.create(path, json);
      let from: string | undefined;
      return async (count) => {
        await recorder.time(caller, `${name} append`, streams.append(path, [count]));
        feed.acknowledge(count);
        const chunks = await recorder.time(
          caller,
          `${name} read`,
          all(streams.read(path, { from })),
        );
        assert.deepEqual(
          chunks.flatMap(({ messages }) => messages),
          [count],
        );
        from = chunks.at(-1)?.nextOffset;
      };
    },
    async follow(_recorder, caller, feed) {
      const receive = feed.subscribe(caller, `${name} follow`);
      for await (const { messages } of caller.streams.read<number>(`${name}/${feed.name}`, {
        follow: true,
      }))
        messages.forEach(receive);
    },
  };
}

const group: Feature = {
  name: 'group',
  hasWorker: true,
  async openWriter(recorder, caller, feed) {
    const path = `group/${feed.name}/work`;
    await caller.streams.create(path, json);
    return async (count) => {
      await recorder.time(caller, 'stream append', caller.streams.append(path, [count]));
      feed.acknowledge(count);
    };
  },
  follow(recorder, caller, feed) {
    // A delivery is repeated only if its lease was lost.
    const receive = feed.subscribe(caller, 'group delivery');
    const onError = (error: unknown) => recorder.fail(caller, 'group delivery', error);
    const options = { prefix: `group/${feed.name}/`, onError };
    return caller.streams.consume<number>(feed.name, options, ({ messages }) =>
      messages.forEach(receive),
    );
  },
};

const keys: Feature = {
  name: 'key',
  async openWriter(recorder, caller, feed) {
    const key = `${feed.name}/count`;
    return async (count) => {
      if (count % 3 === 2) await recorder.time(caller, 'key set', caller.keys.set(key, count));
      else await recorder.time(caller, 'key increment', caller.keys.increment(key));
      feed.acknowledge(count);
      assert.equal((await recorder.time(caller, 'key get', caller.keys.get(key)))?.value, count);
    };
  },
  async follow(_recorder, caller, feed) {
    const receive = feed.subscribe(caller, 'key watch', { maySkip: true });
    for await (const { value } of caller.keys.watch(`${feed.name}/`)) receive(Number(value));
  },
};

const jobs: Feature = {
  name: 'job',
  hasWorker: true,
  async openWriter(recorder, caller, feed) {
    return async (count) => {
      const ids = await recorder.time(
        caller,
        'job add',
        caller.add({ queue: `bull:${feed.name}` }),
      );
      assert.deepEqual(ids, [String(count)]);
      feed.acknowledge(count);
    };
  },
  async follow(recorder, caller, feed) {
    const receive = feed.subscribe(caller, 'job delivery');
    const { clock } = caller;
    const queue = `bull:${feed.name}`;
    for (let turn = 1; ; turn += 1) {
      const token = `worker:${turn}`;
      const claim = { queue, worker: { token, lockMs: jobLockMs }, nowMs: clock.wallMs() };
      const { claimed } = await recorder.time(caller, 'job claim', caller.read('claim', claim));
      if (claimed !== undefined) {
        const { id } = claimed;
        receive(Number(id));
        const ending = { state: 'completed', returnValue: '1', keep: { count: 0 } } as const;
        const finish = { queue, id, token, nowMs: clock.wallMs(), ...ending };
        await recorder.time(
          caller,
          'job finish',
          caller.write('finish', finish, caller.jobs.workers),
        );
        continue;
      }
      const timeout = new AbortController();
      const timer = clock.after(jobWaitMs, () => timeout.abort());
      await caller.jobs.wait(callOf('awaitJob', { queue, knownDueMs: 0 }), queue, timeout.signal);
      timer.cancel();
    }
  },
};

const machines = new WeakMap<Caller, Promise<Machine<number>>>();

/** The caller's replica of a machine that counts each command. */
function machineOf(caller: Caller): Promise<Machine<number>> {
  const opened =
    machines.get(caller) ??
    Machine.open<number>(caller.client, {
      name: 'counters',
      apply({ command, store }) {
        const count = (store.get<number>(command.toString()) ?? 0) + 1;
        store.set(command.toString(), count);
        return count;
      },
    });
  machines.set(caller, opened);
  return opened;
}

const machine: Feature = {
  name: 'machine',
  async openWriter(recorder, caller, feed) {
    const replica = await machineOf(caller);
    return async (count) => {
      assert.equal(await recorder.time(caller, 'machine submit', replica.submit(feed.name)), count);
      feed.acknowledge(count);
      await recorder.time(caller, 'machine barrier', replica.barrier());
    };
  },
  async follow(_recorder, caller, feed) {
    const receive = feed.subscribe(caller, 'machine watch', { maySkip: true });
    const replica = await machineOf(caller);
    const changes = replica.watch();
    let last = 0;
    do {
      const count = replica.store.get<number>(feed.name) ?? 0;
      if (count !== last) receive((last = count));
    } while ((await changes.next()).done !== true);
  },
};

export const features: readonly Feature[] = [
  logFeature('log', ({ client }) => client),
  logFeature(namedLog, ({ client }) => client.log(namedLog)),
  streamFeature('stream'),
  streamFeature('sharded'),
  group,
  keys,
  jobs,
  machine,
];
