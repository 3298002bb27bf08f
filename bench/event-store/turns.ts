/** The workloads of an event store. Each turn resolves with events per second. */
import type { EventStore, Group, Version } from './stores.js';

export const eventsPerOrder = 10;
export const writers = 20;
export const inFlight = 256;

/** About 100 bytes. */
export function eventOf(order: string, step: number): object {
  return {
    type: 'line-added',
    order,
    step,
    sku: `sku-${(step * 7919) % 10_007}`,
    quantity: 1 + step,
    note: 'leave at the door',
  };
}

/** Calls `work` from concurrent loops while `goesOn` is true. Returns the calls per second. */
export async function rateOf(
  loops: number,
  goesOn: (calls: number) => boolean,
  work: (loop: number, call: number) => Promise<unknown>,
): Promise<number> {
  const startMs = performance.now();
  let calls = 0;
  const run = async (_: unknown, loop: number): Promise<void> => {
    while (goesOn(calls)) await work(loop, calls++);
  };
  await Promise.all(Array.from({ length: loops }, run));
  return (1000 * calls) / (performance.now() - startMs);
}

export function during(seconds: number): () => boolean {
  const endMs = performance.now() + 1000 * seconds;
  return () => performance.now() < endMs;
}

let lastOrder = 0;

/** Each writer completes one order after another, and names the version that each event follows. */
export function conditionalTurn(store: EventStore, seconds: number): Promise<number> {
  const orders = new Map<number, { name: string; step: number; version: Version | null }>();
  return rateOf(writers, during(seconds), async (writer) => {
    const order = orders.get(writer) ?? { name: String((lastOrder += 1)), step: 0, version: null };
    const { name, step } = order;
    const version = await store.append('written', name, eventOf(name, step), order.version);
    if (step + 1 === eventsPerOrder) orders.delete(writer);
    else orders.set(writer, { name, step: step + 1, version });
  });
}

/** Writes one event to each open order in turn. */
export async function fill(
  store: EventStore,
  group: Group,
  orders: number,
  open: number,
  steps: number,
): Promise<void> {
  for (let first = 0; first < orders; first += open) {
    const count = Math.min(open, orders - first);
    for (let step = 0; step < steps; step += 1) {
      await rateOf(
        inFlight,
        (calls) => calls < count,
        (_, call) => {
          const name = `o${first + call}`;
          return store.append(group, name, eventOf(name, step), step === 0 ? null : undefined);
        },
      );
    }
  }
}

export async function replayTurn(store: EventStore, expected: number): Promise<number> {
  const startMs = performance.now();
  const count = await store.replay();
  if (count !== expected) throw new Error(`the replay has ${count} of ${expected} events`);
  return (1000 * count) / (performance.now() - startMs);
}
