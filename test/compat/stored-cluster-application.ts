/**
 * An application that interleaves its entries with every kind of machine in the default log, and with a machine of its
 * own in a named log.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { Queue } from 'bullmq';
import type { Test } from 'tap';
import { quiet } from '../../common/logger.js';
import type { Client, Command, LogLog, Machine } from '../../index.js';
import { application } from '../records/application.js';
import { all } from '../streams/simulated-streams.js';
import { until } from '../support/embedded-cluster.js';
import { billing, storeBillingGroup } from './billing-group.js';
import type { Release } from './releases.js';
import { current, withBullmq } from './releases.js';
import { patient } from './shop.js';
import { appendEntry, ownEntriesOf } from './stored-cluster-entries.js';

/** The logs that have both entries and a machine. The default log has the empty name. */
const sharedLogs = ['', 'ledger'];
/** `rooms/` is sharded. */
const paths = ['chat', 'rooms/1', 'rooms/2', 'rooms/3'];
const messageBytes = 10_000;

interface SharedLog {
  /** Fingerprints, which include the offsets. */
  readonly entries: string[];
  /** The position of the consumer `reader`. */
  cursor: number | undefined;
  /** The offset of each command, as the machine has stored it. */
  readonly commands: number[];
}

interface Stream {
  /** The round of each message. */
  readonly rounds: number[];
  /** The offset after each message. */
  readonly offsets: string[];
  /** The position of the consumer `reader`. */
  position: string | undefined;
}

/** What was acknowledged to the application. */
export interface Contents {
  readonly logs: Record<string, SharedLog>;
  readonly streams: Record<string, Stream>;
  readonly keys: Record<string, { readonly value: unknown; readonly version: number }>;
  /** The data of each unfinished job, by its ID. */
  readonly jobs: Record<string, unknown>;
  /** The fence of the lock `round` in each round. */
  readonly fences: number[];
}

export function emptyContents(): Contents {
  return { logs: {}, streams: {}, keys: {}, jobs: {}, fences: [] };
}

function recordOffset({ offset, store }: Command): number {
  store.set('offsets', [...(store.get<number[]>('offsets') ?? []), offset]);
  return offset;
}

/** Follows the upgrade step: the error names the log to which the machines have moved. */
async function movedFrom(client: Client, log: string): Promise<string> {
  const name = `${log}._machines`;
  const opening = current.library.Machine.open(client.log(log), { name: 'balances', apply() {} });
  await assert.rejects(opening, ({ message }: Error) => message.includes(`client.log('${name}')`));
  return name;
}

export class MixedApplication implements AsyncDisposable {
  readonly loglog: LogLog;
  /** The number of commands that this instance's machines have applied themselves. */
  applyCalls = 0;
  readonly #queue: Queue;
  readonly #close: () => Promise<void>;
  /** By the name of their log. */
  readonly #machines = new Map<string, Machine<number>>();

  private constructor(loglog: LogLog, queue: Queue, close: () => Promise<void>) {
    this.loglog = loglog;
    this.#queue = queue;
    this.#close = close;
  }

  /** Creates the logs, streams and groups in a new cluster. The group `billing` has one parked stream. */
  static async install({ library }: Release, cluster: readonly string[]): Promise<void> {
    await using loglog = await library.open({ cluster, handleSignals: false, logger: quiet });
    const { client, streams } = loglog;
    await client.logs.create('ledger', patient);
    await streams.shard('rooms/', { logs: 2 });
    await library.Streams.enableTiering(client);
    for (const path of paths) await streams.create(path, { contentType: 'application/json' });
    await storeBillingGroup(streams);
  }

  /** The stores of the application's machines are in `directory`. */
  static async open(
    t: Test,
    release: Release,
    cluster: readonly string[],
    directory: string,
  ): Promise<MixedApplication> {
    const options = { cluster, logger: quiet };
    const { loglog, queue, close } = await application(t, options, await withBullmq(release));
    const app = new MixedApplication(loglog, queue(), close);
    try {
      await app.#openMachines(release, directory);
    } catch (error) {
      await app[Symbol.asyncDispose]();
      throw error;
    }
    return app;
  }

