/** Keys, a watch and a lease on etcd, through the client `etcd3` with its defaults. */
import type { EventEmitter } from 'node:events';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { Caller, CallerPlan } from './caller.js';
import { addressesOf } from './caller.js';
import { commonFeatures } from './meter.js';

/** The part of `etcd3` that is used. The package is not a dependency. */
interface Etcd {
  put(key: string): { value(value: string | Buffer): PromiseLike<unknown> };
  get(key: string): PromiseLike<unknown>;
  watch(): { key(key: string): { create(): Promise<EventEmitter> } };
  lease(seconds: number): EventEmitter & Pick<Etcd, 'put'>;
  readonly maintenance: { status(): Promise<{ leader: string; raftTerm: string }> };
  readonly cluster: {
    memberList(request: object): Promise<{ members: { ID: string; name: string }[] }>;
  };
}

/** The default lease of LogLog's locks. */
const leaseSeconds = 10;

export async function etcdCaller(plan: CallerPlan): Promise<Caller> {
  const { name, clients } = plan;
  const { Etcd3 } = createRequire(join(clients, 'package.json'))('etcd3') as {
    Etcd3: new (options: { hosts: string[] }) => Etcd;
  };
  const etcd = new Etcd3({ hosts: addressesOf(plan) });
  await etcd.get(name);
  return {
    async start(meter, load) {
      (await etcd.watch().key(name).create())
        .on('put', ({ value }: { value: Buffer }) => meter.mark('watch', Number(value.toString())))
        .on('error', (error) => meter.fail(error));
      meter.repeat(async () => {
        await etcd.put(name).value(String(performance.now()));
        await etcd.get(name);
      }, 'keys');
      if (load === 'all')
        meter.repeat(async () => {
          const lease = etcd.lease(leaseSeconds);
          await lease.put(`lock/${name}`).value('');
          await meter.hold(once(lease, 'lost'));
        });
      await meter.untilRunning(commonFeatures);
    },
    fill: (data) => etcd.put('filler').value(data),
    async leader() {
      const { leader, raftTerm } = await etcd.maintenance.status();
      const member = (await etcd.cluster.memberList({})).members.find(({ ID }) => ID === leader);
      if (member === undefined) throw new Error('etcd has no leader');
      return { id: member.name, term: Number(raftTerm) };
    },
  };
}
