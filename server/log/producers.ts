/**
 * The latest batches of every producer. They make retries exact: a batch that is sent again is found
 * here, and not appended twice.
 *
 * The table is a function of the log: the same on every node at the same offset, including which
 * producers have been forgotten. A new leader therefore answers a retry exactly as the old one would.
 */
import { hash } from 'node:crypto';
import type { BatchHeader, Digest, ProducerId } from '../../proto/batch.js';
import { batchEnd, noProducer } from '../../proto/batch.js';
import { assert, LogLogError } from '../../proto/errors.js';
import {
  producerBatchesMax,
  producerNameMsMin,
  producerNamesMax,
  producersMax,
} from '../../proto/limits.js';
import type { Acknowledgement, ProducerIdentity } from '../../proto/service.js';
import { asCount, asList, asText, malformed } from '../disk/json-file.js';

/** The fields that identify a producer's batch for deduplication. */
export interface ProducerBatch {
  readonly producer: ProducerId;
  readonly epoch: number;
  /** From 1 to 2^53 - 1. */
  readonly sequence: number;
  readonly digest: Digest;
}

export type Verdict =
  | { readonly type: 'order' }
  /** A retry, with the offsets of the original. */
  | { readonly type: 'duplicate'; readonly offset: number; readonly end: number }
  /** The log has later batches of the producer, but not this one: it was rejected before. */
  | { readonly type: 'skipped' }
  | { readonly type: 'reject'; readonly error: LogLogError };

/** Immutable: copies of the table share it. */
export interface Producer {
  /** Chosen by the writing process. A later session fences it. */
  readonly session: number;
  /** The offset of the `open` batch that began the session. */
  readonly epoch: number;
  readonly isNamed: boolean;
  /** When it wrote last, or was opened. */
  readonly timeMs: number;
  /** Its newest batch, which may belong to an earlier session. */
  readonly last: Acknowledgement | null;
  /**
   * The newest batches of this epoch, at most producerBatchesMax, ascending: sequence, offset, end and
   * the digest's first 48 bits of each. The table can hold half a million, and as objects they would take
   * three times the memory.
   */
  readonly recent: readonly number[];
}

const dayMs = 24 * 60 * 60 * 1000;

const numbersPerBatch = 4;
const numberBytes = Float64Array.BYTES_PER_ELEMENT;

const scratch = new Float64Array(numbersPerBatch * producerBatchesMax);
const scratchBytes = Buffer.from(scratch.buffer);

/** Encoded lazily during serialization, because encoding all producers at once would block the event loop. */
class SavedProducer {
  readonly #id: ProducerId;
  readonly #producer: Producer;

  constructor([id, producer]: readonly [ProducerId, Producer]) {
    this.#id = id;
    this.#producer = producer;
  }

  toJSON(): unknown {
    const { session, epoch, isNamed, timeMs, last, recent } = this.#producer;
    const place = last === null ? [] : [last.sequence, last.offset, last.end];
    // Binary encoding is 20 times faster than decimal digits.
    scratch.set(recent);
    const batches = scratchBytes.toString('base64', 0, recent.length * numberBytes);
    return [this.#id, session, epoch, isNamed, timeMs, place, batches];
  }
}

/** The id that a producer has in the log, derived from its name, or from its session if it has none. */
export function producerIdOf({ producer, session }: ProducerIdentity): ProducerId {
  const identity = producer === undefined ? `session ${session}` : `producer ${producer}`;
  return hash('sha256', identity).slice(0, noProducer.length);
}

export class Producers {
  /**
   * Ordered by each producer's newest batch, so the first is evicted next. Named and anonymous producers have
   * separate tables, so that short-lived clients never evict a named one.
   */
  readonly #named: Map<ProducerId, Producer>;
  readonly #unnamed: Map<ProducerId, Producer>;

  constructor(
    named: Iterable<readonly [ProducerId, Producer]> = [],
    unnamed: Iterable<readonly [ProducerId, Producer]> = [],
  ) {
    this.#named = new Map(named);
    this.#unnamed = new Map(unnamed);
  }

