/** Properties of placement in zones. The best spread is found by trying every set of nodes. */
import { deepStrictEqual, ok } from 'node:assert/strict';
import t from 'tap';
import type { Plan } from '../../../common/log-plans.js';
import { planDrain, planRebalance } from '../../../common/log-plans.js';
import { namedLogRisks } from '../../../client/checks/zone-checks.js';
import type { LogHost, LogInfo } from '../../../proto/logs.js';
import { Placement } from '../../../server/node/logs/placement.js';
import { fc } from '../../support/seeds.js';

interface Cluster {
  readonly nodes: readonly LogHost[];
  readonly logs: readonly LogInfo[];
}

function log(name: string, ids: readonly string[], replicaCount = ids.length): LogInfo {
  const nodes = ids.toSorted();
  const replicas = nodes.map((node) => ({ node, running: true, firstOffset: 0, commitOffset: 0 }));
  return { name, key: name, state: 'ready', replicaCount, retention: {}, nodes, replicas };
}

/** A letter for the zone of each node, or a dash for none. */
const hosts = (zones: readonly string[]): LogHost[] =>
  zones.map((zone, i) => ({
    id: `n${i + 1}`,
    reachable: true,
    services: [],
    ...(zone !== '-' && { zone }),
  }));

/** Zones differ in size. Some nodes have none, are down or have no disk space. */
const clusters: fc.Arbitrary<Cluster> = fc
  .array(fc.tuple(fc.constantFrom(...'aaabbccd-'.split('')), fc.nat(11)), {
    minLength: 5,
    maxLength: 9,
  })
  .chain((drawn) => {
    const nodes = hosts(drawn.map(([zone]) => zone)).map((node, i) => ({
      ...node,
      reachable: drawn[i]?.[1] !== 5,
      ...(drawn[i]?.[1] === 6 && { availableBytes: 0 }),
    }));
    const ids = nodes.map(({ id }) => id);
    const size = fc.constantFrom(1, 3, 3, 5);
    const placed = fc.tuple(fc.shuffledSubarray(ids, { minLength: 5 }), size, size);
    return fc.array(placed, { maxLength: 12 }).map((all) => ({
      nodes,
      logs: all.map(([order, count, wanted], i) =>
        log(`log${i}`, order.slice(0, count), Math.max(count, wanted)),
      ),
    }));
  });

/** The pairs of nodes that share a zone. */
function pairs({ nodes }: Cluster, ids: readonly string[]): number {
  const zones = nodes.filter(({ id, zone }) => zone && ids.includes(id)).map(({ zone }) => zone);
  return zones.flatMap((zone, i) => zones.slice(i + 1).filter((other) => other === zone)).length;
}

function subsets(ids: readonly string[], size: number): string[][] {
  if (size === 0) return [[]];
  return ids.flatMap((id, i) => subsets(ids.slice(i + 1), size - 1).map((rest) => [id, ...rest]));
}

function fewestPairs(cluster: Cluster, from: string[], size: number, kept: string[] = []): number {
  const added = subsets(from, size - kept.length);
  return Math.min(...added.map((ids) => pairs(cluster, [...kept, ...ids])));
}

function outlastsEveryZone({ nodes }: Cluster, ids: readonly string[]): boolean {
  return nodes.every(({ zone }) => {
    const left = nodes.filter((node) => ids.includes(node.id) && node.zone !== zone);
    return zone === undefined || left.length > ids.length / 2;
  });
}

const usable = ({ nodes }: Cluster): string[] =>
  nodes.filter((node) => node.reachable && node.availableBytes !== 0).map(({ id }) => id);

function applied(cluster: Cluster, { moves }: Plan): Cluster {
  const logs = cluster.logs.map(({ name, nodes, replicaCount }) =>
    log(name, moves.findLast((move) => move.name === name)?.to ?? nodes, replicaCount),
  );
  return { ...cluster, logs };
}

const holds = (check: (cluster: Cluster) => void) => () =>
  fc.assert(fc.property(clusters, check), { numRuns: 200 });

t.test('creation chooses the best spread of the reachable nodes', async (t) => {
  t.doesNotThrow(
    holds((cluster) => {
      const up = cluster.nodes.filter(({ reachable }) => reachable).map(({ id }) => id);
      for (const size of [1, 3, 5].filter((count) => count <= up.length)) {
        const chosen = new Placement([], cluster.nodes, undefined).choose(size);
        deepStrictEqual(new Set(chosen.filter((id) => up.includes(id))).size, size);
        deepStrictEqual(pairs(cluster, chosen), fewestPairs(cluster, up, size));
      }
    }),
  );
});

