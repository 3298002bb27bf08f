/** The saved positions of a stream's named consumers. They are removed with the stream's data. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { Rejected } from './rejected.js';
import type { ConsumerCommand } from './stream-command.js';
import { dataPrefix } from './stream-record.js';

/** The most consumers that one stream can have. */
export const consumersMax = 1000;

const consumerPrefix = (id: number): string => `${dataPrefix(id)}#`;

export function consumerPosition(store: KeyValues, id: number, name: string): number | undefined {
  return store.get<number>(consumerPrefix(id) + name);
}

export function consumersOf(store: KeyValues, id: number): [name: string, position: number][] {
  const prefix = consumerPrefix(id);
  return [...store.entries<number>({ prefix })].map(([key, at]) => [key.slice(prefix.length), at]);
}

export function applyConsumer(store: KeyValues, { id, name, position }: ConsumerCommand): void {
  const key = consumerPrefix(id) + name;
  if (position === undefined) return store.delete(key);
  if (!store.has(key) && consumersOf(store, id).length >= consumersMax) {
    throw new Rejected(
      'STREAM_CONFLICT',
      `the stream has reached its limit of ${consumersMax} consumers; remove one`,
    );
  }
  store.set(key, position);
}
