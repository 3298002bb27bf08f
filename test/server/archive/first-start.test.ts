import t from 'tap';
import { quiet } from '../../../common/logger.js';
import { ArchivedCluster, archiving } from './archived-cluster.js';

t.test(
  'a log that is created right after the first start is archived without a warning',
  async (t) => {
    const warnings: string[] = [];
    const logger = { ...quiet, warn: (_fields: object, message: string) => warnings.push(message) };
    const site = new ArchivedCluster({ size: 1 });
    site.store.faults = { hang: 1 };
    await site.run(site.cluster.node('n1').start({ ...archiving, logger }));
    await site.run(site.client.logs.create('orders'));
    await site.run(site.client.log('orders').append('first'));
    await site.pass(2000);
    site.store.faults = {};
    await site.pass(120_000);
    t.same(warnings, []);
    const { nodes } = await site.run(site.client.log('orders').status());
    t.match(nodes[0], { archive: { lagBytes: 0 } });
  },
);
