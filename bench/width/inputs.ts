/** Deterministic inputs of uneven size, with text that is not ASCII and that needs escaping. */
import { hash } from 'node:crypto';
import type { Checkpoint } from '../../index.js';

export interface Order {
  readonly id: string;
  readonly customer: string;
  readonly note: string;
  readonly lines: readonly { readonly item: string; readonly price: number }[];
}

const words = [
  'tea',
  'crème brûlée',
  '"gift"',
  '緑茶',
  'by\nFriday',
  '🎉',
  'C:\\orders',
  'delivery',
];

/** Returns an order of 100 B to 1 kB, about 300 B on average. */
export function order(index: number): Order {
  const id = hash('sha1', String(index));
  const digit = (at: number): number => Number.parseInt(id.charAt(at), 16);
  const word = (at: number): string => words[digit(at) % words.length] ?? '';
  return {
    id,
    customer: `customer-${index % 997}`,
    note: Array.from({ length: digit(0) }, (_, at) => word(at)).join(' '),
    lines: Array.from({ length: (digit(1) * digit(2)) >> 4 }, (_, at) => ({
      item: word(at),
      price: digit(at) + 0.99,
    })),
  };
}

export function orders(count: number, first = 0): Order[] {
  return Array.from({ length: count }, (_, index) => order(first + index));
}

export function orderLines(count: number, first = 0): string[] {
  return orders(count, first).map((each) => JSON.stringify(each));
}

/** Calls `call` with each index below `count`, with `concurrency` calls in flight. */
export async function repeat(
  count: number,
  concurrency: number,
  call: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < count) await call(next++);
  };
  await Promise.all(Array.from({ length: concurrency }, run));
}

/** Throws unless a workload has done all of its work. */
export function checkCount(count: number, expected: number): void {
  if (count !== expected) throw new Error(`expected ${expected} results, got ${count}`);
}

export async function drain<Item>(
  items: AsyncIterable<Item>,
  expected: number,
  countOf: (item: Item) => number = () => 1,
): Promise<void> {
  let count = 0;
  for await (const item of items) count += countOf(item);
  checkCount(count, expected);
}

/** Leaves out the cost of a database. */
export function memoryCheckpoint(): Checkpoint<undefined> {
  let position: string | undefined;
  return {
    read: () => position,
    async transact(_key, expected, work) {
      if (expected !== position) return false;
      position = await work(undefined);
      return true;
    },
  };
}
