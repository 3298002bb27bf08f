// The write side. Each order is a stream of events at orders/CUSTOMER/ORDER.

/** @typedef {import('@loglog/loglog').Streams} Streams */
/** @typedef {{ type: string, address?: string | undefined, offsets?: string[] }} OrderEvent */

/** @type {Record<string, string[]>} The events that may follow each status, which is the type of the last event. */
const allowed = { new: ['placed'], placed: ['paid', 'cancelled'], paid: ['shipped', 'cancelled'] };

/** @type {(streams: Streams, path: string, event: OrderEvent) => Promise<string | undefined>} Returns the reason of a refusal. */
export async function change(streams, path, event) {
  let refusal;
  await streams.update(path, (/** @type {OrderEvent[]} */ events) => {
    const status = events.at(-1)?.type ?? 'new';
    const isAllowed = allowed[status]?.includes(event.type);
    refusal = isAllowed ? undefined : `a ${status} order cannot be ${event.type}`;
    return isAllowed ? [event] : [];
  });
  return refusal;
}

/**
 * A deletion is not an entry of the feed, so an event tells the projections first. That event is permanent, and a path names
 * the customer, so it identifies each order by the offset after its first event. After a failure, call this again.
 * @type {(streams: Streams, customer: string) => Promise<void>}
 */
export async function erase(streams, customer) {
  const paths = [];
  const offsets = [];
  for await (const { path } of streams.list({ prefix: `orders/${customer}/` })) paths.push(path);
  for (const path of paths)
    for await (const { nextOffset } of streams.read(path, { perAppend: true })) {
      offsets.push(nextOffset);
      break;
    }
  await streams.create('orders/erasures', { contentType: 'application/json' });
  await streams.append('orders/erasures', { type: 'erased', offsets });
  await Promise.all(paths.map((path) => streams.delete(path)));
}
