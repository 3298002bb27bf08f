/** The throughput of one host with two nodes, divided by that of one node with the same two logs. */
import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { LocalClusterOptions } from '../../cli/serve/local-cluster.js';
import { freeBasePort } from '../../cli/serve/local-cluster.js';
import type { Client } from '../../index.js';
import { connect } from '../../index.js';
import { current, loglog } from '../../test/compat/releases.js';
import { temporaryDirectory } from '../../test/support/temporary.js';
import type { Scope } from '../archive/setup.js';
import { scoped } from '../archive/setup.js';
import { tell } from '../command.js';
import { withRange } from '../compare/ratios.js';
import { repeat } from '../driving.js';
import { table } from '../report.js';
import { rotated } from '../run.js';
import { create } from '../streams/stream-requests.js';
import { body, runWrk, wrkScript } from '../streams/wrk.js';
import { GatewayCluster } from './setup.js';
import { usageDuring } from './usage.js';

export interface CoresOptions {
  readonly rounds: number;
  /** Per host, row and round. */
  readonly seconds: number;
  readonly signal: AbortSignal;
}

/** Each names a log, and a prefix of streams with one shard. */
const halves = ['a', 'b'];
const streamsPerHalf = 500;
const concurrencyPerHalf = 128;

/** Two nodes compile the same code twice, so a cold start would favour one. */
const warmUpSeconds = 4;

class HostCluster extends GatewayCluster {
  constructor(options: LocalClusterOptions) {
    super({ ...options, founders: 1, flags: ['--zone', 'host'] });
  }
}

interface Host {
  readonly cluster: HostCluster;
  readonly client: Client;
  readonly directory: string;
}

/** Returns appends per second. */
type Load = (host: Host, seconds: number) => Promise<number>;

const loads: Readonly<Record<string, Load>> = {
  'HTTP, to the node of the shard': (host, seconds) => post(host, seconds, (half) => half),
  'HTTP, to either node': (host, seconds) => post(host, seconds, () => 'both'),
  'gRPC, from one client': append,
};

/** Both hosts stay up and take turns, because the speed of a shared machine drifts. */
export function measureCores({ rounds, seconds, signal }: CoresOptions): Promise<string[]> {
  return scoped(async (scope) => {
    const hosts = [await startHost(scope, 1), await startHost(scope, 2)];
    const rows: string[][] = [];
    for (const [title, load] of Object.entries(loads)) {
      tell(title);
      for (const host of hosts) await load(host, warmUpSeconds);
      const sides = hosts.map((host) => ({ host, rates: [] as number[], cores: [] as number[] }));
      for (let round = 0; round < rounds; round++) {
        for (const { host, rates, cores } of rotated(sides, round)) {
          signal.throwIfAborted();
          const work = async (): Promise<number> => rates.push(await load(host, seconds));
          const usages = await usageDuring(host.cluster, work);
          cores.push(usages.reduce((sum, usage) => sum + usage.cores, 0));
        }
      }
      const [one, two] = sides;
      assert.ok(one && two);
      const ratios = two.rates.map((rate, round) => rate / (one.rates[round] ?? NaN));
      rows.push([
        title,
        ...sides.map(({ rates }) => withRange(rates, 'rate')),
        withRange(ratios, 'ratio'),
        ...sides.map(({ cores }) => withRange(cores, 'ratio')),
      ]);
    }
    const head = ['appends per second', 'one node', 'two nodes', '÷ one node'];
    return table([[...head, 'cores of one node', 'cores of two nodes'], ...rows]);
  });
}

/** The first half is on the first node, and the second on the last. */
async function startHost(scope: Scope, nodeCount: number): Promise<Host> {
  const cluster = await HostCluster.plan(scope, nodeCount);
  cluster.streamsPort = await freeBasePort(nodeCount);
  await cluster.start();
  const client = await connect(cluster.addresses);
  scope.teardown(() => client.close({ timeoutMs: 1000 }).catch(() => undefined));
  const directory = await temporaryDirectory(scope);
  for (const [index, half] of halves.entries()) {
    const nodes = [`n${1 + (index % nodeCount)}`];
    const before = (await client.logs.list()).logs.map(({ name }) => name);
    const flags = ['--logs', '1', '--cluster', cluster.addresses.join()];
    await loglog(current, 'streams', 'shard', `${half}/`, ...flags);
    const shard = (await client.logs.list()).logs.find(({ name }) => !before.includes(name));
    assert.ok(shard);
    await client.logs.move(shard.name, nodes);
    await client.logs.create(half, { nodes });
    let next = 0;
    const prefix = `http://${cluster.gatewayOf(index % nodeCount)}/v1/stream/${half}/`;
    await repeat(streamsPerHalf, 100, () => create(new URL(`${prefix}${next++}`)));
    await writeFile(join(directory, `${half}.lua`), scriptFor([half]));
  }
  await writeFile(join(directory, 'both.lua'), scriptFor(halves));
  return { cluster, client, directory };
}

function scriptFor(prefixes: readonly string[]): string {
  const numbers = Array.from({ length: streamsPerHalf }, (_, number) => number);
  return wrkScript(numbers.flatMap((number) => prefixes.map((prefix) => `${prefix}/${number}`)));
}

async function post(
  { cluster, directory }: Host,
  seconds: number,
  scriptOf: (half: string) => string,
): Promise<number> {
  const rates = halves.map(async (half, index) => {
    const url = `http://${cluster.gatewayOf(index % cluster.nodes.length)}`;
    const script = join(directory, `${scriptOf(half)}.lua`);
    return (await runWrk(url, script, concurrencyPerHalf, seconds)).perSecond;
  });
  return (await Promise.all(rates)).reduce((sum, rate) => sum + rate);
}

async function append({ client }: Host, seconds: number): Promise<number> {
  const startMs = performance.now();
  let count = 0;
  const loop = async (log: Client): Promise<void> => {
    for (; performance.now() - startMs < 1000 * seconds; count++) await log.append(body);
  };
  const logs = halves.map((name) => client.log(name));
  await Promise.all(
    logs.flatMap((log) => Array.from({ length: concurrencyPerHalf }, () => loop(log))),
  );
  return (1000 * count) / (performance.now() - startMs);
}
