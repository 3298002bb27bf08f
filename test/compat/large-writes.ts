/** Large writes across an upgrade from 0.2.0, with real processes, named logs, eviction and SIGKILL. */
import { randomBytes } from 'node:crypto';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import type { Test } from 'tap';
import type { Client } from '../../index.js';
import { connect, Node } from '../../index.js';
import { systemDisk } from '../../server/disk/system-disk.js';
import { loadIdentity } from '../../server/identity/identity.js';
import { durableEndOf } from '../../server/log/truncation.js';
import { largeWriteBytesDefault, largeWritesMin } from '../../server/log/write-mode.js';
import {
  entriesOf,
  fingerprint,
  untilArchived,
  untilEvicted,
} from '../server/archive/archive-processes.js';
import { until } from '../support/embedded-cluster.js';
import { ProcessCluster } from '../support/process-cluster.js';
import { temporaryDirectory } from '../support/temporary.js';
import type { Release } from './releases.js';
import { current, loglog } from './releases.js';
import { switchNode } from './rolling-restart.js';
import { patient } from './shop.js';

/** Remembers what one log has acknowledged. */
class Load {
  readonly entries: string[] = [];
  readonly log: Client;

  constructor(log: Client) {
    this.log = log;
  }

  async append(count = largeWritesMin + 4): Promise<void> {
    for (let i = 0; i < count; i += 1) {
      const data = randomBytes(largeWriteBytesDefault);
      this.entries.push(fingerprint((await this.log.append(data, patient)).offset, data));
    }
  }
}

async function filesNamed({ nodes }: ProcessCluster, ending: string): Promise<string[][]> {
  const lists = nodes.map(({ directory }) => readdir(directory, { recursive: true }));
  return (await Promise.all(lists)).map((names) => names.filter((name) => name.endsWith(ending)));
}

async function isAppending(directory: string): Promise<boolean> {
  const { clusterId = '' } = (await loadIdentity(systemDisk, directory)) ?? {};
  return (await durableEndOf(systemDisk, directory, clusterId)) !== undefined;
}

/** The sealed segments of the default log that all stopped nodes still have. */
async function checkSegments(t: Test, cluster: ProcessCluster): Promise<void> {
  const [first = [], ...others] = await filesNamed(cluster, '.index');
  const shared = first.filter((name) => others.every((names) => names.includes(name)));
  t.ok(shared.length > 0);
  for (const name of shared) {
    const segment = name.replace(/index$/, 'segment');
    const reads = cluster.nodes.map(({ directory }) => readFile(join(directory, segment)));
    const copies = await Promise.all(reads);
    t.ok(
      copies.every((copy) => copies[0]?.equals(copy)),
      `${segment} is identical`,
    );
  }
}

export async function upgradesToLargeWrites(t: Test, previous: Release): Promise<void> {
  const flags = ['--segment-bytes', '1MiB', '--archive-interval', '1s', '--retain-bytes', '4MiB'];
  const cluster = await ProcessCluster.plan(t, 3, flags);
  const root = await temporaryDirectory(t, () => cluster.stop());
  const url = pathToFileURL(join(root, 'archive')).href;
  flags.push('--archive', url);
  await cluster.start(previous.program);
  await using client = await connect(cluster.addresses, patient);
  const target = ['--cluster', cluster.addresses.join()];
  const main = new Load(client);
  await main.append(2);
  for (const id of cluster.ids) await switchNode(cluster, client, id, current);
  await client.logs.create('orders', patient);
  const loads = [main, new Load(client.log('orders'))];
  const appendAll = () => Promise.all(loads.map((load) => load.append()));
  await appendAll();
  t.same((await filesNamed(cluster, 'durable-end')).flat(), [], 'not before finalizing');

  await cluster.killNodes(['n1']);
  await cluster.restart('n1', previous.program);
  await appendAll();
  await t.rejects(loglog(current, 'upgrade', 'finalize', ...target), /n1 supports peer protocol 8/);
  await switchNode(cluster, client, 'n1', current);
  t.match(await loglog(current, 'upgrade', 'finalize', ...target), 'version is 13');
  await until('all six replicas to append', async () => {
    await appendAll();
    return (await filesNamed(cluster, 'durable-end')).flat().length === 6;
  });

  const { directory } = cluster.process('n1').plan;
  await until('n1 to append', async () => {
    await main.append(1);
    return isAppending(directory);
  });
  const interrupted = appendAll();
  await cluster.killNodes(cluster.ids);
  const refusal = await loglog(previous, 'verify', directory).catch((error: unknown) => error);
  t.match(refusal, { stdout: /unknown format version 2/ });
  t.match(await loglog(current, 'verify', directory, '--all'), 'no problems found');
  await cluster.start();
  await interrupted;
  await untilEvicted(client);
  for (const { log, entries } of loads) {
    t.same(await entriesOf(log, { verify: true }), entries);
    await untilArchived(log);
  }
  const backup = join(root, 'backup');
  await loglog(current, 'backup', backup, ...target);
  await cluster.stop();
  await checkSegments(t, cluster);
  for (const [i, source] of [url, backup].entries()) {
    const data = join(root, `restored-${i}`);
    const refused = ['restore', source, '--data', `${data}-old`, '--id=n1', '--cluster-name=copy'];
    await t.rejects(loglog(previous, ...refused), /upgraded to peer protocol 13/);
    await loglog(current, 'restore', source, '--data', data, '--id=n1', '--cluster-name=copy');
    await using node = await Node.start({
      id: 'n1',
      clusterName: 'copy',
      directory: data,
      archive: url,
    });
    await using copy = node.client();
    t.same(await entriesOf(copy, { verify: true }), main.entries, source);
  }
}
