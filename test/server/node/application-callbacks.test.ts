/** Mistakes of the embedding application do not stop its node. */
import t from 'tap';
import { EmbeddedCluster, until } from '../../support/embedded-cluster.js';

function fail(): never {
  throw new Error('a defect in the application');
}

for (const thread of [false, true]) {
  t.test(
    `a throwing logger and listener are reported as warnings (thread: ${thread})`,
    async (t) => {
      const warnings: string[] = [];
      t.capture(process, 'emitWarning', (message: unknown) => void warnings.push(String(message)));
      const logger = { debug: fail, info: fail, warn: fail, error: fail };
      const cluster = await EmbeddedCluster.start(t, 3, { logger });
      await cluster.stopNode('n1');
      (await cluster.startNode('n1', { thread })).on('leader', fail);
      const client = await cluster.client();
      await until('an event', async () => {
        await client.transfer().catch(() => undefined);
        return warnings.some((warning) => warning.startsWith('an event listener threw'));
      });
      const { end } = await client.append('still running');
      await until(
        'replication',
        async () => (await cluster.node('n1').status()).commitOffset >= end,
      );
      t.match(warnings.join(), 'logger.info threw');
      const change = { type: 'add', id: 'n4', address: 'not an address' } as const;
      await t.rejects(client.changeMembers(change), { message: /host:port/ });
    },
  );
}
