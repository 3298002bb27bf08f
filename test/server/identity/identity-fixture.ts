import type { Identity } from '../../../server/identity/identity.js';

/** Node b of a cluster of three. */
export const someIdentity: Identity = {
  clusterId: 'c1'.repeat(32),
  lineage: 7,
  clusterName: 'orders',
  nodeId: 'b',
  members: ['a', 'b', 'c'],
  founders: { a: 'a0'.repeat(16), b: 'b0'.repeat(16), c: 'c0'.repeat(16) },
  segmentBytesMax: 2 ** 20,
  incarnation: 1,
};
