/** `loglog reclaim --erase` on three processes, judged by a search of all their files. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { quiet } from '../../common/logger.js';
import { Machine, open } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { add } from '../machine/machine-fixture.js';
import { StreamsProcesses } from '../streams/streams-processes.js';
import { until } from '../support/embedded-cluster.js';
import { Customer } from './erased-customer.js';
import { resultOf, Shell } from './shell.js';

const cluster = await StreamsProcesses.start(t, 3);
const shell = new Shell(cluster.addresses);
const loglog = await open({ cluster: cluster.addresses, handleSignals: false, logger: quiet });
const { client, keys, streams } = loglog;
const erase = ['reclaim', '--erase'];
const prefixes = ['orders/', 'chats/'];
const kept = new Customer(loglog);

await client.append('an entry');
await streams.shard('chats/', { logs: 1 });
const feed = await streams.feed('orders/');
await kept.write(prefixes);

async function deletedCustomer(t: Test): Promise<Customer> {
  const customer = new Customer(loglog);
  await customer.write(prefixes);
  for (const { id, directory } of cluster.nodes) {
    for (const place of [/^logs.*segment$/, /^jobs/, /^streams.[^s]/, /^streams.shards/])
      await until(`the text in ${place} of ${id}`, () =>
        customer.filesIn(directory).some((path) => place.test(path)),
      );
  }
  await customer.delete(prefixes);
  t.pass('the search finds the text in the logs and stores of every node');
  return customer;
}

function checkErased(t: Test, customer: Customer): void {
  for (const { id, directory } of cluster.nodes) t.same(customer.filesIn(directory), [], id);
}

t.test('no file of any node keeps the text, and the cluster serves meanwhile', async (t) => {
  await using counter = await Machine.open(client, { name: 'counter', apply: add });
  await counter.submit('5');
  const customer = await deletedCustomer(t);
  let [isErasing, count] = [true, 0];
  const erasing = shell.json(...erase).finally(() => (isErasing = false));
  for (; isErasing; count += 1)
    await Promise.all([
      keys.increment('count'),
      streams.append('orders/count', { count }, count === 0 ? { expect: null } : {}),
    ]);
  t.match(await erasing, { erased: true, nodes: cluster.ids, archives: { length: 0 } });
  checkErased(t, customer);
  t.equal((await keys.get('count'))?.value, count);
  let appends = 0;
  for await (const _ of feed.read()) appends += 1;
  t.equal(appends, count + 2, 'the feed has the other appends');
  for (const prefix of prefixes) await kept.checkIntact(t, prefix);
  t.same(textsOf(await collect(client.read())), ['an entry']);
  await counter.close();
  await using rebuilt = await Machine.open(client, { name: 'counter', apply: add });
  t.equal(await rebuilt.submit('1'), 6, "the application's machine has written a snapshot");
  await rebuilt.close();
  await client.cursor('machine/counter').remove();
});

t.test('after nodes were killed during an erasure, the next one completes it', async (t) => {
  const customer = await deletedCustomer(t);
  const command = shell.start(erase);
  const ended = resultOf(command);
  const copy = join(cluster.process('n2').plan.directory, 'jobs', 'rewrite');
  while (!existsSync(copy) && command.exitCode === null) await nextTurn();
  await cluster.killNodes(cluster.ids);
  command.kill('SIGKILL');
  await ended;
  await Promise.all(['n1', 'n2'].map((id) => cluster.restart(id)));
  const { status, stderr } = await shell.run(erase);
  t.not(status, 0);
  t.match(stderr, /UNAVAILABLE deleted data remains: node n3 is down or lags/);
  await cluster.restart('n3');
  await shell.output(erase);
  checkErased(t, customer);
  for (const prefix of prefixes) await kept.checkIntact(t, prefix);
  await loglog.close();
});
