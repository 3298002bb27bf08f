/** Only callers that may read a prefix can consume it or see its failures. A denied call changes nothing. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { advisoryMagic, startsWith } from '../../proto/machine-entries.js';
import { shardNames } from '../../streams/state/routes.js';
import { connect, open, Streams } from '../../index.js';
import { hashOf } from '../server/access/access-fixture.js';
import { TestAuthority } from '../support/certificates.js';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { recordedWarnings } from '../support/recorded-warnings.js';
import { drain, failOn } from './failed-groups.js';
import { all, codeOf } from './simulated-streams.js';
import { machineLog } from '../support/machine-log.js';

const rights = ['append', 'read'];
const everyLog = ['_default', 'streams-*'];
const shards = shardNames('orders/eu/', 2);
const clients = {
  worker: { rights, logs: everyLog },
  appender: { rights: ['append'], logs: everyLog },
  reader: { rights: ['read'], logs: everyLog },
  unsharded: { rights },
  'one-shard': { rights, logs: ['_default', shards[0]] },
  'only-shards': { rights, logs: ['streams-*'] },
  browser: { rights, streams: ['orders/'] },
};
type Name = keyof typeof clients;

const authority = await TestAuthority.create(t);
const tls = await authority.nodes('n1');
const access = join(authority.directory, 'access.json');
const withTokens = Object.entries(clients).map(([name, rules]) => [
  name,
  { ...rules, tokens: [hashOf(name)] },
]);
await writeFile(access, JSON.stringify({ clients: Object.fromEntries(withTokens) }));
const node = (await EmbeddedCluster.start(t, 1, { tls, access })).node('n1');
const admin = node.client();
const own = await Streams.open(node);
t.teardown(() => Promise.all([own.close(), admin.close()]));

const billing = { prefix: 'orders/', onFailure: 'skip' } as const;
const paths = ['orders/us', ...['a', 'b', 'c', 'd'].map((key) => `orders/eu/${key}`)];
await own.shard('orders/eu/', { logs: 2 });
await failOn(own, 'billing', billing, paths);

/** A caller that cannot even connect or open the streams is denied as well. */
async function as<Result>(
  token: Name,
  replica: boolean,
  call: (streams: Streams) => Promise<Result>,
): Promise<Result> {
  await using client = await connect(node.address, { tls: { ca: tls.ca }, token });
  await using streams = await Streams.open(client, { replica });
  return await call(streams);
}

t.test('open does not share an instance between the token functions of two users', async (t) => {
  const { logger, warnings } = recordedWarnings();
  let rotation = '';
  const openAs = (name: Name) =>
    open({
      cluster: node.address,
      tls: { ca: tls.ca },
      token: () => name + rotation,
      handleSignals: false,
      logger,
    });
  await using worker = await openAs('worker');
  await using reader = await openAs('reader');
  await t.rejects(reader.streams.create('forbidden'), { code: 'PERMISSION_DENIED' });
  t.ok((await openAs('worker')) === worker && (await openAs('reader')) === reader);
  rotation = '-2';
  t.ok((await openAs('reader')) === reader, 'a rotated token makes no connection');
  rotation = '';
  t.equal(warnings(/another token/).length, 1);
});

const ignore = (): void => {};
const reads = {
  list: ({ groups }: Streams) => groups.list(),
  'the first failure': ({ groups }: Streams) => groups.failures('billing').next(),
};
const writes = {
  join: (streams: Streams) => streams.consume('billing', billing, ignore),
  create: (streams: Streams) => streams.consume('other', { prefix: 'orders/' }, ignore),
  'create for all streams': (streams: Streams) => streams.consume('other', { prefix: '' }, ignore),
  retry: ({ groups }: Streams) => groups.retry('billing'),
  discard: ({ groups }: Streams) => groups.discard('billing', { path: 'orders/us' }),
  delete: ({ groups }: Streams) => groups.delete('billing'),
};
const schedule = (streams: Streams) => streams.schedule('report', '@daily', ignore);

const denials: Readonly<
  Record<Exclude<Name, 'worker'>, Record<string, (streams: Streams) => Promise<unknown>>>
> = {
  appender: { ...reads, ...writes, schedule },
  reader: { ...writes, schedule },
  unsharded: { ...reads, ...writes },
  'one-shard': { ...reads, ...writes },
  'only-shards': { ...reads, ...writes, schedule },
  browser: { ...reads, ...writes, schedule },
};

/** The offsets of the entries of each log, without the digests that the replicas compare periodically. */
function changes(): Promise<number[][]> {
  const offsets = [machineLog(admin), ...shards.map((name) => admin.log(name))].map(async (log) =>
    (await all(log.read())).flatMap(({ data, offset }) =>
      startsWith(data, advisoryMagic) ? [] : offset,
    ),
  );
  return Promise.all(offsets);
}

for (const [name, calls] of Object.entries(denials)) {
  t.test(`${name} is denied, and writes nothing`, async (t) => {
    const before = [await own.groups.list(), await changes()];
    for (const replica of [false, true]) {
      for (const [what, call] of Object.entries(calls))
        t.equal(
          await codeOf(as(name as Name, replica, call)),
          'PERMISSION_DENIED',
          `${what}, replica: ${replica}`,
        );
    }
    t.same([await own.groups.list(), await changes()], before);
  });
}

t.test('a denial names the shard and the remedy', async (t) => {
  await t.rejects(as('one-shard', false, writes.create), {
    message: new RegExp(`log ${shards[1]}.* add _default and streams-\\* to its 'logs'`),
  });
});

t.test('the read permission suffices for failures and dead letters', async (t) => {
  const failures = await as('reader', false, ({ groups }) => all(groups.failures('billing')));
  t.same(
    failures.map(({ path, data }) => `${path} ${String(data)}`).sort(),
    paths.map((path) => `${path} order`).sort(),
  );
});

t.test('a group outside the shards needs no permission for them', async (t) => {
  await as('unsharded', false, async (streams) => {
    t.same(await drain(streams, 'us', { prefix: 'orders/us' }, 1), ['orders/us order']);
    t.same(await all(streams.groups.failures('us')), []);
    t.equal(await streams.groups.delete('us'), true);
  });
});

t.test('a worker with both permissions on every log consumes all streams', async (t) => {
  await as('worker', false, async (streams) => {
    t.equal(await streams.groups.retry('billing'), paths.length);
    t.equal((await drain(streams, 'billing', billing, paths.length)).length, paths.length);
  });
});
