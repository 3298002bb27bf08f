/** Producers number their appends, so that a retry is recognized. The store has the last sequence of each. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { Rejected } from './rejected.js';
import type { ProducerRequest, StreamRecord } from './stream-record.js';
import { dataPrefix } from './stream-record.js';

/** The most producers that a stream remembers. Beyond it, those that appended least recently are evicted. */
export const producersMax = 1000;

/** Producers are evicted in batches of this size, because finding the oldest requires a scan of all. */
const forgottenAtOnce = producersMax / 10;

/** A producer that has been idle for longer is treated as new. */
const silenceMsMax = 7 * 24 * 60 * 60 * 1000;

interface Last {
  readonly epoch: number;
  readonly sequence: number;
  readonly timeMs: number;
}

const producersPrefix = (id: number) => `${dataPrefix(id)}=`;
const producerKey = (id: number, producer: string) => `${producersPrefix(id)}${producer}`;

function lastOf(
  store: KeyValues,
  stream: StreamRecord,
  producer: string,
  timeMs: number,
): Last | undefined {
  const last = store.get<Last>(producerKey(stream.id, producer));
  return last !== undefined && timeMs - last.timeMs < silenceMsMax ? last : undefined;
}

/** The next expected sequence in this epoch; undefined if the epoch is stale. */
export function expectedSequence(
  store: KeyValues,
  stream: StreamRecord,
  { id, epoch }: ProducerRequest,
  timeMs: number,
): number | undefined {
  const last = lastOf(store, stream, id, timeMs);
  if (last === undefined || epoch > last.epoch) return 0;
  return epoch === last.epoch ? last.sequence + 1 : undefined;
}

/** True if the request is a duplicate. Throws if its epoch is stale or its sequence is out of order. */
export function isRepeated(
  store: KeyValues,
  stream: StreamRecord,
  producer: ProducerRequest,
  timeMs: number,
): boolean {
  const { epoch, sequence } = producer;
  const last = lastOf(store, stream, producer.id, timeMs);
  const expected = expectedSequence(store, stream, producer, timeMs);
  if (expected === undefined) {
    const message = `producer epoch ${epoch} is stale: the current epoch is ${last?.epoch}`;
    throw new Rejected('EPOCH_FENCED', message, { producer: { epoch: last?.epoch ?? 0 } });
  }
  if (sequence < expected) return true;
  if (sequence === expected) return false;
  if (last !== undefined && epoch > last.epoch) {
    throw new Rejected(
      'INVALID_ARGUMENT',
      `a new producer epoch must start with sequence 0, got ${sequence}`,
    );
  }
  const message = `expected producer sequence ${expected}, got ${sequence}; send the missing appends first`;
  throw new Rejected('STREAM_CONFLICT', message, { producer: { expected, received: sequence } });
}

/** The highest sequence of the producer that was applied. */
export function lastSequence(store: KeyValues, stream: StreamRecord, producer: string): number {
  return store.get<Last>(producerKey(stream.id, producer))?.sequence ?? 0;
}

/** Returns how many producers the stream has now. */
export function recordRequest(
  store: KeyValues,
  { id, producers }: StreamRecord,
  { id: producer, epoch, sequence }: ProducerRequest,
  timeMs: number,
): number {
  const key = producerKey(id, producer);
  const isNew = !store.has(key);
  const forgotten = isNew && producers >= producersMax ? forgetProducers(store, id) : 0;
  store.set(key, { epoch, sequence, timeMs } satisfies Last);
  return producers - forgotten + (isNew ? 1 : 0);
}

function forgetProducers(store: KeyValues, id: number): number {
  const all = [...store.entries<Last>({ prefix: producersPrefix(id) })];
  const oldest = all.sort(([, a], [, b]) => a.timeMs - b.timeMs).slice(0, forgottenAtOnce);
  for (const [key] of oldest) store.delete(key);
  return oldest.length;
}
