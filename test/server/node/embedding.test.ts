import { join } from 'node:path';
import t from 'tap';
import { Node } from '../../../index.js';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';

t.test('three nodes without a port for clients take appends on each of them', async (t) => {
  const directory = await temporaryDirectory(t);
  const port = await freeBasePort(3);
  const ids = ['n1', 'n2', 'n3'];
  const peers = Object.fromEntries(ids.map((id, i) => [id, `127.0.0.1:${port + i}`]));
  const nodes = await Promise.all(
    ids.map((id) =>
      Node.start({ id, clusterName: 'inside', directory: join(directory, id), peers }),
    ),
  );
  t.teardown(() => Promise.all(nodes.map((node) => node.stop())));
  for (const node of nodes) {
    const client = node.client();
    await client.append(`from ${node.id}`);
    await client.close();
  }
});
