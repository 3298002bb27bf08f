/**
 * Counts `job.waitUntilFinished` as a call (keep-alive.ts). BullMQ asks the backend once whether the job has finished, and
 * then listens to a QueueEvents, so the end of the wait is inferred from the events. BullMQ does not report that a wait has
 * timed out, so a shutdown stops counting the waits when it ends the live readers.
 */
import { listenForAbort } from '../../../common/abort-listeners.js';
import { beginCall, endCall } from '../../../common/keep-alive.js';
import type { RecordClient } from '../../service/record-client.js';

/** Beyond this number, the oldest wait is no longer counted. */
const waitsMax = 10_000;

const finalEvents: ReadonlySet<unknown> = new Set(['completed', 'failed', 'removed']);

interface Wait {
  readonly queue: string;
  /** The connection of the job's queue. Closing it ends the wait. */
  readonly connection: object;
  readonly unlisten: () => void;
}

class AwaitedJobs {
  readonly #client: RecordClient;
  /** By the key of the job. */
  readonly #waits = new Map<string, Wait>();
  /** The queue of each QueueEvents, by its connection. */
  readonly #readers = new Map<object, string>();

  constructor(client: RecordClient) {
    this.#client = client;
  }

  addReader(connection: object, queue: string): void {
    this.#readers.set(connection, queue);
  }

  begin(connection: object, queue: string, jobId: string): void {
    const key = `${queue}:${jobId}`;
    const { following } = this.#client;
    if (this.#waits.has(key) || following.aborted) return;
    beginCall();
    const unlisten = listenForAbort(following, () => this.#end(key));
    this.#waits.set(key, { queue, connection, unlisten });
    if (this.#waits.size > waitsMax) this.#end(this.#waits.keys().next().value ?? key);
  }

  end(queue: string, jobId: string): void {
    this.#end(`${queue}:${jobId}`);
  }

  /** `event` is a name, followed by fields and their values. */
  onEvent(queue: string, event: readonly string[]): void {
    if (this.#waits.size > 0 && finalEvents.has(event[0]))
      this.end(queue, event[event.indexOf('jobId') + 1] ?? '');
  }

  onClosed(connection: object): void {
    this.#readers.delete(connection);
    if (this.#waits.size === 0) return;
    const readQueues = new Set(this.#readers.values());
    for (const [key, wait] of this.#waits)
      if (wait.connection === connection || !readQueues.has(wait.queue)) this.#end(key);
  }

  #end(key: string): void {
    this.#waits.get(key)?.unlisten();
    if (this.#waits.delete(key)) endCall();
  }
}

const byClient = new WeakMap<RecordClient, AwaitedJobs>();

export function awaitedJobsOf(client: RecordClient): AwaitedJobs {
  const jobs = byClient.get(client) ?? new AwaitedJobs(client);
  byClient.set(client, jobs);
  return jobs;
}
