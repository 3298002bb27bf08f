/**
 * An operator who follows the manual, makes mistakes, and believes a clean status. None of the mistakes is a
 * destructive command, so no acknowledged entry may be lost, except those that a revert gives up.
 */
import assert from 'node:assert/strict';
import { Streams } from '../../../index.js';
import { uniform } from '../../../testing/delays.js';
import type { DiskSnapshot } from '../../../testing/memory-disk.js';
import type { Dice } from '../../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../../testing/seeded-random.js';
import type { Receipts } from '../../support/ledger.js';
import { Ledger } from '../../support/ledger.js';
import type { StatusReport } from '../../support/status-report.js';
import { isDrained } from '../../support/status-report.js';
import { regrow, restoreFirstNode } from './restoring.js';
import type { Flags } from './site.js';
import { learner, retainBytes, Site, voters } from './site.js';

const firstUrl = 's3://bucket/0';

/** Another cluster archives here, with logs of the same names. */
const sharedUrl = 's3://bucket/shared';

const shardedPrefix = 'chats/';
const paths = ['plain', 'chats/1', 'chats/2', 'chats/3'];
const retention = { retainBytes };

const wrongFlags: readonly Flags[] = [
  { archive: 'off' },
  { archive: 's3://mistyped' },
  { archive: sharedUrl },
  { archiveRetainAgeMs: 1000 },
];

interface ColdCopy {
  readonly disks: readonly DiskSnapshot[];
  readonly receipts: Receipts;
}

export class CarelessOperator {
  readonly #tell: (step: string) => void;
  readonly #seed: number;
  readonly #dice: Dice;
  readonly #site: Site;
  readonly #ledger = new Ledger({ entryBytes: 20_000, messageBytes: 8000 });
  /** The locations that the cluster has used. */
  readonly #urls = [firstUrl];

  constructor(seed: number, tell: (step: string) => void) {
    this.#tell = tell;
    this.#seed = seed;
    this.#dice = diceOf(seededRandom(seed));
    this.#site = new Site(seed, firstUrl);
  }

  /** Makes every mistake once, in a random order. Rejects if an invariant is violated. */
  async run(): Promise<void> {
    const site = this.#site;
    const { clock } = site.cluster;
    const neighbour = await this.#archiveOfNeighbour();
    await clock.run(this.#setUp());
    const mistakes = [
      () => this.#omitFlag(),
      () => this.#changeFlag(),
      () => this.#revertToCopies(),
      () => this.#moveArchive(this.#freshUrl()),
      () => this.#moveArchive(this.#dice.pick([sharedUrl, ...this.#urls])),
      () => this.#abandonMove(),
      () => this.#interruptLogMove(),
      () => this.#restoreTwice(),
    ];
    while (mistakes.length > 0) {
      const [mistake] = mistakes.splice(this.#dice.below(mistakes.length), 1);
      await clock.run(mistake?.() ?? Promise.resolve());
      await clock.run(this.#ledger.checkAll(site.application));
      if (this.#dice.below(3) === 0) await this.#drill();
    }
    await this.#drill();
    for (const [url, name, bytes] of neighbour)
      assert.equal(site.cluster.objectStore(url).objects.get(name), bytes, `${url}/${name}`);
  }

  async #archiveOfNeighbour(): Promise<(readonly [string, string, Buffer])[]> {
    const other = new Site(this.#seed + 1, sharedUrl);
    const work = async () => {
      await Promise.all(voters.map((id) => other.cluster.node(id).start(other.flags)));
      await other.insist(async (client) => {
        await client.logs.create('replicated');
        await client.log('replicated').append('of the neighbour');
      });
      await other.cluster.sleep(3000);
    };
    await other.cluster.clock.run(work());
    return other.storesAt(sharedUrl).flatMap(({ url, objects }) =>
      [...objects].map(([name, bytes]) => {
        this.#site.cluster.objectStore(url).objects.set(name, bytes);
        return [url, name, bytes] as const;
      }),
    );
  }

  async #setUp(): Promise<void> {
    const site = this.#site;
    await site.startAll();
    const { peerAddress: address } = site.cluster.node(learner);
    await site.insist((client) => client.changeMembers({ type: 'add', id: learner, address }));
    await this.#ledger.createLog(site.application, 'replicated', { retention });
    await this.#ledger.createLog(site.application, 'single', { replicaCount: 1, retention });
    await site.insist(async (client) => {
      await Streams.enableTiering(client);
      const streams = await Streams.open(client, { replica: false });
      for (const name of await streams.shard(shardedPrefix, { logs: 2 }))
        await client.logs.retain(name, { retainBytes });
    });
    for (const path of paths) await this.#ledger.createStream(site.application, path);
    await this.#write(9);
  }

  /** Appends `count` entries to each log, and one message to each stream. */
  async #write(count = 6): Promise<void> {
    const { application } = this.#site;
    const toLogs = this.#ledger.logAppenders(application).map(async (append) => {
      for (let i = 0; i < count; i += 1) await append();
    });
    const toStreams = this.#ledger.streamAppenders(application).map((append) => append());
    await Promise.all([...toLogs, ...toStreams]);
  }

