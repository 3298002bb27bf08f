/** The consumer group that the stored data of several releases contains. */
import type { Streams } from '../../index.js';
import { text } from '../streams/simulated-streams.js';
import { until } from '../support/embedded-cluster.js';

export const billing = { prefix: 'orders/', attempts: 1, onError() {} };

/** Leaves the group with one parked stream and one pending append. */
export async function storeBillingGroup(streams: Streams): Promise<void> {
  for (const path of ['orders/good', 'orders/bad']) {
    await streams.create(path, text);
    await streams.append(path, `first of ${path}`);
  }
  const worker = await streams.consume('billing', billing, ({ path }) => {
    // The stack would be stored, with the paths of this host.
    if (path === 'orders/bad') throw Object.assign(new Error('card declined'), { stack: '' });
  });
  await until('the backlog', async () => {
    const [group] = await streams.groups.list();
    return group?.parked === 1 && group.pending + group.leased === 0 && !group.scanning;
  });
  await worker.close();
  await streams.append('orders/good', ', second');
}