  get count(): number {
    return this.#named.size + this.#unnamed.size;
  }

  find(id: ProducerId): Producer | undefined {
    return this.#unnamed.get(id) ?? this.#named.get(id);
  }

  /** The ends of the named producers' newest batches that begin in this range. */
  namedEndingIn(from: number, to: number): number[] {
    return [...this.#named.values()].flatMap(({ last }) =>
      last !== null && last.offset >= from && last.offset < to ? last.end : [],
    );
  }

  /** Applies the next batch of the log. */
  apply(header: BatchHeader): void {
    const { producer: id } = header;
    if (id === noProducer) return;
    const producer = successor(this.find(id), header);
    const [table, countMax] = producer.isNamed
      ? [this.#named, producerNamesMax]
      : [this.#unnamed, producersMax];
    // Deleted and set again, the producer moves to the end of the map's order.
    table.delete(id);
    table.set(id, producer);
    if (table.size <= countMax) return;
    const [oldest] = table.keys();
    if (oldest !== undefined) table.delete(oldest);
  }

  /**
   * Why the log can remember no further name; undefined if it can. A leader asks before it opens a producer,
   * because `apply` evicts the oldest: a process whose name was forgotten would believe that it has written
   * nothing yet, and append everything again.
   */
  nameProblem(nowMs: number): LogLogError | undefined {
    const [oldest] = this.#named.values();
    const isFull = this.#named.size >= producerNamesMax;
    if (!isFull || oldest === undefined || nowMs - oldest.timeMs >= producerNameMsMin) {
      return undefined;
    }
    const reason =
      `the producer table is full: ${producerNamesMax} named producers have written in the last ` +
      `${producerNameMsMin / dayMs} days; reuse an existing name, or write without one`;
    return new LogLogError('RESOURCE_EXHAUSTED', reason, { retry: 'no', limit: producerNamesMax });
  }

  /** Decides whether a batch is new, a retry, or must be rejected, given the batches applied so far. */
  decide(batch: ProducerBatch): Verdict {
    const producer = this.current(batch.producer, batch.epoch);
    if (producer instanceof LogLogError) return { type: 'reject', error: producer };
    return decideSequence(producer.recent, batch);
  }

  /** The producer, or why it can write nothing more in this epoch. */
  current(id: ProducerId, epoch: number): Producer | LogLogError {
    const producer = this.find(id);
    // An earlier attempt may have been appended before the producer expired or was fenced.
    const extras = { outcome: 'unknown' } as const;
    if (producer === undefined || epoch > producer.epoch) {
      const reason = `epoch ${epoch} of this producer has expired; start a new session`;
      return new LogLogError('PRODUCER_EXPIRED', reason, extras);
    }
    if (epoch === producer.epoch) return producer;
    const reason = `a newer session of this producer began at offset ${producer.epoch}`;
    return new LogLogError('EPOCH_FENCED', reason, extras);
  }

  /** Whether a batch is in the log, or can no longer be appended. */
  isPast({ producer: id, epoch, sequence }: Omit<ProducerBatch, 'digest'>): boolean {
    const producer = this.find(id);
    if (producer === undefined || epoch > producer.epoch) return false;
    return epoch < producer.epoch || sequence <= lastSequence(producer.recent);
  }

  /**
   * The smallest table to which a past range of the log can be applied, given the first batch of each producer in that range.
   * It is a subset of the table of that time, so it evicts no producer that the range still needs. Undefined if this table
   * cannot tell whether one of them had a name.
   */
  before(firstBatches: readonly BatchHeader[]): Producers | undefined {
    const earlier = new Producers();
    for (const { kind, producer: id, epoch, timeMs } of firstBatches) {
      if (kind === 'open') continue;
      if (this.find(id) === undefined && this.#named.size >= producerNamesMax) return undefined;
      const isNamed = this.#named.has(id);
      const producer = { session: 0, epoch, isNamed, timeMs, last: null, recent: [] };
      (isNamed ? earlier.#named : earlier.#unnamed).set(id, producer);
    }
    return earlier;
  }

  clone(): Producers {
    return new Producers(this.#named, this.#unnamed);
  }

  toJson(): unknown {
    return [...this.#named, ...this.#unnamed].map((entry) => new SavedProducer(entry));
  }

  /** Throws DATA_CORRUPT for what toJson did not write. */
  static fromJson(value: unknown): Producers {
    const all = asList(value, 'the producer table').map(producerFromJson);
    const [named, unnamed] = [true, false].map((isNamed) =>
      all.filter(([, producer]) => producer.isNamed === isNamed),
    );
    return new Producers(named, unnamed);
  }
}

function successor(before: Producer | undefined, header: BatchHeader): Producer {
  const { kind, sequence, offset, timeMs } = header;
  if (kind === 'open') {
    const last = before?.last ?? null;
    // Its body is the producer's name, if there is one.
    const isNamed = header.entryCount > 0;
    return { session: sequence, epoch: offset, isNamed, timeMs, last, recent: [] };
  }
  assert(before?.epoch === header.epoch, 'a batch belongs to an open epoch');
  assert(sequence > lastSequence(before.recent), "a producer's sequences rise");
  const end = batchEnd(header);
  // An array that grows by `push` would reserve as much again.
  const recent = before.recent
    .slice(-numbersPerBatch * (producerBatchesMax - 1))
    .concat(sequence, offset, end, shortened(header.digest));
  const { session, epoch, isNamed } = before;
  return { session, epoch, isNamed, timeMs, last: { sequence, offset, end }, recent };
}

function decideSequence(recent: readonly number[], { sequence, digest }: ProducerBatch): Verdict {
  if (sequence > lastSequence(recent)) return { type: 'order' };
  const [oldest = 0] = recent;
  if (sequence < oldest && recent.length === numbersPerBatch * producerBatchesMax) {
    const reason =
      `sequence ${sequence} is older than the last ${producerBatchesMax} batches of the producer; ` +
      'whether it was appended is unknown';
    return reused(reason, 'unknown');
  }
  for (let at = 0; at < recent.length; at += numbersPerBatch) {
    const [found, offset = 0, end = 0, original] = recent.slice(at, at + numbersPerBatch);
    if (found !== sequence) continue;
    if (original === shortened(digest)) return { type: 'duplicate', offset, end };
    return reused(`sequence ${sequence} was already used for a batch with other bytes`, 'none');
  }
  return { type: 'skipped' };
}

/** Enough of the digest to tell a retry from another batch. A forged collision would harm only the client itself. */
function shortened(digest: Digest): number {
  return Number.parseInt(digest.slice(0, 12), 16);
}

function reused(reason: string, outcome: 'none' | 'unknown'): Verdict {
  return { type: 'reject', error: new LogLogError('SEQUENCE_REUSED', reason, { outcome }) };
}

function lastSequence(recent: readonly number[]): number {
  return recent.at(-numbersPerBatch) ?? 0;
}

function producerFromJson(value: unknown): readonly [ProducerId, Producer] {
  const what = "a producer's";
  const [id, session, epoch, isNamed, timeMs, last, recent] = asList(value, 'a producer');
  if (typeof isNamed !== 'boolean') throw malformed(`${what} kind`, 'a boolean');
  const bytes = new Uint8Array(Buffer.from(asText(recent, `${what} batches`), 'base64'));
  if (bytes.length % (numberBytes * numbersPerBatch) !== 0) {
    throw malformed(`${what} batches`, 'a list of batches');
  }
  const [sequence, offset = 0, end = 0] = asList(last, `${what} last batch`).map((one) =>
    asCount(one, `${what} last batch`),
  );
  const producer = {
    session: asCount(session, `${what} session`),
    epoch: asCount(epoch, `${what} epoch`),
    isNamed,
    timeMs: asCount(timeMs, `${what} time`),
    last: sequence === undefined ? null : { sequence, offset, end },
    recent: [...new Float64Array(bytes.buffer)],
  };
  return [asText(id, `${what} id`), producer];
}
