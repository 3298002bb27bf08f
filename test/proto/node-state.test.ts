import t from 'tap';
import type { StateFields } from '../../proto/node-state.js';
import { nodeState } from '../../proto/node-state.js';

const healthy: StateFields = {
  admitted: true,
  leader: { term: 1, leader: { id: 'n1', address: 'n1:1' } },
};
const noLeader = { leader: { term: 1 } };
const isolated = { kind: 'isolated', reason: 'no contact' };
const disk = { kind: 'disk', reason: 'it hangs' };

/** The names of the conditions for which a node is avoided, is unready, and does not count. */
const rows: readonly (readonly [string, Partial<StateFields>, string, string, string])[] = [
  ['healthy', {}, '', '', ''],
  ['electing', { ...noLeader, impairment: isolated }, 'isolated', '', ''],
  [
    'isolated',
    { ...noLeader, impairment: isolated, fault: isolated },
    'leader,isolated',
    'leader',
    'leader',
  ],
  ['an older release without a leader', noLeader, 'leader', 'leader', 'leader'],
  ['a brief impairment', { impairment: disk }, 'disk', '', ''],
  ['a lasting impairment', { impairment: disk, fault: disk }, 'disk', 'disk', 'disk'],
  ['a fault of a later release', { fault: { kind: 'new', reason: 'x' } }, '', 'new', 'new'],
  ['not admitted', { admitted: false }, 'admitted', 'admitted', 'admitted'],
  ['rejoining', { joiningReplicas: 1 }, '', 'replicas', 'replicas'],
  ['a slow disk', { slowDisk: true }, '', '', 'disk'],
  ['a full disk', { stalled: 'the disk is full' }, '', '', 'space'],
];

t.test('each status has the state that the manual lists', async (t) => {
  for (const [title, fields, ...expected] of rows) {
    const { avoided, unready, uncounted } = nodeState({ ...healthy, ...fields });
    const names = [avoided, unready, uncounted].map((list) => list.map(({ name }) => name).join());
    t.same(names, expected, title);
  }
});
