/**
 * The share of keys and jobs in an erasure. A deleted job leaves its ID, name and result in the events of its queue, and the
 * stored outcomes of a session may have IDs and the values of counters. Expired records await the sweep.
 */
import { sleep } from '../../common/call-scope.js';
import type { Clock, RandomSource } from '../../common/clock.js';
import type { Erasable } from '../../host/erasure.js';
import { LogLogError } from '../../proto/errors.js';
import { batchedCall, encodeCommand } from '../command.js';
import { nextSweepMs } from '../core/expiry.js';
import type { Outcome } from '../core/refusal.js';
import { prefixes } from '../core/store-keys.js';
import type { SessionRecord } from '../operations-erasure.js';
import type { StoredEvent } from '../jobs/state/event-results.js';
import type { EventId } from '../jobs/state/event-ring.js';
import { chunkAt } from '../jobs/state/event-ring.js';
import { Queues } from '../jobs/state/queue.js';
import { sessionMs } from '../machine.js';
import type { Call } from '../operations.js';
import type { RecordReplica } from './record-replica.js';

/** Events and outcomes are erased only at this age, so that connected readers and retrying callers have received them. */
export const ageMsMin = 5000;

const keysPerTurn = 100;
const callsPerCommand = 100;

interface Environment {
  readonly clock: Clock;
  readonly random: RandomSource;
}

interface FoundEvent {
  readonly chunk: EventId;
  readonly number: number;
}

export function erasableRecords(replica: RecordReplica, environment: Environment): Erasable {
  return {
    machine: replica.machine,
    purge: (signal) => new RecordPurge(replica, environment, signal).run().then(() => ({})),
  };
}

class RecordPurge {
  readonly #replica: RecordReplica;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #session: string;
  #sequence = 0;
  /** The monotonic time at which everything in the state at the start has the minimum age. */
  #agedMs = 0;

  constructor(replica: RecordReplica, { clock, random }: Environment, signal: AbortSignal) {
    this.#replica = replica;
    this.#clock = clock;
    this.#signal = signal;
    this.#session = random.bytes(12).toString('base64url');
  }

  async run(): Promise<void> {
    await this.#write([]);
    const start = this.#replica.reading(0);
    const { steadyMs, timeMs, leaseTimeMs, root } = start;
    this.#agedMs = this.#clock.monotonicMs() + ageMsMin;
    while (nextSweepMs(this.#replica.reading(0)) <= steadyMs) await this.#write([]);
    for await (const key of this.#keysUnder(prefixes.queueByName)) {
      const queue = key.slice(prefixes.queueByName.length);
      const found = await this.#eventsOfDeletedJobs(queue, root.event);
      const newestMs = found.reduce((newest, { chunk }) => Math.max(newest, chunk.timeMs), 0);
      await this.#erase(eventCalls(queue, found), timeMs - newestMs);
    }
    const calls: Call[] = [];
    let ageMs = Infinity;
    for await (const key of this.#keysUnder(prefixes.session)) {
      const record = this.#replica.reading(0).record<SessionRecord>(key);
      const writtenMs = (record?.untilMs ?? 0) - sessionMs;
      if (record === undefined || writtenMs > leaseTimeMs || !record.outcomes.some(hasText))
        continue;
      const session = key.slice(prefixes.session.length);
      calls.push(['eraseOutcomes', { session, sequence: record.sequence }]);
      ageMs = Math.min(ageMs, leaseTimeMs - writtenMs);
    }
    await this.#erase(calls, ageMs);
  }

  /** The events up to `numberMax` whose job is gone, or has been followed by another with the same ID. */
  async #eventsOfDeletedJobs(name: string, numberMax: number): Promise<FoundEvent[]> {
    const queueNow = () => new Queues(this.#replica.reading(0)).get(name);
    const found: FoundEvent[] = [];
    const ofLiveJobs = new Map<string, FoundEvent[]>();
    const prefix = queueNow().key('events');
    for await (const key of this.#keysUnder(prefix)) {
      const queue = queueNow();
      // The sweep removes the events of a queue that was obliterated meanwhile.
      if (queue.key('events') !== prefix) break;
      const { count, ...chunk } = chunkAt(queue, key);
      const events = JSON.parse(queue.transaction.text(key) ?? '[]') as StoredEvent[];
      for (const [index, [type, field, id]] of events.entries()) {
        if (field !== 'jobId' || typeof id !== 'string') continue;
        const number = chunk.number - count + 1 + index;
        const earlier = ofLiveJobs.get(id) ?? [];
        if (type === 'added') for (const event of earlier.splice(0)) found.push(event);
        if (number > numberMax) continue;
        if (queue.find(id) === undefined) found.push({ chunk, number });
        else ofLiveJobs.set(id, earlier).get(id)?.push({ chunk, number });
      }
    }
    return found;
  }

  /** `ageMs` is the age that the newest of these remnants had at the start. */
  async #erase(calls: readonly Call[], ageMs: number): Promise<void> {
    if (calls.length === 0) return;
    const waitMs = this.#agedMs - ageMs - this.#clock.monotonicMs();
    if (waitMs > 0) await sleep(this.#clock, Math.ceil(waitMs), this.#signal);
    for (let at = 0; at < calls.length; at += callsPerCommand)
      await this.#write(calls.slice(at, at + callsPerCommand));
  }

  /** Every command also sweeps. */
  async #write(calls: readonly Call[]): Promise<void> {
    this.#signal.throwIfAborted();
    this.#sequence += 1;
    const command = encodeCommand(this.#session, this.#sequence, calls.map(batchedCall));
    const reply = await this.#replica.write(command, undefined);
    if ('noSpace' in reply) throw new LogLogError('RESOURCE_EXHAUSTED', reply.noSpace);
    for (const outcome of reply.outcomes)
      if (outcome.refused !== undefined) throw new LogLogError('UNAVAILABLE', outcome.detail);
  }

  /** The state changes between two keys. */
  async *#keysUnder(prefix: string): AsyncGenerator<string, void> {
    let key: string | undefined;
    for (let count = 1; (key = this.#replica.reading(0).nextKey(prefix, key)); count += 1) {
      yield key;
      if (count % keysPerTurn === 0) await new Promise<void>((go) => this.#clock.soon(go));
      this.#signal.throwIfAborted();
    }
  }
}

function eventCalls(queue: string, found: readonly FoundEvent[]): Call[] {
  const chunks = new Map<EventId, number[]>();
  for (const { chunk, number } of found) chunks.set(chunk, [...(chunks.get(chunk) ?? []), number]);
  return Array.from(chunks, ([chunk, numbers]) => ['eraseEvents', { queue, chunk, numbers }]);
}

function hasText(outcome: Outcome): boolean {
  return outcome.refused === undefined ? containsText(outcome.value) : outcome.detail !== '';
}

function containsText(value: unknown): boolean {
  if (typeof value === 'string') return true;
  return typeof value === 'object' && value !== null && Object.values(value).some(containsText);
}
