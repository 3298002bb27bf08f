/** How a reader that follows the log returns its credits, against a simulated node. */
import t from 'tap';
import { SimulatedCluster } from '../../testing/simulated-cluster.js';
import { firstSeed } from '../support/seeds.js';

t.test('small pages share a message, and a large one restores the whole window', async (t) => {
  const cluster = await SimulatedCluster.start({ seed: firstSeed, size: 1 });
  t.teardown(() => cluster.close());
  const { service } = await cluster.leader();
  const tail = service.tail.bind(service);
  let messages = 0;
  let window = 0;
  service.tail = (request, handlers) => {
    const stream = tail(request, {
      onClose: (error) => handlers.onClose(error),
      onPage(page) {
        window -= 1;
        handlers.onPage(page);
      },
    });
    const credit = stream.credit.bind(stream);
    stream.credit = (pages) => {
      messages += 1;
      window += pages;
      credit(pages);
    };
    return stream;
  };
  const client = cluster.client();
  const entries = client.read({ follow: true })[Symbol.asyncIterator]();
  const pass = async (count: number, bytes: number) => {
    const windows = new Set<number>();
    messages = 0;
    for (let i = 0; i < count; i += 1) {
      await cluster.clock.run(Promise.all([client.append('x'.repeat(bytes)), entries.next()]));
      await cluster.clock.run(cluster.sleep(20));
      windows.add(window);
    }
    return { messages, smallestWindow: Math.min(...windows) };
  };
  await pass(40, 100);
  t.same(await pass(30, 100), { messages: 10, smallestWindow: 2 });
  t.same(await pass(1, 10_000), { messages: 1, smallestWindow: 4 });
  t.same(await pass(10, 100), { messages: 10, smallestWindow: 4 });
});
