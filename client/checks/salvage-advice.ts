/** Where the stores of shards are, and how to rebuild a lost shard from them. */
import type { LogsCheck } from './catalogue-checks.js';

/** Enough of a log id to select its store with a shell pattern. */
const idPrefixLength = 12;

export function storePattern(logId: string): string {
  return `DATA/streams/shards/${logId.slice(0, idPrefixLength)}*`;
}

/** The command for the shards that have no replica to recover, for each node that should have their stores. */
export function salvageAdvice({ logs }: LogsCheck): string[] {
  const byNode = new Map<string, string[]>();
  for (const { owner, id, leader, replicas } of logs.map(({ log }) => log)) {
    const [first] = replicas;
    if (owner !== 'streams' || id === undefined || leader !== undefined || first === undefined)
      continue;
    if (replicas.some(({ problem, commitOffset }) => problem === undefined || commitOffset > 0))
      continue;
    byNode.set(first.node, [...(byNode.get(first.node) ?? []), storePattern(id)]);
  }
  return [...byNode].map(
    ([node, stores]) =>
      `if no backup or archive has the shards that have lost all replicas, stop ${node}, run ` +
      `'loglog salvage ${stores.join(' ')} --data DATA --id ${node} --cluster-name CLUSTER' with its data directory ` +
      "and cluster name, start it, and run 'loglog logs adopt --all --replace'",
  );
}
