import t from 'tap';
import { parseSizeBytes } from '../../common/parse/size.js';
import { conditionOf, formatSize, retentionText, roleOf } from '../../common/wording.js';
import { fc } from '../support/seeds.js';

t.test('a size is short, and can be passed to a flag', async (t) => {
  const sizes = [0, 1023, 1536, 2 ** 20 - 1, 2 ** 28];
  t.same(sizes.map(formatSize), ['0 B', '1023 B', '1.5 KiB', '1 MiB', '256 MiB']);
  const property = fc.property(fc.nat(2 ** 30), fc.nat(22), (count, power) => {
    const bytes = count * 2 ** power;
    return Math.abs(Number(parseSizeBytes(formatSize(bytes))) - bytes) <= bytes / 150;
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('retention keeps the units in which it was given', async (t) => {
  t.equal(retentionText({}), 'forever');
  t.equal(retentionText({ retainBytes: 2 ** 28, retainAgeMs: 604_800_000 }), '256 MiB, 7d');
  t.equal(retentionText({ retainBytes: 1e10, retainFreeBytes: 512_000 }), '10 GB, 500 KiB free');
});

t.test('a role accounts for votes, admission and newer leaders', async (t) => {
  const node = {
    id: 'n1',
    reachable: true,
    votes: true,
    admitted: true,
    role: 'follower',
  } as const;
  t.equal(roleOf(node, 'n2'), 'follower');
  t.equal(roleOf({ ...node, votes: false }, 'n2'), 'learner');
  t.equal(roleOf({ ...node, admitted: false }, 'n2'), 'joining');
  t.equal(roleOf({ ...node, role: 'leader' }, 'n1'), 'leader');
  t.equal(roleOf({ ...node, role: 'leader' }, 'n2'), 'follower');
  t.equal(roleOf({ ...node, reachable: false }, 'n2'), 'unreachable');
});

t.test('a log is ready only with a leader and all replicas', async (t) => {
  const log = { state: 'ready', leader: 'n1', replicas: [{ running: true }] } as const;
  const replicas = [{ running: true }, { running: false }];
  t.equal(conditionOf(log), 'ready');
  t.equal(conditionOf({ ...log, replicas }), 'degraded');
  t.equal(conditionOf({ ...log, replicas, state: 'moving' }), 'moving');
  t.equal(conditionOf({ ...log, leader: undefined }), 'no leader');
  t.equal(conditionOf({ ...log, leader: undefined, state: 'creating' }), 'creating');
});