t.test('a rebalance never worsens a spread, reaches the best one, and then rests', async (t) => {
  t.doesNotThrow(
    holds((cluster) => {
      const plan = planRebalance(cluster);
      for (const { from, to } of plan.moves)
        ok(to.length > from.length || pairs(cluster, to) <= pairs(cluster, from));
      const after = applied(cluster, plan);
      deepStrictEqual(planRebalance(after).moves, []);
      for (const { nodes } of after.logs) {
        if (cluster.nodes.some(({ id, reachable }) => !reachable && nodes.includes(id))) continue;
        const options = [...new Set([...nodes, ...usable(cluster)])];
        deepStrictEqual(pairs(cluster, nodes), fewestPairs(cluster, options, nodes.length));
      }
    }),
  );
});

t.test('a rebalance evens the load within each zone', async (t) => {
  t.doesNotThrow(
    holds((drawn) => {
      const cluster = { ...drawn, nodes: hosts(drawn.nodes.map(({ zone = '-' }) => zone)) };
      const { logs } = applied(cluster, planRebalance(cluster));
      for (const zone of 'abcd') {
        const loads = cluster.nodes
          .filter((node) => node.zone === zone)
          .map(({ id }) => logs.filter(({ nodes }) => nodes.includes(id)).length);
        ok(Math.max(...loads) - Math.min(...loads) <= 1);
      }
    }),
  );
});

t.test('a drain chooses the best spread that keeps the other replicas', async (t) => {
  t.doesNotThrow(
    holds((cluster) => {
      const drained = ['n1', 'n2'];
      for (const { from, to } of planDrain(cluster, drained).moves) {
        const kept = from.filter((id) => !drained.includes(id));
        const options = usable(cluster).filter((id) => ![...drained, ...kept].includes(id));
        ok(kept.every((id) => to.includes(id)));
        deepStrictEqual(pairs(cluster, to), fewestPairs(cluster, options, from.length, kept));
      }
    }),
  );
});

t.test(
  'exactly the endangered logs are reported, and a rebalance cures those it should',
  async (t) => {
    t.doesNotThrow(
      holds((cluster) => {
        const risks = namedLogRisks(cluster.logs, cluster.nodes);
        const after = applied(cluster, planRebalance(cluster));
        for (const [i, { name, nodes }] of cluster.logs.entries()) {
          const risk = risks.find((each) => each.log === name);
          deepStrictEqual(risk === undefined, outlastsEveryZone(cluster, nodes));
          if (risk?.remedy === "run 'loglog logs rebalance'")
            ok(outlastsEveryZone(cluster, after.logs[i]?.nodes ?? []));
        }
      }),
    );
  },
);

t.test('a rebalance repairs the spread although the load is even', async (t) => {
  const nodes = hosts('aaabbbccc'.split(''));
  const ids = nodes.map(({ id }) => id);
  const cluster = { nodes, logs: [0, 3, 6].map((at) => log(`log${at}`, ids.slice(at, at + 3))) };
  const { logs } = applied(cluster, planRebalance(cluster));
  t.strictSame(namedLogRisks(logs, nodes), []);
  t.strictSame(logs.flatMap((each) => each.nodes).toSorted(), ids);
});

t.test('a small zone carries more load, and single replicas do not move in circles', async (t) => {
  const spread = Array.from({ length: 8 }, (_, i) => log(`log${i}`, ['n1', 'n3', 'n5']));
  const cluster = { nodes: hosts('aabbc'.split('')), logs: [...spread, log('single', ['n5'])] };
  const after = applied(cluster, planRebalance(cluster));
  const loads = after.nodes.map(({ id }) => after.logs.filter(({ nodes }) => nodes.includes(id)));
  t.strictSame(
    loads.map(({ length }) => length).toSorted((a, b) => a - b),
    [4, 4, 4, 5, 8],
  );
  t.strictSame(planRebalance(after).moves, []);
});

t.test('a zone whose nodes cannot take a shard is not offered as a remedy', async (t) => {
  const nodes = hosts('aabc'.split('')).map((node) => ({
    ...node,
    services: node.zone === 'c' ? [] : ['streams'],
  }));
  const logs = [{ ...log('shard', ['n1', 'n2', 'n3']), owner: 'streams' }];
  t.strictSame(planRebalance({ nodes, logs }).moves, []);
  t.match(namedLogRisks(logs, nodes)[0]?.remedy, /^add nodes that run streams in other zones/);
});

t.test('a log does not grow if one zone would then hold its quorum', async (t) => {
  const logs = [log('x', ['n1', 'n2', 'n3'], 5)];
  t.strictSame(planRebalance({ nodes: hosts('abcaa'.split('')), logs }).moves, []);
  t.equal(planRebalance({ nodes: hosts('abcab'.split('')), logs }).moves[0]?.to.length, 5);
});
