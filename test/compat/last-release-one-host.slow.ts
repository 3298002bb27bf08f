/** One host of three is upgraded by mistake. The other two keep their data and keep serving, and the one can return. */
import type { Test } from 'tap';
import t from 'tap';
import type { Client, OpenOptions } from '../../index.js';
import { collect, textsOf } from '../client/helpers.js';
import { entriesOf } from '../server/archive/archive-processes.js';
import { filesWith, newMarker } from '../support/file-search.js';
import { HostProcess, until } from '../support/host-process.js';
import type { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import { checkWrites, start, startCluster, write } from './machines-upgrade.js';
import { buildLastRelease, current, loglog, moduleUrl } from './releases.js';
import { patient } from './shop.js';

const previous = await buildLastRelease(t);
const marker = newMarker();

/** A write that no node refuses waits for a leader. This is several election timeouts. */
const attemptMs = 5000;

/** Runs an application of the current code that attempts every kind of write. Returns those that succeeded. */
async function attemptWrites(t: Test, options: OpenOptions): Promise<string[]> {
  const program = `
    const { Machine, open } = await import(${JSON.stringify(moduleUrl(current, 'index.js'))});
    const marker = '${marker}';
    const writes = {
      entry: ({ client }) => client.append(marker),
      event: ({ client }) => client.log('events').append(marker),
      log: ({ client }) => client.logs.create(marker),
      stream: ({ streams }) => streams.append('orders', [marker]),
      feed: ({ streams }) => streams.feed(marker + '/'),
      key: ({ keys }) => keys.set('writes', marker),
      lock: ({ locks }) => locks.request(marker, () => {}),
      machine: async ({ client }) => (await Machine.open(client, { name: marker, apply() {} })).submit(marker),
    };
    const finish = () => setTimeout(() => console.log('attempted'), ${attemptMs});
    // Without a leader, an embedded node never opens.
    const warn = (_, message) => message === 'rejected a node' && finish();
    const logger = { debug() {}, info() {}, warn, error: warn };
    const opening = open({ ...${JSON.stringify(options)}, logger });
    for (const [name, write] of Object.entries(writes))
      opening.then(write).then(() => console.log('wrote ' + name), ({ code }) => console.log('refused ' + code));
    opening.then(finish, finish);`;
  const command = [process.execPath, '--input-type=module', '--eval', program];
  const application = new HostProcess(t, await temporaryDirectory(t), command);
  await until('the attempts', () => application.output.includes('attempted'));
  await application.kill();
  t.notMatch(
    application.output,
    /refused (undefined|CONFIG_INVALID|INVALID_ARGUMENT)/,
    'the attempts are valid',
  );
  return application.output.match(/^wrote .*/gm) ?? [];
}

/** The options with which an application runs node n1 in its own process. */
function asFirstNode(cluster: ProcessCluster): OpenOptions {
  const { id, directory, address } = cluster.process('n1').plan;
  const peers = Object.fromEntries(cluster.nodes.map((node) => [node.id, node.peerAddress]));
  return { id, directory, listen: address, peers, clusterName: 'test' };
}

/** The version and the members of a log, as n2 and n3 report them. */
function membershipsOf(log: Client) {
  return until('the status of n2 and n3', async () => {
    const reports = (await log.status()).nodes.flatMap((node) =>
      node.reachable && node.nodeId !== 'n1'
        ? `${node.nodeId} has version ${node.clusterVersion} and voters ${node.nodes
            .filter(({ votes }) => votes)
            .map(({ id }) => id)
            .join()}`
        : [],
    );
    return reports.length === 2 ? reports.toSorted() : undefined;
  });
}

async function stateOf(client: Client) {
  const [events, machines] = [client.log('events'), client.log('_machines')];
  const logs = [client, events, machines];
  await Promise.all(logs.map((log) => log.end(patient)));
  return {
    memberships: await Promise.all(logs.map(membershipsOf)),
    entries: await entriesOf(client),
    events: await entriesOf(events),
  };
}

t.test('one upgraded host changes no data of two others, and can return', async (t) => {
  const { cluster, options, store, older, fences } = await startCluster(t, previous);
  await older.client.append('entry');
  const [before, records] = [
    await stateOf(older.client),
    await entriesOf(older.client.log('_machines')),
  ];
  const [first = '', ...others] = cluster.addresses;

  await cluster.process('n1').stop();
  await cluster.restart('n1', current.program);
  const attempts = [[first], others, cluster.addresses].map((cluster) =>
    attemptWrites(t, { cluster }),
  );
  t.strictSame(await Promise.all(attempts), [[], [], []], 'its clients write nothing');
  await t.rejects(loglog(current, 'upgrade', '--yes', '--timeout=3s', '--cluster', first));
  await cluster.process('n1').stop();
  t.strictSame(await attemptWrites(t, asFirstNode(cluster)), [], 'nor does an embedded node');
  await cluster.restart('n1', current.program);

  t.strictSame(await stateOf(older.client), before, 'entries, versions and members');
  // The machines of the two nodes may append records of their own.
  t.strictSame((await entriesOf(older.client.log('_machines'))).slice(0, records.length), records);
  await checkWrites(t, older, fences);
  fences.push(await write(older, fences.length));
  await checkWrites(t, older, fences);
  await older.close();
  await cluster.stop();
  for (const { id, directory } of cluster.nodes)
    t.strictSame(filesWith(directory, marker), [], `no file of ${id} has an attempted write`);

  // Every write now needs the node that has returned.
  await Promise.all(['n1', 'n2'].map((id) => cluster.restart(id, previous.program)));
  const returned = await start(t, previous, options, store);
  fences.push(await write(returned, fences.length));
  await checkWrites(t, returned, fences);
  await returned.client.log('local').append('n1 has returned', patient);
  t.strictSame(textsOf(await collect(returned.client.log('local').read())), [
    'only on n1',
    'n1 has returned',
  ]);
  await cluster.restart('n3', previous.program);
  await cluster.settled(returned.client);
  t.strictSame((await stateOf(returned.client)).memberships, before.memberships);
  await returned.close();
});