  #freshUrl(): string {
    return `s3://bucket/${this.#urls.length}`;
  }

  /** The node creates and leads a log without ever having had the flag, as a new learner does. */
  async #omitFlag(): Promise<void> {
    const site = this.#site;
    const id = this.#dice.pick(site.ids);
    const name = `on-${id}`;
    this.#tell(`omit --archive on ${id}`);
    await site.restart(id, { archiveIntervalMs: 1000, retainBytes });
    await this.#ledger.createLog(site.application, name, { nodes: [id], retention });
    await this.#lead(id);
    await this.#write(9);
    await site.statusWith(({ isClean }) => isClean);
    await site.restart(id);
  }

  async #changeFlag(): Promise<void> {
    const site = this.#site;
    const id = this.#dice.pick(voters);
    const wrong = this.#dice.pick(
      wrongFlags.filter(({ archive }) => archive !== site.flags.archive),
    );
    this.#tell(`start ${id} with ${JSON.stringify(wrong)}`);
    await site.restart(id, { ...site.flags, ...wrong });
    await this.#lead(id);
    await this.#write();
    await site.cluster.sleep(12_000);
    const { isClean, text } = await site.status();
    assert.ok(!isClean && text.includes(` on ${id}`), `the flag is not reported:\n${text}`);
    await site.restart(id);
  }

  async #lead(id: string): Promise<void> {
    const site = this.#site;
    if (voters.includes(id)) await site.insist((client) => client.transfer(id));
    await site.insist(({ logs }) => logs.move('single', [id], { timeoutMs: 30_000 }));
  }

  async #revertToCopies(): Promise<void> {
    const site = this.#site;
    const { nodes } = site.cluster;
    await site.stopAll();
    const copy: ColdCopy = {
      disks: nodes.map(({ disk }) => disk.snapshot()),
      receipts: structuredClone(this.#ledger.receipts),
    };
    await site.startAll();
    await this.#write(9);
    await site.stopAll();
    const hasOutage = this.#dice.below(2) === 0;
    this.#tell(`revert to cold copies${hasOutage ? ' during an outage' : ''}`);
    copy.disks.forEach((snapshot, i) => nodes[i]?.disk.restore(snapshot));
    this.#ledger.receipts = copy.receipts;
    for (const store of site.storesAt(site.url)) store.faults = { outage: Number(hasOutage) };
    await site.startAll();
    await this.#write(15);
    for (const store of site.storesAt(site.url)) store.faults = {};
    await site.cluster.sleep(15_000);
    await this.#ledger.checkAll(site.application);
    await this.#settle();
  }

  /** Uploads to the new location are slow, and the old one is deleted as soon as the status allows it. */
  async #moveArchive(url: string): Promise<void> {
    const site = this.#site;
    const from = site.url;
    if (url === from) return;
    this.#tell(`move the archive from ${from} to ${url}`);
    const slow = site.cluster.objectStore(`${url}/logs/replicated`);
    const { delay } = slow;
    slow.delay = uniform(200, 600);
    await Promise.all([this.#restartAll(url), this.#write(3)]);
    if (this.#dice.below(2) === 0) {
      const id = this.#dice.pick(site.ids);
      site.kill(id);
      await site.start(id);
    }
    const { lineage } = await this.#settle();
    slow.delay = delay;
    this.#deleteObjects(from, (name) => name.includes(`/${lineage}/`) || from !== sharedUrl);
  }

  async #restartAll(url: string): Promise<void> {
    const site = this.#site;
    site.flags = { ...site.flags, archive: url };
    if (!this.#urls.includes(url)) this.#urls.push(url);
    for (const id of site.ids) await site.restart(id);
  }

  /** Waits for a clean status, and follows its advice if the location holds another history. */
  async #settle(): Promise<StatusReport> {
    const site = this.#site;
    const isConflict = ({ text }: StatusReport) => text.includes('belongs to another history');
    const report = await site.statusWith(
      (each) => (each.isClean && each.url === site.url) || isConflict(each),
    );
    if (report.isClean) return report;
    this.#tell(`move to ${this.#freshUrl()}, as advised`);
    await this.#restartAll(this.#freshUrl());
    return site.statusWith(({ isClean, url }) => isClean && url === site.url);
  }

  #deleteObjects(url: string, isUnused: (name: string) => boolean): void {
    for (const { objects } of this.#site.storesAt(url))
      for (const name of objects.keys()) if (isUnused(name)) objects.delete(name);
  }

  async #abandonMove(): Promise<void> {
    const site = this.#site;
    const changed = site.ids.slice(0, 1 + this.#dice.below(site.ids.length));
    this.#tell(`begin a move on ${changed.join()}, and reverse it`);
    for (const id of changed) await site.restart(id, { ...site.flags, archive: 's3://abandoned' });
    await this.#write(3);
    for (const id of changed) await site.restart(id);
    await this.#settle();
    this.#deleteObjects('s3://abandoned', () => true);
  }

  async #interruptLogMove(): Promise<void> {
    const site = this.#site;
    const omitted = this.#dice.pick(voters);
    const nodes = site.ids.filter((id) => id !== omitted);
    this.#tell(`interrupt a move of a log to ${nodes.join()}, and reverse it`);
    const timeoutMs = 1 + this.#dice.below(1000);
    await site.command(({ logs }) => logs.move('replicated', nodes, { timeoutMs })).catch(() => {});
    site.kill(learner);
    const back = site.insist(({ logs }) => logs.move('replicated', voters, { timeoutMs: 30_000 }));
    await Promise.all([back, site.cluster.sleep(2000).then(() => site.start(learner))]);
    await this.#write(3);
  }

  async #restoreTwice(): Promise<void> {
    const site = this.#site;
    for (const round of [1, 2]) {
      const { lineage = 0 } = await site.statusWith(isDrained);
      const forgets = this.#dice.below(2) === 0;
      this.#tell(`restore ${site.url}${forgets ? ' without --archive' : ''}`);
      const flags = forgets ? { retainBytes } : site.flags;
      await restoreFirstNode(site, { url: site.url, lineage }, flags, this.#dice);
      await this.#write();
      if (forgets) {
        await site.cluster.sleep(5000);
        assert.match((await site.status()).text, /restored or recovered/);
        await site.restart('n1', { ...site.flags, peers: { n1: 'n1:1' } });
      }
      await this.#settle();
      this.#deleteObjects(site.url, (name) => name.includes(`/${lineage}/`));
      if (round === 2) await regrow(site);
    }
  }

  /** Whenever the status is clean, a restore from the objects of that moment returns everything that it promises. */
  async #drill(): Promise<void> {
    const site = this.#site;
    this.#tell('restore drill');
    await site.cluster.clock.run(this.#write(1));
    const report = await site.cluster.clock.run(site.statusWith(({ isClean }) => isClean));
    const { url = '', lineage = 0 } = report;
    const drill = new Site(this.#seed + 2, url);
    for (const store of site.storesAt(url))
      for (const [name, bytes] of store.objects)
        drill.cluster.objectStore(store.url).objects.set(name, bytes);
    await drill.cluster.clock.run(restoreFirstNode(drill, { url, lineage }, {}, this.#dice));
    await drill.cluster.clock.run(this.#ledger.checkRestored(drill.application, report));
  }
}