  async #openMachines(release: Release, directory: string): Promise<void> {
    for (const log of sharedLogs) {
      const name = log === '' ? 'audit' : 'balances';
      const isMoved = log !== '' && release === current;
      const machine = await release.library.Machine.open(
        this.#log(isMoved ? await movedFrom(this.loglog.client, log) : log),
        {
          name,
          directory: join(directory, name),
          snapshotBytes: 64 * 1024,
          apply: (command: Command) => {
            this.applyCalls++;
            return recordOffset(command);
          },
        },
      );
      this.#machines.set(log, machine);
    }
  }

  #log(name: string): Client {
    return name === '' ? this.loglog.client : this.loglog.client.log(name);
  }

  /** Writes once to everything, and records in `written` what was acknowledged. */
  async write(written: Contents): Promise<void> {
    const { keys, locks, streams } = this.loglog;
    const round = written.fences.length;
    for (const [name, machine] of this.#machines) {
      const log = (written.logs[name] ??= { entries: [], cursor: undefined, commands: [] });
      log.cursor = await appendEntry(this.#log(name), log.entries);
      log.commands.push(await machine.submit(`command ${round}`));
      await this.#log(name).cursor('reader').save(log.cursor);
    }
    for (const path of paths) {
      const stream = (written.streams[path] ??= { rounds: [], offsets: [], position: undefined });
      const { nextOffset } = await streams.append(path, [`${round}`.padEnd(messageBytes)]);
      await streams.consumer(path, 'reader').save(nextOffset);
      stream.rounds.push(round);
      stream.offsets.push(nextOffset);
      stream.position = nextOffset;
    }
    for (const key of ['latest', `round/${round}`]) {
      const expect = written.keys[key]?.version ?? null;
      const { version } = await keys.set(key, { round }, { expect });
      written.keys[key] = { value: { round }, version };
    }
    await keys.set('deleted', round);
    await keys.delete('deleted');
    const options = [{}, { priority: 3 }, { delay: 3_600_000 }][round % 3];
    const { id = '' } = await this.#queue.add('job', { round }, options);
    written.jobs[id] = { round };
    written.fences.push(await locks.request('round', ({ fence }) => fence));
  }

  /** Reads everything but the fences, which only a later holder can check. */
  async read(): Promise<Omit<Contents, 'fences'>> {
    const { logs, streams, keys, jobs } = emptyContents();
    for (const [name, machine] of this.#machines) {
      await machine.barrier();
      logs[name] = {
        entries: await ownEntriesOf(this.#log(name)),
        cursor: await this.#log(name).cursor('reader').position(),
        commands: machine.store.get<number[]>('offsets') ?? [],
      };
    }
    for (const path of paths) streams[path] = await this.#readStream(path);
    for await (const { key, value, version } of this.loglog.keys.list())
      keys[key] = { value, version };
    for (const { id = '', data } of await this.#queue.getJobs([
      'waiting',
      'prioritized',
      'delayed',
    ]))
      jobs[id] = data;
    return { logs, streams, keys, jobs };
  }

  async #readStream(path: string): Promise<Stream> {
    const { streams } = this.loglog;
    const chunks = await all(streams.read<string>(path, { perAppend: true }));
    return {
      rounds: chunks.flatMap(({ messages }) => messages.map(Number)),
      offsets: chunks.map(({ nextOffset }) => nextOffset),
      position: await streams.consumer(path, 'reader').position(),
    };
  }

  /** Retries the parked stream of `billing`, and returns the two deliveries that are then due. */
  async finishBilling(): Promise<string[]> {
    const { streams } = this.loglog;
    await streams.groups.retry('billing');
    const delivered: string[] = [];
    const worker = await streams.consume('billing', billing, ({ data }) =>
      delivered.push(data.toString()),
    );
    await until('the deliveries', () => delivered.length >= 2);
    await worker.close();
    return delivered.toSorted();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const machine of this.#machines.values()) await machine.close();
    await this.#close();
  }
}
