/** The saved positions of a stream's named consumers. They are removed with the stream's data. */
import type { KeyValues } from '../../machine/store/key-values.js';
import { Rejected } from './rejected.js';
import type { Point } from './stamps.js';
import type { ConsumerCommand } from './stream-command.js';
import { dataPrefix } from './stream-record.js';

/** The most consumers that one stream can have. */
export const consumersMax = 1000;

const consumerPrefix = (id: number): string => `${dataPrefix(id)}#`;

/** The check is stored, because the data at the position may be trimmed later. */
type Saved = number | readonly [position: number, check: number];

function pointIn(saved: Saved): Point {
  return typeof saved === 'number' ? { position: saved } : { position: saved[0], check: saved[1] };
}

export function consumerPoint(store: KeyValues, id: number, name: string): Point | undefined {
  const saved = store.get<Saved>(consumerPrefix(id) + name);
  return saved === undefined ? undefined : pointIn(saved);
}

export function consumersOf(store: KeyValues, id: number): [name: string, point: Point][] {
  const prefix = consumerPrefix(id);
  const entries = [...store.entries<Saved>({ prefix })];
  return entries.map(([key, saved]) => [key.slice(prefix.length), pointIn(saved)]);
}

export function applyConsumer(store: KeyValues, command: ConsumerCommand): void {
  const { id, name, position, check } = command;
  const key = consumerPrefix(id) + name;
  if (position === undefined) return store.delete(key);
  if (!store.has(key) && consumersOf(store, id).length >= consumersMax) {
    throw new Rejected(
      'STREAM_CONFLICT',
      `the stream has reached its limit of ${consumersMax} consumers; remove one`,
    );
  }
  store.set(key, (check === undefined ? position : [position, check]) satisfies Saved);
}
