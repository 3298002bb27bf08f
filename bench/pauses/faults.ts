/** Impairs one node of a new cluster, or overloads the host, and collects what the callers have noticed. */
import { ok } from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { availableParallelism } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CallerProcess } from './caller-process.js';
import type { Measurement } from './meter.js';
import type { SiteOptions } from './site.js';
import { Site } from './site.js';

export const faultNames = [
  'follower-killed',
  'follower-isolated',
  'follower-hung',
  'follower-behind',
  'leader-killed',
  'leader-isolated',
  'leader-hung',
  'overload',
] as const;
export type FaultName = (typeof faultNames)[number];

export interface FaultOptions extends SiteOptions {
  readonly seconds: number;
  /** Busy processes per core during an overload. */
  readonly spinners: number;
}

export interface FaultResult {
  readonly remote: readonly Measurement[];
  readonly embedded: readonly Measurement[];
  /** Terms that began during an overload, if the system reports them. */
  readonly elections?: number;
}

const warmUpMs = 1500;

/** The log grows by 4 Mbit/s, and the follower receives a quarter of that. */
const behind = { fillBytes: 50_000, mbit: 1 };

export function runFault(name: FaultName, options: FaultOptions): Promise<FaultResult> {
  const [role, kind] = name.split('-');
  const { seconds, signal } = options;
  return Site.during({ ...options, hasVolumes: kind === 'hung' }, async (site) => {
    const clients = await Promise.all([site.addClient(), site.addClient(), site.addClient()]);
    for (const client of clients) await site.leader(client);
    // CPU time decides the pauses of an overload, so every system gets the same callers and calls.
    const load = name === 'overload' ? 'common' : 'all';
    const embedders = load === 'all' ? site.members : [];
    await Promise.all([...clients, ...embedders].map((caller) => caller.run('start', load)));
    await sleep(warmUpMs);
    const leader = await site.leader(clients[0]);
    const node = site.nodes.find(({ plan }) => (plan.id === leader.id) === (role === 'leader'));
    ok(node);
    const members = embedders.filter((member) => kind !== 'killed' || member !== node.process);
    await take([...clients, ...members]);

    if (kind === 'killed') await node.process.kill();
    if (kind === 'isolated') site.isolate(node);
    if (kind === 'hung') node.volume?.freeze();
    if (kind === 'behind') {
      site.throttle([node], behind.mbit);
      // The client that lists the leader first, so that the data need not pass the slow node.
      await clients[site.nodes.findIndex(({ plan }) => plan.id === leader.id)]?.run(
        'fill',
        behind.fillBytes,
      );
    }
    if (name === 'overload') await overload(options);
    else await sleep(1000 * seconds, undefined, { signal });

    // An application that blocks on its disk could not reply.
    const taken = Promise.all([take(clients), take(members)]);
    node.volume?.thaw();
    const [remote, embedded] = await taken;
    if (name !== 'overload' || leader.term === undefined) return { remote, embedded };
    const { term = NaN } = await site.leader(clients[0]);
    return { remote, embedded, elections: term - leader.term };
  });
}

function take(callers: readonly CallerProcess[]): Promise<Measurement[]> {
  return Promise.all(callers.map((caller) => caller.run('take')));
}

async function overload({ seconds, spinners, signal }: FaultOptions): Promise<void> {
  // Each has its own session, like the nodes, because Linux can share the CPU by session.
  const children = Array.from({ length: spinners * availableParallelism() }, () =>
    spawn('timeout', [String(seconds), 'sh', '-c', 'while :; do :; done'], {
      detached: true,
      stdio: 'ignore',
    }),
  );
  try {
    await sleep(1000 * seconds, undefined, { signal });
  } finally {
    for (const child of children) child.kill();
  }
}
