import t from 'tap';
import { ShardedCluster } from './sharded-cluster.js';
import { all, json, messagesOf } from './simulated-streams.js';
import { machineLog } from '../support/machine-log.js';

t.test('the first write of a stateless gateway reaches only its shard', async (t) => {
  const sharded = await ShardedCluster.start(1);
  const check = async (): Promise<void> => {
    await sharded.on('n1').shard('chats/', { logs: 1 });
    await sharded.on('n1').create('chats/1', json);
    const gateway = await sharded.outside('stateless');
    await gateway.append('chats/1', ['private payload']);
    t.same(await messagesOf(gateway.read('chats/1')), ['private payload']);
    const entries = await all(machineLog(sharded.admin).read());
    t.equal(entries.filter(({ data }) => data.includes('private payload')).length, 0);
  };
  await sharded.cluster.clock.run(check());
});
