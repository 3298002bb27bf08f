/**
 * The operator of test/operator, with real processes. None of the mistakes is a destructive command, so no
 * acknowledged entry may be lost, except those that a revert gives up.
 */
import assert from 'node:assert/strict';
import { rename, rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import type { Dice } from '../../testing/seeded-random.js';
import { diceOf, seededRandom } from '../../testing/seeded-random.js';
import { Ledger, timeoutMs } from '../harness/ledger.js';
import type { StatusReport } from '../harness/status-report.js';
import { isDrained } from '../harness/status-report.js';
import type { OperatedCluster } from '../soak/operated-cluster.js';
import type { ServeFlags } from './careless-site.js';
import {
  CarelessSite,
  copyDirectory,
  filesIn,
  lineagesAt,
  retainBytes,
  serveFlags,
} from './careless-site.js';

export const mistakes = [
  'omit-flag',
  'change-flag',
  'revert',
  'move-archive',
  'share-archive',
  'swap-archives',
  'abandon-move',
  'interrupt-move',
  'restore-twice',
] as const;

export type Mistake = (typeof mistakes)[number];

const voters = ['n1', 'n2', 'n3'];
const learner = 'n4';

const shardedPrefix = 'chats/';

/** The two keys belong to different shards. */
const paths = ['plain', 'chats/1', 'chats/2'];

const retention = { retainBytes };

/** Long enough for a node to act on a wrong flag, if it were to. */
const exposureMs = 12_000;

export interface CarelessOptions {
  readonly directory: string;
  readonly seed: number;
  /** Each is made once, in an order that the seed decides. */
  readonly mistakes: readonly Mistake[];
  readonly signal: AbortSignal;
  readonly onProgress: (line: string) => void;
}

export interface CarelessResult {
  readonly ok: boolean;
  readonly entries: number;
  readonly messages: number;
  /** Commands that were killed before they ended. */
  readonly interrupted: number;
  /** Those that had evicted entries at the end. The default log has an empty name. */
  readonly evictedLogs: readonly string[];
  readonly problems: readonly string[];
}

export async function runCareless(options: CarelessOptions): Promise<CarelessResult> {
  const dice = diceOf(seededRandom(options.seed));
  const site = new CarelessSite(options.directory, dice, options.signal);
  const ledger = new Ledger({ entryBytes: 20_000, messageBytes: 40_000 });
  const problems: string[] = [];
  let evictedLogs: string[] = [];
  try {
    const url = site.newUrl();
    const cluster = await site.newCluster('careless', { archive: url });
    const { archives } = await new Operator({ options, dice, site, ledger, cluster, url }).run();
    evictedLogs = [...archives].flatMap(([name, each]) => (each?.localOffset ? [name] : []));
  } catch (error) {
    problems.push(String(error));
  } finally {
    await site.close();
  }
  const interrupted = site.interruptedCount;
  return { ok: problems.length === 0, ...ledger.counts, interrupted, evictedLogs, problems };
}

interface OperatorParts {
  readonly options: CarelessOptions;
  readonly dice: Dice;
  readonly site: CarelessSite;
  readonly ledger: Ledger;
  readonly cluster: OperatedCluster;
  readonly url: string;
}

/** Another cluster's archive, which has a log of the same name. */
interface Neighbour {
  readonly url: string;
  readonly lineages: readonly string[];
  readonly files: ReadonlyMap<string, Buffer>;
}

class Operator {
  readonly #options: CarelessOptions;
  readonly #dice: Dice;
  readonly #site: CarelessSite;
  readonly #ledger: Ledger;
  #cluster: OperatedCluster;
  /** The archive that every node is supposed to name. */
  #url: string;
  #neighbour: Neighbour | undefined;

  constructor({ options, dice, site, ledger, cluster, url }: OperatorParts) {
    this.#options = options;
    this.#dice = dice;
    this.#site = site;
    this.#ledger = ledger;
    this.#cluster = cluster;
    this.#url = url;
  }

  /** Returns the last status. Rejects if an invariant is violated. */
  async run(): Promise<StatusReport> {
    const actions: Record<Mistake, () => Promise<void>> = {
      'omit-flag': () => this.#omitFlag(),
      'change-flag': () => this.#changeFlag(),
      revert: () => this.#revertToCopies(),
      'move-archive': () => this.#moveArchive(this.#site.newUrl()),
      'share-archive': async () => this.#moveArchive(await this.#sharedUrl()),
      'swap-archives': () => this.#swapArchives(),
      'abandon-move': () => this.#abandonMove(),
      'interrupt-move': () => this.#interruptLogMove(),
      'restore-twice': () => this.#restoreTwice(),
    };
    await this.#setUp();
    const left = [...this.#options.mistakes];
    while (left.length > 0) {
      for (const mistake of left.splice(this.#dice.below(left.length), 1)) await actions[mistake]();
      await this.#ledger.checkAll(this.#cluster);
      if (left.length > 0 && this.#dice.below(3) === 0) await this.#drill();
    }
    const report = await this.#drill();
    const { lineages = [], files = new Map() } = this.#neighbour ?? {};
    assert.ok(isDeepStrictEqual(await filesIn(lineages), files), "the neighbour's archive changed");
    return report;
  }

  #tell(line: string): void {
    this.#options.onProgress(line);
  }

  async #setUp(): Promise<void> {
    const cluster = this.#cluster;
    const ledger = this.#ledger;
    this.#tell('set up');
    await cluster.fleet.found();
    await cluster.addLearner();
    await cluster.statusWith(({ isClean }) => isClean);
    await Promise.all([
      ledger.createLog(cluster, 'replicated', { nodes: voters, retention }),
      ledger.createLog(cluster, 'single', { replicaCount: 1, retention }),
    ]);
    await this.#site.interrupt(cluster, ['streams', 'shard', shardedPrefix, '--logs', '2'], () =>
      cluster.insist(async ({ client }) => (await client.logs.list()).logs.length > 2),
    );
    await cluster.shardAndTier(shardedPrefix, 2, retainBytes);
    for (const path of paths) await ledger.createStream(cluster, path);
    await this.#write(9);
  }

  /** Appends `count` entries to every log, and a third as many messages to every stream. */
  async #write(count = 6): Promise<void> {
    const times = (limit: number) => async (append: () => Promise<void>) => {
      for (let i = 0; i < limit; i += 1) await append();
    };
    await Promise.all([
      ...this.#ledger.logAppenders(this.#cluster).map(times(count)),
      ...this.#ledger.streamAppenders(this.#cluster).map(times(count / 3)),
    ]);
  }

  async #restart(id: string, flags: ServeFlags = { archive: this.#url }): Promise<void> {
    await this.#cluster.fleet.stop(id);
    await this.#cluster.fleet.restart(id, serveFlags(flags));
  }

  async #stopAll(): Promise<void> {
    const { fleet } = this.#cluster;
    await this.#cluster.disconnect();
    await Promise.all(fleet.ids.map((id) => fleet.stop(id)));
  }

  async #startAll(): Promise<void> {
    const { fleet } = this.#cluster;
    await Promise.all(fleet.ids.map((id) => fleet.restart(id, serveFlags({ archive: this.#url }))));
  }

  async #sharedUrl(): Promise<string> {
    if (this.#neighbour !== undefined) return this.#neighbour.url;
    const url = this.#site.newUrl('shared');
    const other = await this.#site.newCluster('neighbour', { archive: url });
    await other.fleet.foundAlone(async () => undefined);
    await other.insist(async ({ client }) => {
      await client.logs.create('replicated');
      await client.log('replicated').append('of the neighbour');
    });
    await other.statusWith(isDrained);
    await other.close();
    const lineages = await lineagesAt(url);
    assert.equal(lineages.length, 2, 'the neighbour has archived both of its logs');
    this.#neighbour = { url, lineages, files: await filesIn(lineages) };
    return url;
  }

  /** The node creates and leads a log without the flag, as a new learner does. */
  async #omitFlag(): Promise<void> {
    const id = this.#dice.pick(this.#cluster.fleet.ids);
    this.#tell(`omit --archive on ${id}`);
    await this.#restart(id, {});
    await this.#ledger.createLog(this.#cluster, `on-${id}`, { nodes: [id], retention });
    await this.#lead(id);
    await this.#write(9);
    await this.#cluster.statusWith(
      (report) => isDrained(report) && Boolean(report.archives.get(`on-${id}`)?.localOffset),
    );
    await this.#restart(id);
  }

  async #changeFlag(): Promise<void> {
    const id = this.#dice.pick(voters);
    const wrong = await this.#dice.pick<() => Promise<ServeFlags>>([
      async () => ({ archive: 'off' }),
      async () => ({ archive: this.#site.newUrl('mistyped') }),
      async () => ({ archive: await this.#sharedUrl() }),
      async () => ({ 'archive-retain-age': '1s' }),
    ])();
    if (wrong['archive'] === this.#url) return this.#changeFlag();
    this.#tell(`start ${id} with ${JSON.stringify(wrong)}`);
    await this.#restart(id, { archive: this.#url, ...wrong });
    await this.#lead(id);
    await this.#write();
    await sleep(exposureMs, undefined, { signal: this.#options.signal });
    await this.#cluster.statusWith(({ isClean, text }) => {
      assert.ok(!isClean, `the flag is not reported:\n${text}`);
      return new RegExp(`--archive.* on ${id}| on ${id}.*--archive`).test(text);
    });
    await this.#restart(id);
  }

  async #lead(id: string): Promise<void> {
    const cluster = this.#cluster;
    if (voters.includes(id)) await cluster.insist(({ client }) => client.transfer(id));
    await cluster.insist(({ client }) => client.logs.move('single', [id], { timeoutMs }));
  }

  async #revertToCopies(): Promise<void> {
    const { fleet } = this.#cluster;
    const hasOutage = this.#dice.below(2) === 0;
    this.#tell(`revert to cold copies${hasOutage ? ' during an outage' : ''}`);
    const copies = fleet.ids.map((id) => ({
      data: fleet.directoryOf(id),
      copy: this.#site.newPath(`copy-of-${id}`),
    }));
    await this.#stopAll();
    for (const { data, copy } of copies) await copyDirectory(data, copy);
    const receipts = structuredClone(this.#ledger.receipts);
    await this.#startAll();
    await this.#write(9);
    await this.#cluster.statusWith(isDrained);
    await this.#stopAll();
    for (const { data, copy } of copies) {
      await rm(data, { recursive: true });
      await rename(copy, data);
    }
    this.#ledger.receipts = receipts;
    const unmounted = this.#site.newPath('unmounted');
    if (hasOutage) await rename(fileURLToPath(this.#url), unmounted);
    await this.#startAll();
    await this.#write(15);
    if (hasOutage) await rename(unmounted, fileURLToPath(this.#url));
    await this.#cluster.statusWith((report) => {
      assert.ok(!isDrained(report), `the other history is not reported:\n${report.text}`);
      return hasOtherHistory(report);
    });
    await this.#ledger.checkAll(this.#cluster);
    await this.#settle();
  }

  /** The old location is deleted as soon as the status allows it. */
  async #moveArchive(url: string): Promise<void> {
    const { fleet } = this.#cluster;
    const from = this.#url;
    this.#tell(`move the archive from ${from} to ${url}`);
    await Promise.all([this.#restartAll(url), this.#write(3)]);
    if (this.#dice.below(2) === 0) {
      const id = this.#dice.pick(fleet.ids);
      await fleet.kill(id);
      await this.#restart(id);
    }
    await this.#settle();
    await this.#deleteOwn(await lineagesAt(from));
  }

  /** The cluster returns to a location that holds an earlier, shorter copy. */
  async #swapArchives(): Promise<void> {
    const first = this.#url;
    const second = this.#site.newUrl();
    this.#tell(`move the archive to ${second}, and keep the old location`);
    await this.#restartAll(second);
    await this.#settle();
    await this.#write(9);
    await this.#moveArchive(first);
  }

  async #restartAll(url: string): Promise<void> {
    this.#url = url;
    for (const id of this.#cluster.fleet.ids) await this.#restart(id);
  }

  /** Waits for a clean status, and follows its advice if the location holds another history. */
  async #settle(): Promise<void> {
    const isSettled = ({ isClean, url }: StatusReport) => isClean && url === this.#url;
    const report = await this.#cluster.statusWith(
      (each) => isSettled(each) || hasOtherHistory(each),
    );
    if (isSettled(report)) return;
    const url = this.#site.newUrl();
    this.#tell(`move to ${url}, as advised`);
    await this.#restartAll(url);
    await this.#cluster.statusWith(isSettled);
  }

  async #deleteOwn(lineages: readonly string[]): Promise<void> {
    for (const directory of lineages) {
      if (this.#neighbour?.lineages.includes(directory) !== true)
        await rm(directory, { recursive: true });
    }
  }

  async #abandonMove(): Promise<void> {
    const { ids } = this.#cluster.fleet;
    const changed = ids.slice(0, 1 + this.#dice.below(ids.length));
    const archive = this.#site.newUrl('abandoned');
    this.#tell(`begin a move on ${changed.join()}, and reverse it`);
    for (const id of changed) await this.#restart(id, { archive });
    await this.#write(3);
    for (const id of changed) await this.#restart(id);
    await this.#settle();
    await rm(fileURLToPath(archive), { recursive: true, force: true });
  }

  async #interruptLogMove(): Promise<void> {
    const cluster = this.#cluster;
    const omitted = this.#dice.pick(voters);
    const nodes = cluster.fleet.ids.filter((id) => id !== omitted);
    const move = (ids: readonly string[]) => ['logs', 'move', 'replicated', ids.join()];
    this.#tell(`interrupt a move of a log to ${nodes.join()}, and reverse it`);
    await this.#site.interrupt(cluster, move(nodes), async () => {
      const { logs } = await cluster.insist(({ client }) => client.logs.list());
      return logs.some(({ name, state }) => name === 'replicated' && state === 'moving');
    });
    await cluster.fleet.kill(learner);
    await Promise.all([
      cluster.insist(() => cluster.shell.output([...move(voters), '--timeout', '1m'])),
      this.#restart(learner),
    ]);
    await this.#write(3);
  }

  /** The earlier lineages are deleted as soon as the status allows it. */
  async #restoreTwice(): Promise<void> {
    const url = this.#url;
    for (const round of [1, 2]) {
      const { lineage } = await this.#cluster.statusWith(isDrained);
      await this.#cluster.close();
      const earlier = await lineagesAt(url);
      const forgets = this.#dice.below(2) === 0;
      const clusterName = this.#dice.pick([this.#cluster.fleet.clusterName, `restored-${round}`]);
      this.#tell(`restore ${url} as ${clusterName}${forgets ? ' without --archive' : ''}`);
      const flags = forgets ? {} : { archive: url };
      this.#cluster = await this.#site.restore({ url, lineage, clusterName, flags });
      await this.#write();
      if (forgets) {
        await this.#cluster.statusWith(({ text }) => text.includes('restored or recovered'));
        await this.#restart('n1');
      }
      await this.#settle();
      await this.#deleteOwn(earlier);
    }
    await this.#regrow();
  }

  async #regrow(): Promise<void> {
    const cluster = this.#cluster;
    this.#tell('add the other nodes');
    cluster.fleet.flags = serveFlags({ archive: this.#url });
    while (!cluster.fleet.ids.includes(learner)) await cluster.addLearner();
    await cluster.insist(({ client }) => client.changeMembers({ type: 'voters', voters }));
    await cluster.insist(() => cluster.shell.output(['logs', 'rebalance', '--timeout', '1m']));
  }

  /** The nodes are paused while the archive is copied, so the copy has no more than a disaster would leave. */
  async #drill(): Promise<StatusReport> {
    const { fleet } = this.#cluster;
    this.#tell('restore drill');
    await this.#write(3);
    const report = await this.#cluster.statusWith(({ isClean }) => isClean);
    const url = this.#site.newUrl('copy-of-archive');
    for (const id of fleet.ids) fleet.signal(id, 'SIGSTOP');
    await copyDirectory(fileURLToPath(report.url ?? ''), fileURLToPath(url));
    for (const id of fleet.ids) fleet.signal(id, 'SIGCONT');
    const { lineage } = report;
    const drill = await this.#site.restore({ url, lineage, clusterName: 'drill', flags: {} });
    await this.#ledger.checkRestored(drill, report);
    await drill.close();
    return report;
  }
}

function hasOtherHistory({ text }: StatusReport): boolean {
  return text.includes('belongs to another history');
}
