/** The loss of every node and disk, with real processes and SeaweedFS behind a faulty proxy. */
import { setTimeout as sleep } from 'node:timers/promises';
import t from 'tap';
import type { Restored } from '../../../server/index.js';
import { pick, seededRandom } from '../../../testing/seeded-random.js';
import type { Application } from '../../compat/application.js';
import { messagesOf, openApplication } from '../../compat/application.js';
import { current } from '../../compat/releases.js';
import { until } from '../../support/embedded-cluster.js';
import { S3Proxy } from '../../support/s3-proxy.js';
import { archiveUrl, startSeaweed, useEndpoint, withoutSeaweed } from '../../support/seaweed.js';
import { firstSeed } from '../../support/seeds.js';
import { Deployment } from '../../manual/runbooks/deployment.js';
import {
  appendEntries,
  entriesOf,
  fingerprint,
  untilArchive,
  untilArchived,
  untilEvicted,
} from './archive-processes.js';

/** One acknowledged entry, followed by a cursor save, a stream message and a machine command. */
interface Round {
  readonly offset: number;
  readonly entry: string;
  /** The ends of both logs and the machine's state, once the round is complete. */
  end?: number;
  machinesEnd?: number;
  state?: unknown[];
}

async function load(application: Application, rounds: Round[]): Promise<never> {
  const { client, machine } = application;
  for (let index = 0; ; index++) {
    const data = `round ${index} `.repeat(1000);
    const { offset } = await client.append(data);
    const round: Round = { offset, entry: fingerprint(offset, data) };
    rounds.push(round);
    await client.cursor('billing').save(offset);
    await application.request('POST', 'chat', [index]);
    await machine.submit(data);
    round.state = await application.state();
    round.machinesEnd = (await client.log('_machines').end()).end;
    round.end = (await client.end()).end;
    await sleep(20);
  }
}

/** Closes an application whose cluster is gone. */
async function abandon(application: Application): Promise<void> {
  await Promise.allSettled([application.client.close({ timeoutMs: 1 })]);
  await Promise.allSettled([application[Symbol.asyncDispose]()]);
}

t.test(
  'three nodes are destroyed under load, and restored',
  { skip: withoutSeaweed },
  async (t) => {
    const proxy = await S3Proxy.start(t, (await startSeaweed(t)).endpoint);
    useEndpoint(proxy.endpoint);
    const random = seededRandom(firstSeed);
    const faults = ['unavailable', 'lostReply', 'corruptUpload'] as const;
    proxy.fault = () => (random.fraction() < 0.1 ? pick(faults, random) : undefined);
    const flags = {
      archive: archiveUrl,
      'archive-interval': '1s',
      'segment-bytes': '256KiB',
      'retain-bytes': '512KiB',
    };
    const site = await Deployment.start(t, 3, flags);
    const addresses = site.ids.map((id) => site.node(id).address);
    await using early = await current.library.connect(addresses);
    const first = await appendEntries(early, 60);
    await untilEvicted(early);
    const lost = await openApplication(current, addresses, site.path('lost'));
    t.teardown(() => abandon(lost));
    await lost.request('PUT', 'chat');
    const rounds: Round[] = [];
    const loading = load(lost, rounds).catch(() => undefined);
    await until('40 rounds', () => rounds.length > 40);
    const { archivedOffset: machinesArchived = NaN } = await untilArchived(
      lost.client.log('_machines'),
    );
    await untilArchived(lost.client);
    t.match(await site.run('loglog status'), /archived to \d+, lag (0 bytes|[\d.]+ \w*B) /);
    const { archivedOffset = NaN } = await untilArchive(
      lost.client,
      ({ lagBytes = 0 }) => lagBytes > 0,
    );
    await site.killAll();
    await abandon(lost);
    await loading;
    await site.run('rm -r n1 n2 n3 lost');

    let requests = 0;
    proxy.fault = () => (['cutReply', 'corruptDownload', undefined] as const)[requests++ % 3];
    const restore = `loglog restore ${archiveUrl} --id n1 --cluster-name orders --json`;
    const { endOffset, localOffset, sourceLineage } = JSON.parse(
      await site.run(`${restore} --data n1/data`),
    ) as Restored;
    proxy.heal();
    t.equal(endOffset >= archivedOffset, true, 'no more than the reported lag is lost');
    t.ok(localOffset > 0, 'old segments stay in the archive');
    const reports = (await site.run(`loglog verify ${archiveUrl} --json`)).trim().split('\n');
    t.same(
      reports.map((line) => (JSON.parse(line) as { ok: boolean }).ok),
      [true, true],
    );
    site.node('n1').flags['peers'] = `n1=${site.node('n1').peerAddress}`;
    await site.start('n1');
    await using restored = await openApplication(
      current,
      addresses.slice(0, 1),
      site.path('restored'),
    );
    const { client } = restored;

    const begun = rounds.filter(({ offset }) => offset < endOffset);
    const complete = begun.filter(({ end = Infinity }) => end <= endOffset).length;
    const entries = await entriesOf(client, { from: 0, to: endOffset, verify: true });
    const acknowledged = [...first, ...begun.map(({ entry }) => entry)];
    t.ok(complete >= 40);
    t.same(
      entries.filter((entry) => acknowledged.includes(entry)),
      acknowledged,
    );
    const messages = await messagesOf(restored, 'chat');
    const state = await restored.state();
    const position = await client.cursor('billing').position();
    const cursorRound = begun.findIndex(({ offset }) => offset === position) + 1;
    t.ok(
      cursorRound >= complete && cursorRound <= begun.length,
      `the cursor is at round ${cursorRound}`,
    );
    // The two logs are archived independently.
    const archived = rounds.filter(
      ({ machinesEnd = Infinity }) => machinesEnd <= machinesArchived,
    ).length;
    t.ok(archived >= 40);
    const counts = { stream: messages.length, machine: Number(state[0]) };
    for (const [name, count] of Object.entries(counts)) {
      t.ok(count >= archived && count <= rounds.length, `the ${name} is at round ${count}`);
    }
    t.same(messages, [...messages.keys()]);
    // The very last command can be archived without having been acknowledged.
    const expected = rounds[counts.machine - 1]?.state;
    if (expected !== undefined) t.strictSame(state, expected);
    t.equal(await restored.machine.submit('next'), counts.machine + 1);

    await untilArchived(client);
    t.match(await site.attempt(`${restore} --data drill`), { status: 2, stderr: /2 lineages/ });
    await site.add('n1', 'n2');
    await site.healthy();
    proxy.fault = ({ url = '' }) =>
      url.includes(String(sourceLineage)) ? 'unavailable' : undefined;
    await using other = await current.library.connect(site.node('n2').address);
    t.same(
      await entriesOf(other, { to: endOffset, node: 'n2' }),
      entries,
      'the new cluster has its own copy',
    );
    t.notMatch(
      await site.run('ls n2/data/log'),
      '0000000000000000',
      'a new node copies only the local part',
    );
  },
);
