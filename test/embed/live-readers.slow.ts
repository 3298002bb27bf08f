/** Libraries such as RxJS and GraphQL subscriptions end an iterator while its `next` is pending. */
import t from 'tap';
import { Machine, open } from '../../index.js';

t.test('return ends every idle live reader', async (t) => {
  await using loglog = await open({ temporary: true });
  const { client, keys, streams } = loglog;
  const log = await client.logs.create('own').then(() => client.log('own'));
  await using machine = await Machine.open(client, { name: 'own', apply: () => 1 });
  await Promise.all([keys.set('k', 1), streams.create('s', { content: [1] }), log.append('x')]);
  const readers: Record<string, AsyncIterable<unknown>> = {
    'keys.watch': keys.watch(),
    'streams.read': streams.read('s', { follow: true }),
    'client.read': log.read({ follow: true }),
    'machine.watch': machine.watch(),
  };
  for (const [name, reader] of Object.entries(readers)) {
    const iterator = reader[Symbol.asyncIterator]();
    await iterator.next();
    const pending = iterator.next();
    await keys.get('k');
    t.same([(await iterator.return?.())?.done, (await pending).done], [true, true], name);
  }
});
