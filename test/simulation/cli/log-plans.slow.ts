import { deepStrictEqual, ok } from 'node:assert/strict';
import t from 'tap';
import type { Plan } from '../../../common/log-plans.js';
import { planDrain, planRebalance } from '../../../common/log-plans.js';
import type { ListLogsReply, LogHost, LogInfo } from '../../../proto/logs.js';
import { logsMax, replicasPerNodeMax } from '../../../proto/logs.js';
import { fc } from '../../support/seeds.js';

type Cluster = Pick<ListLogsReply, 'logs' | 'nodes'>;

const hosts = (count: number): LogHost[] =>
  Array.from({ length: count }, (_, i) => ({ id: `n${i + 1}`, reachable: true, services: [] }));

function log(name: string, nodes: readonly string[], more: Partial<LogInfo> = {}): LogInfo {
  const replicas = nodes.map((node) => ({ node, running: true, firstOffset: 0, commitOffset: 0 }));
  return {
    name,
    key: name,
    state: 'ready',
    replicaCount: nodes.length,
    retention: {},
    ...more,
    nodes: nodes.toSorted(),
    replicas,
  };
}

const loadOf = ({ logs }: Cluster, id: string): number =>
  logs.filter(({ nodes }) => nodes.includes(id)).length;

/** Logs crowd on the first nodes, as after scaling out. Only `mixed` clusters have owners and unreachable nodes. */
function clusters(mixed: boolean): fc.Arbitrary<Cluster> {
  const sometimes = fc.nat(3).map((value) => mixed && value === 0);
  const size = fc.constantFrom(1, 3, 5);
  const nodes = fc.array(fc.tuple(sometimes, sometimes), {
    minLength: 1,
    maxLength: 16,
    size: 'max',
  });
  const logs = fc.array(fc.tuple(fc.nat(3), size, size, sometimes), {
    maxLength: logsMax,
    size: 'max',
  });
  return fc.tuple(nodes, logs).map(([faults, wanted]) => ({
    nodes: faults.map(([isDown, isPlain], i) => ({
      id: `n${i + 1}`,
      reachable: !isDown,
      services: isPlain ? [] : ['streams'],
    })),
    logs: wanted.flatMap(([first, count, intended, isOwned], i) => {
      const ids = hosts(faults.length)
        .slice(first, first + count)
        .map(({ id }) => id);
      const more = {
        replicaCount: Math.max(count, intended),
        ...(isOwned && { owner: 'streams' }),
      };
      return ids.length === count ? [log(`log${i}`, ids, more)] : [];
    }),
  }));
}

/** Checks each move as the leader of the default log would. */
function applied(start: Cluster, { moves }: Plan): Cluster {
  return moves.reduce((cluster, { name, from, to }) => {
    const moved = cluster.logs.find((each) => each.name === name);
    ok(moved);
    deepStrictEqual(from, moved.nodes);
    ok(new Set(to).size === to.length && to.length % 2 === 1);
    ok(to.length >= from.length && to.length <= moved.replicaCount);
    for (const id of to.filter((each) => !from.includes(each))) {
      const node = cluster.nodes.find((each) => each.id === id);
      ok(node?.reachable && loadOf(cluster, id) < replicasPerNodeMax);
      ok(moved.owner === undefined || node.services.includes(moved.owner));
    }
    return {
      ...cluster,
      logs: cluster.logs.map((each) => (each === moved ? log(name, to, moved) : each)),
    };
  }, start);
}

t.test('a rebalance makes valid moves, and leaves nothing for a second one', async (t) => {
  const property = fc.property(clusters(true), (cluster) => {
    const after = applied(cluster, planRebalance(cluster));
    deepStrictEqual(planRebalance(after).moves, []);
    for (const { id, reachable } of cluster.nodes)
      ok(reachable || loadOf(after, id) === loadOf(cluster, id));
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('equal nodes end within one replica of each other, unless they are full', async (t) => {
  const property = fc.property(clusters(false), (cluster) => {
    const after = applied(cluster, planRebalance(cluster));
    const loads = after.nodes.map(({ id }) => loadOf(after, id));
    ok(Math.min(...loads) >= Math.min(replicasPerNodeMax, Math.max(...loads) - 1));
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('a drain moves or reports every log on the nodes, and no other', async (t) => {
  const property = fc.property(clusters(true), fc.integer({ min: 1, max: 3 }), (cluster, count) => {
    const drained = cluster.nodes.slice(0, count).map(({ id }) => id);
    const held = ({ logs }: Cluster): number =>
      logs.filter(({ nodes }) => nodes.some((id) => drained.includes(id))).length;
    const plan = planDrain(cluster, drained);
    deepStrictEqual(held(applied(cluster, plan)), plan.problems.length);
    deepStrictEqual(held(cluster), plan.moves.length + plan.problems.length);
  });
  t.doesNotThrow(() => fc.assert(property));
});

t.test('scaling out and in copies no more replicas than necessary', async (t) => {
  const logs = Array.from({ length: 12 }, (_, i) => log(`log${i}`, ['n1', 'n2', 'n3']));
  const cluster = { logs, nodes: hosts(6) };
  t.equal(planRebalance(cluster).moves.length, 18);
  t.equal(planDrain(applied(cluster, planRebalance(cluster)), ['n6']).moves.length, 6);
  t.match(planDrain({ logs, nodes: hosts(3) }, ['n3']).problems[0], /needs another reachable node/);
  t.throws(() => planDrain(cluster, ['n7']), { code: 'UNKNOWN_NODE' });
});

t.test('plans grow small logs and wait for moves in progress', async (t) => {
  const nodes = hosts(3);
  const small = log('a', ['n1'], { replicaCount: 3 });
  t.same(planRebalance({ nodes, logs: [small] }).moves[0]?.to, ['n1', 'n2', 'n3']);
  const logs = [{ ...log('a', ['n1', 'n2'], { state: 'moving', replicaCount: 1 }), nodes: ['n2'] }];
  const wait = [{ name: 'a', from: ['n2'], to: ['n2'] }];
  t.same(planRebalance({ nodes, logs }).moves, wait);
  t.same(planDrain({ nodes, logs }, ['n1']).moves, wait);
});
