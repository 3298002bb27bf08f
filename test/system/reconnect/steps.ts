/** The faults of a schedule. When a step returns, new connections work again. */
import { setTimeout as sleep } from 'node:timers/promises';
import { guaranteedMs } from '../../../client/timing.js';
import { sized } from '../../support/sizes.js';
import type { Member, Site } from './site.js';
import { dropPackets } from './site.js';

export interface StepContext {
  readonly site: Site;
  readonly leader: Member;
  readonly follower: Member;
  readonly below: (count: number) => number;
}

/** Returns the time that running clients may then take longer than a new one. */
type Step = (context: StepContext) => Promise<number>;

const { recovery, silentRecovery } = guaranteedMs;

/** All nodes stall, because otherwise leadership would move to one that works. */
function stall(roundTrip: number): Step {
  return async ({ site, below }) => {
    const portCount = 1 + below(2);
    await Promise.all(
      site.members.map(({ program }) => program.run('stall', roundTrip, portCount)),
    );
    await sleep(500 + below(sized(1000, 8000)));
    await Promise.all(site.members.map(({ program }) => program.run('endStall')));
    return recovery;
  };
}

export const steps: Readonly<Record<string, Step>> = {
  async 'drop packets'({ site, below }) {
    const ends = site.members.map(({ host }) => dropPackets(host, '7600'));
    await sleep(1000 + below(sized(3000, 17_000)));
    for (const end of ends) end();
    return recovery;
  },
  'stall TLS': stall(1),
  'stall HTTP/2': stall(2),
  'stall the first request': stall(3),
  async 'forget connections'({ site, below }) {
    const portCount = 1 + below(2);
    for (const { host, program } of site.members) {
      const lists = (await program.run('callerPorts')).slice(0, portCount);
      for (const [index, ports] of lists.entries())
        if (ports.length > 0) dropPackets(host, String(7600 + index), [...new Set(ports)].join());
    }
    return silentRecovery;
  },
  async 'reset a host'({ site, leader, below }) {
    const reconnect = dropPackets(leader.host, '1-65535');
    await leader.program.kill();
    await sleep(below(sized(1000, 8000)));
    if (below(2) === 0) reconnect();
    else leader.host = site.network.addHost(undefined);
    site.updateNames();
    await site.restart(leader);
    await site.oracle.run('leader', leader.id);
    return silentRecovery;
  },
  async 'exchange addresses'({ site, leader, follower }) {
    const pair = [leader, follower];
    await Promise.all(pair.map(({ program }) => program.kill()));
    [leader.host, follower.host] = [follower.host, leader.host];
    const restarts = Promise.all(pair.map((member) => site.restart(member)));
    // The names follow late, so running clients first connect to the wrong nodes.
    await sleep(3000);
    site.updateNames();
    await restarts;
    await site.oracle.run('leader', leader.id);
    return recovery;
  },
  async 'pause the application'({ site, follower, below }) {
    site.application.sendSignal('SIGSTOP');
    await site.oracle.run('leader', follower.id);
    await sleep(2000 + below(sized(1000, 10_000)));
    site.application.sendSignal('SIGCONT');
    return recovery;
  },
  async 'move the leader'({ site, follower }) {
    await site.oracle.run('leader', follower.id);
    return recovery;
  },
};
