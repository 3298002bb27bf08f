// The write side. Each order is a stream of events at orders/CUSTOMER/ORDER, and the stream's end is its version.

import { LogLogError } from '@loglog/loglog';

/** @typedef {import('@loglog/loglog').Streams} Streams */
/** @typedef {{ type: 'placed', address: string } | { type: 'paid' | 'shipped' | 'cancelled' }} OrderEvent */
/** @typedef {{ type: 'erased', offsets: string[] }} Erasure */

/** The events that each status allows. The status of an order is the type of its last event. */
const allowed = new Map([
  ['new', ['placed']],
  ['placed', ['paid', 'cancelled']],
  ['paid', ['shipped', 'cancelled']],
]);

/**
 * @param {Streams} streams
 * @param {string} path
 */
export async function load(streams, path) {
  /** @type {OrderEvent[]} */
  const events = [];
  /** @type {string | null} */
  let version = null;
  try {
    for await (const { messages, nextOffset } of streams.read(path)) {
      events.push(.../** @type {OrderEvent[]} */ (messages));
      version = nextOffset;
    }
  } catch (error) {
    if (hasCode(error, 'STREAM_NOT_FOUND')) return { status: 'new', events: [], version: null };
    throw error;
  }
  return { status: events.at(-1)?.type ?? 'new', events, version };
}

/**
 * Appends the event if the order allows it, and otherwise returns the reason. If another writer changes this order first, the
 * decision is made again. Writers of other orders do not interfere.
 * @param {Streams} streams
 * @param {string} path
 * @param {OrderEvent} event
 */
export async function change(streams, path, event) {
  for (;;) {
    const { status, version } = await load(streams, path);
    if (!allowed.get(status)?.includes(event.type))
      return `a ${status} order cannot be ${event.type}`;
    try {
      await streams.append(path, event, { expect: version });
      return undefined;
    } catch (error) {
      if (!hasCode(error, 'CONDITION_FAILED') && !hasCode(error, 'STREAM_NOT_FOUND')) throw error;
    }
  }
}

/**
 * Deletes the orders of a customer. A deletion is not an entry of the feed, so an event tells the projections first. That event
 * is permanent, and a path names the customer, so it identifies each order by the offset after its first event. After a
 * failure, call this again.
 * @param {Streams} streams
 * @param {string} customer
 */
export async function erase(streams, customer) {
  const paths = [];
  for await (const { path } of streams.list({ prefix: `orders/${customer}/` })) paths.push(path);
  const offsets = await Promise.all(paths.map((path) => placedOffset(streams, path)));
  await streams.create('orders/erasures', { contentType: 'application/json' });
  await streams.append('orders/erasures', { type: 'erased', offsets });
  await Promise.all(paths.map((path) => streams.delete(path)));
}

/**
 * @param {Streams} streams
 * @param {string} path
 */
async function placedOffset(streams, path) {
  for await (const { nextOffset } of streams.read(path, { perAppend: true })) return nextOffset;
  throw new Error(`${path} has no event`);
}

/**
 * @param {unknown} error
 * @param {import('@loglog/loglog').ErrorCode} code
 */
export function hasCode(error, code) {
  return error instanceof LogLogError && error.code === code;
}
