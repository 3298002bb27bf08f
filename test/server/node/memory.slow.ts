/** Memory stays within its budgets, however much is appended, and with readers that stand still. */
import t from 'tap';
import { grpcTransportAs } from '../../../client/transport/grpc-transport.js';
import { connect } from '../../../index.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { sized } from '../../support/sizes.js';

const appendedBytes = sized(8e8, 2e9);
const entryBytes = 256 * 1024;
/** Over twice the usual peak, and less than what is appended. */
const residentBytesMax = 600 * 2 ** 20;

t.test(
  `${appendedBytes / 1e9} GB, while a tail reader stands still`,
  { timeout: 600_000 },
  async (t) => {
    const cluster = await ProcessCluster.start(t, 3);
    const client = await connect(cluster.addresses);
    t.teardown(() => client.close({ timeoutMs: 1000 }));
    const tails = cluster.addresses.map((address) => {
      const connection = grpcTransportAs({}).open(address);
      // It takes its first pages and gives no credit for more.
      const handlers = { onPage: () => undefined, onClose: () => undefined };
      connection.service.tail({ offset: 0, limit: 2 ** 20 }, handlers).credit(4);
      return connection;
    });
    t.teardown(() => tails.forEach((one) => one.close()));
    const entry = Buffer.alloc(entryBytes, 'entry');
    const writer = client.writer();
    for (let i = 0; i * entryBytes < appendedBytes; i += 1) await writer.write(entry);
    await writer.close({ timeoutMs: 60_000 });
    await cluster.settled(client);
    for (const id of cluster.ids) {
      const bytes = await cluster.residentBytesPeak(id);
      t.ok(bytes < residentBytesMax, `${id} took at most ${Math.round(bytes / 2 ** 20)} MiB`);
    }
  },
);
