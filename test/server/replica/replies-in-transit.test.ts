/** A request to a peer is neither repeated nor given up while its reply may be queued on a slow link. */
import t from 'tap';
import type { Disk } from '../../../server/disk/disk.js';
import type { PeerMessage } from '../../../server/peers/peer-messages.js';
import { PeerDonors } from '../../../server/repair/donors.js';
import { BaseTransfer } from '../../../server/replica/base-transfer.js';
import type { Store } from '../../../server/replica/store.js';
import { Assembler } from '../../../server/replica/write/assembler.js';
import { Batches } from '../log/log-fixture.js';
import { staging } from './staging.js';

const ignore = (): undefined => undefined;
const peers = (): string[] => ['n2', 'n3'];

function slowLink() {
  const link = { receivedUpToMs: -1, sent: [] as string[] };
  const links = {
    send: (_to: string, { type }: PeerMessage) => void link.sent.push(type),
    isInTransit: (_from: string, sentMs: number) => link.receivedUpToMs < sentMs,
  };
  return { ...staging(), link, links };
}

t.test('a body', async (t) => {
  const { pool, clock, link, links } = slowLink();
  const handlers = { ...links, onAppend: ignore, onMissing: ignore, recentBatch: ignore };
  const { headerBytes } = new Batches().next(40);
  const head = { type: 'append', term: 1, prevOffset: 0, prevTerm: 0, commitOffset: 0 } as const;
  new Assembler(pool, clock, 20, handlers).append('n2', 1, { ...head, items: [{ headerBytes }] });
  await clock.pass(10_000);
  t.same(link.sent, ['bodyRequest']);
  link.receivedUpToMs = clock.monotonicMs();
  await clock.pass(1000);
  t.equal(link.sent.length, 2, 'a lost request is repeated');
});

t.test('a piece of a base', async (t) => {
  const { clock, link, links } = slowLink();
  const bases = new BaseTransfer({ store: {} as Store, clock, links, peers, onFetched: ignore });
  bases.fetch('n2', 4096);
  await clock.pass(10_000);
  bases.fetch('n2', 4096);
  t.same(link.sent, ['baseRequest']);
  link.receivedUpToMs = clock.monotonicMs();
  bases.fetch('n2', 4096);
  t.equal(link.sent.length, 2, 'a lost request is repeated');
});

t.test('batches for a repair', async (t) => {
  const { clock, link, links } = slowLink();
  const donors = new PeerDonors({ peers, clock, links, disk: {} as Disk, dataDirectory: '' });
  donors.linkChanged('n2', true);
  const slow = donors.batchesFrom(0, 0, 1);
  const lost = donors.batchesFrom(0, 0, 1);
  await clock.pass(10_000);
  const items = [new Batches().next(40)];
  donors.replied('n2', { type: 'repairReply', term: 0, id: 1, items, lost: false });
  t.equal((await slow)?.length, 1);
  link.receivedUpToMs = clock.monotonicMs();
  await t.rejects(clock.run(lost), { code: 'UNAVAILABLE' });
});
