/** What a node without an identity tells its operator while it waits, and when it stops waiting. */
import t from 'tap';
import { systemClock } from '../../../common/system.js';
import { kindOf, quiet } from '../../../common/logger.js';
import type { ClusterAnswer, Membership } from '../../../server/identity/bootstrap.js';
import { bootstrap } from '../../../server/identity/bootstrap.js';
import { someIdentity } from './identity-fixture.js';

const { clusterName, members, segmentBytesMax, founders } = someIdentity;
const definition = { clusterName, members, segmentBytesMax };

type Answer = ClusterAnswer | string;

function founding(nodeId: string, changes: Partial<ClusterAnswer> = {}): Answer {
  const diskId = founders[nodeId] ?? '';
  return { ...definition, nodeId, phase: 'founding', diskId, founders, ...changes } as Answer;
}

function member(nodeId: string, changes: Partial<ClusterAnswer> = {}): Answer {
  const { incarnation: _, ...cluster } = someIdentity;
  return { ...cluster, nodeId, phase: 'member', ...changes } as Answer;
}

/** Node a hears one round of answers after the other, the last one again and again. */
async function run(
  rounds: readonly (readonly [b: Answer, c: Answer])[],
  diskId: string | null = 'a0'.repeat(16),
) {
  const waits: string[] = [];
  const kinds: unknown[] = [];
  const info = (fields: object, message: string) => {
    kinds.push(kindOf(fields));
    waits.push(`${message}: ${(fields as { waitingFor: string }).waitingFor}`);
  };
  let asked = 0;
  const membership: Membership = await bootstrap({
    nodeId: 'a',
    definition,
    diskId,
    clock: systemClock,
    logger: { ...quiet, info },
    neighbours: {
      announce: () => undefined,
      ask: async () => {
        const [b, c] = rounds[Math.min(asked, rounds.length - 1)] ?? ['', ''];
        asked += 1;
        return new Map([
          ['b', b],
          ['c', c],
        ]);
      },
    },
  });
  return { waits, kinds, membership };
}

t.test('a node tells for whom it waits, and why, each time that it changes', async (t) => {
  const refused = 'connect ECONNREFUSED 10.0.0.2:7601';
  const { waits, kinds, membership } = await run([
    [refused, 'no reply within 1000 ms'],
    [refused, 'no reply within 1000 ms'],
    [refused, founding('c')],
    [founding('b', { founders: null }), founding('c')],
    [founding('b', { founders: null }), founding('c')],
    [founding('b'), founding('c')],
  ]);
  const what = 'waiting for the other nodes; a new cluster needs all of them';
  t.same(waits, [
    `${what}: b: ${refused}; c: no reply within 1000 ms`,
    `${what}: b: ${refused}`,
    `${what}: b: it has not discovered every node yet`,
  ]);
  t.same(kinds, ['waiting', 'waitingForStart', 'waitingForStart'], 'silence may be a firewall');
  t.match(membership, { as: 'founder', cluster: { clusterId: /^[0-9a-f]{64}$/, founders } });
});

t.test('nodes that are set up differently found no cluster, and say what differs', async (t) => {
  const { waits } = await run([
    [founding('b', { clusterName: 'staging' }), founding('c', { members: ['a', 'b', 'd'] })],
    [founding('b', { segmentBytesMax: 65_536 }), founding('b')],
    [member('b', { clusterName: 'staging' }), member('c', { clusterName: 'staging' })],
    [founding('b'), founding('c')],
  ]);
  t.match(waits, [
    /b: it belongs to cluster staging; c: its --peers lists a, b, d$/,
    /b: its --segment-bytes is 65536, here it is 1048576; c: node b listens at its address; check.*LOGLOG_ID/,
    /b: it belongs to cluster staging; c: it belongs to cluster staging$/,
  ]);
});

t.test('a node does not choose between two clusters of its name', async (t) => {
  const clusterId = 'c2'.repeat(32);
  for (const changes of [{ clusterId }, { lineage: 8 }]) {
    const { waits, membership } = await run([
      [member('b'), member('c', changes)],
      [member('b'), 'it has been stopped'],
    ]);
    t.match(waits, [/b: it is a member of cluster c1c1.* c: it is a member of cluster c/]);
    t.match(membership, { as: 'founder', cluster: { clusterId: someIdentity.clusterId } });
  }
});

t.test('a node that has lost its identity waits for a member and founds nothing', async (t) => {
  const { waits, membership } = await run(
    [
      [founding('b'), founding('c')],
      [member('b'), founding('c')],
    ],
    null,
  );
  t.match(waits, [/^waiting for a member of the cluster to join: b: /]);
  t.match(membership, { as: 'replaced', cluster: { clusterId: someIdentity.clusterId } });
});

t.test(
  'a node that the cluster does not list is new, and any other has lost its disk',
  async (t) => {
    const isNewcomer = async (changes: Partial<ClusterAnswer>): Promise<boolean> => {
      const { membership } = await run([[member('b', changes), 'absent']], 'ff'.repeat(16));
      t.equal(membership.as, 'replaced', 'neither votes at once');
      return membership.isNewcomer === true;
    };
    t.equal(await isNewcomer({ members: ['b'], currentMembers: ['b'] }), true);
    t.equal(await isNewcomer({ members: ['b'], currentMembers: ['a', 'b', 'c'] }), false);
    t.equal(await isNewcomer({}), false);
  },
);
