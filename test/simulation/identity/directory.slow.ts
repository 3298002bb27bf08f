/** What a start finds in a data directory, and what a node may still promise afterwards. */
import t from 'tap';
import { systemClock } from '../../../common/system.js';
import type { ClusterAnswer } from '../../../server/identity/bootstrap.js';
import type { Directory } from '../../../server/identity/directory.js';
import { openDirectory } from '../../../server/identity/directory.js';
import type { TermAndVote } from '../../../server/identity/hard-state.js';
import type { Founders } from '../../../server/identity/founding.js';
import { HardState } from '../../../server/identity/hard-state.js';
import { loadIdentity } from '../../../server/identity/identity.js';
import { createSlots } from '../../../server/disk/slot-file.js';
import { quiet } from '../../../common/logger.js';
import type { NodeOptions } from '../../../server/settings/options.js';
import { resolveOptions } from '../../../server/settings/options.js';
import { atEveryCrash } from '../../server/disk/crash-points.js';
import { MemoryDisk } from '../../../testing/memory-disk.js';
import { seededRandom } from '../../../testing/seeded-random.js';
import { someIdentity } from '../../server/identity/identity-fixture.js';

const directory = '/data';
const hardStatePath = `${directory}/hard-state`;
const identityPath = `${directory}/identity`;
const segmentPath = `${directory}/log/0000000000000000.segment`;
const peers = { a: 'host-a:1', b: 'host-b:1', c: 'host-c:1' };
/** What node a has promised before it loses something. */
const promises: TermAndVote = { term: 5, vote: 'b', admitted: 1 };

async function emptyDisk(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await disk.makeDirectory(directory);
  return disk;
}

let seed = 1;

/** What another node answers to one that has announced `own`. */
type Other = (nodeId: string, own: ClusterAnswer | undefined) => ClusterAnswer;

/** A member of a cluster that exists. */
const member: Other = (nodeId) => ({ ...cluster, phase: 'member', nodeId });

/** A node that is founding a cluster with node a. */
const founder: Other = (nodeId, own) => {
  if (own?.phase !== 'founding') throw new Error('node a has announced its disk');
  const founders: Founders = { ...cluster.founders, a: own.diskId };
  return { ...own, nodeId, diskId: founders[nodeId] ?? '', founders };
};

/** A member of a cluster that has begun with the disk of node a, while that one was down. */
const begunWith: Other = (nodeId, own) => ({
  ...cluster,
  phase: 'member',
  nodeId,
  founders: founder(nodeId, own).founders ?? {},
});

const { incarnation: _incarnation, nodeId: _nodeId, ...cluster } = someIdentity;

/** A start of node a; by default no other node is there to be asked. */
async function start(
  disk: MemoryDisk,
  options: Partial<NodeOptions> = {},
  other?: Other,
): Promise<Directory> {
  seed += 1;
  const named = { id: 'a', clusterName: 'orders', directory, peers, insecure: true, ...options };
  const settings = resolveOptions(named);
  const others = settings.members.filter((id) => id !== settings.id);
  let own: ClusterAnswer | undefined;
  const answerOf = (id: string) => {
    if (other === undefined) throw new Error('a start that should ask no other node');
    return other(id, own);
  };
  return openDirectory(disk, settings, {
    random: seededRandom(seed),
    clock: systemClock,
    neighbours: {
      announce: (answer) => (own = answer),
      ask: async () => new Map(others.map((id) => [id, answerOf(id)])),
    },
  });
}

/** Node a of a running cluster, with a segment of its log. */
async function someNode(): Promise<MemoryDisk> {
  const disk = await emptyDisk();
  const made = await start(disk, {}, begunWith);
  await made.hardState.save(promises.term, promises.vote, promises.admitted);
  await made.hardState.close();
  await disk.makeDirectory(`${directory}/log`);
  await putFile(disk, segmentPath, Buffer.from('batches'));
  return disk;
}

async function putFile(disk: MemoryDisk, path: string, content: Buffer): Promise<void> {
  if ((await disk.lengthOf(path)) !== undefined) await disk.remove(path);
  const file = await disk.open(path, 'create');
  await file.write([content], 0);
  await file.close();
  await disk.syncDirectory(path.slice(0, path.lastIndexOf('/')));
}

async function removeFile(disk: MemoryDisk, path: string): Promise<void> {
  await disk.remove(path);
  await disk.syncDirectory(directory);
}

/** Both copies of what is kept twice. */
function corruptBoth(disk: MemoryDisk, path: string): void {
  for (const copyAt of [0, 4096]) disk.flipBit(path, copyAt + 100);
}

/** Everything that can happen to what a node has to remember, and what is lost with it. */
const losses: readonly {
  readonly name: string;
  readonly inflict: (disk: MemoryDisk) => void | Promise<void>;
  readonly forgets: boolean;
}[] = [
  {
    name: 'a corrupt identity',
    inflict: (disk) => corruptBoth(disk, identityPath),
    forgets: false,
  },
  { name: 'no identity', inflict: (disk) => removeFile(disk, identityPath), forgets: false },
  {
    name: 'a corrupt hard state',
    inflict: (disk) => corruptBoth(disk, hardStatePath),
    forgets: true,
  },
  { name: 'no hard state', inflict: (disk) => removeFile(disk, hardStatePath), forgets: true },
  {
    name: 'both corrupt',
    inflict: (disk) => {
      corruptBoth(disk, identityPath);
      corruptBoth(disk, hardStatePath);
    },
    forgets: true,
  },
];

t.test('every node of a new cluster is admitted as incarnation 1', async (t) => {
  const disk = await emptyDisk();
  const made = await start(disk, {}, founder);
  t.match(made.identity, { clusterName: 'orders', incarnation: 1 });
  t.ok(made.admitted);
  const again = await start(disk.crash());
  t.same(again.identity, made.identity);
  t.ok(again.admitted);
});

t.test('an empty directory rejoins as a new incarnation that is not admitted yet', async (t) => {
  const disk = await emptyDisk();
  const warnings: object[] = [];
  const logger = { ...quiet, warn: (fields: object) => void warnings.push(fields) };
  const joined = await start(disk, { logger }, member);
  const { incarnation } = joined.identity;
  t.same(joined.identity, { ...cluster, nodeId: 'a', incarnation });
  t.ok(incarnation > 1 && incarnation <= 2 ** 48, `${incarnation}`);
  t.notOk(joined.admitted);
  t.match(warnings, [{ incarnation, reason: /empty/ }]);

  const survivor = disk.crash();
  t.same(await HardState.peek(survivor, directory), { term: 0, vote: null, admitted: null });
  const again = await start(survivor, {}, member);
  t.same(again.identity, joined.identity, 'an interrupted join continues as the same incarnation');
  t.notOk(again.admitted);
  await again.hardState.save(7, null, incarnation);
  t.ok(again.admitted);
  t.ok((await start(survivor.crash())).admitted);
});

t.test('two empty directories get different incarnations', async (t) => {
  const one = await start(await emptyDisk(), {}, member);
  const other = await start(await emptyDisk(), {}, member);
  t.not(one.identity.incarnation, other.identity.incarnation);
});

t.test('the founders of a running cluster need not be those that a new node lists', async (t) => {
  const founders = ['a', 'b', 'd'];
  const other = (...own: Parameters<typeof member>) => ({ ...member(...own), members: founders });
  t.match(await start(await emptyDisk(), {}, other), { identity: { members: founders } });
});

t.test('a node joins only the cluster that its settings describe', async (t) => {
  const disk = await emptyDisk();
  await t.rejects(start(disk, { segmentBytesMax: 2 ** 21 }, member), {
    code: 'CONFIG_INVALID',
    message: /created with segmentBytesMax 1048576, which cannot change to 2097152/,
  });
  t.same(await disk.list(directory), ['disk-id'], 'and nothing was joined');
  await putFile(disk, `${directory}/holiday.jpg`, Buffer.from('sea'));
  await t.rejects(start(disk, {}, member), {
    code: 'DIRECTORY_NOT_EMPTY',
    message: /holiday\.jpg/,
  });
});

t.test(
  'a node that lost its identity or hard state gets a new incarnation and keeps its log',
  async (t) => {
    for (const { name, inflict, forgets } of losses) {
      const disk = await someNode();
      await inflict(disk);
      const warnings: object[] = [];
      const logger = { ...quiet, warn: (fields: object) => void warnings.push(fields) };
      const joined = await start(disk, { logger }, member);
      const { incarnation, clusterId } = joined.identity;
      t.equal(clusterId, cluster.clusterId, name);
      t.ok(incarnation > 1 && !joined.admitted, name);
      t.match(warnings, [
        { incarnation, reason: /\/data\/(identity|hard-state)|identity is missing/ },
      ]);
      const survivor = disk.crash();
      t.same(
        await HardState.peek(survivor, directory),
        forgets ? { term: 0, vote: null, admitted: null } : promises,
        name,
      );
      t.equal(survivor.contentOf(segmentPath).toString(), 'batches', name);
      const again = await start(survivor);
      t.same([again.identity, again.admitted], [joined.identity, false], name);
    }
  },
);

t.test('one corrupt copy of identity or hard state loses nothing and is repaired', async (t) => {
  for (const path of [identityPath, hardStatePath]) {
    for (const copyAt of [0, 4096]) {
      const disk = await someNode();
      for (const corruptAt of [copyAt, 4096 - copyAt]) {
        disk.flipBit(path, corruptAt + 100);
        const opened = await start(disk);
        t.equal(opened.identity.incarnation, 1);
        t.ok(opened.admitted);
        const { term, vote, admitted } = opened.hardState;
        t.same({ term, vote, admitted }, promises);
      }
    }
  }
});

t.test('the directory of another node is not repaired', async (t) => {
  const disk = await someNode();
  disk.flipBit(identityPath, 100);
  const found = disk.contentOf(identityPath);
  await t.rejects(start(disk, { id: 'b' }), { code: 'WRONG_NODE' });
  await t.rejects(start(disk, { clusterName: 'invoices' }), { code: 'WRONG_CLUSTER' });
  t.ok(disk.contentOf(identityPath).equals(found));
});

t.test('renewing a node durably gives it a new incarnation without a vote', async (t) => {
  const disk = await someNode();
  const opened = await start(disk);
  t.ok(opened.admitted);
  const incarnation = await opened.renew();
  t.equal(opened.identity.incarnation, incarnation);
  t.ok(incarnation > 1 && !opened.admitted);
  const second = await opened.renew();
  t.not(second, incarnation);
  await opened.hardState.save(5, 'c', second);
  t.ok(opened.admitted, 'the vote of the older one does not bind it');
  const again = await start(disk.crash());
  t.equal(again.identity.incarnation, second);
  t.ok(again.admitted);
});

t.test(
  'after any crash a node keeps its promises or is a new incarnation, not admitted',
  async (t) => {
    const check = async (name: string, survivor: MemoryDisk) => {
      const identity = await loadIdentity(survivor, directory).catch(() => undefined);
      const left = await HardState.peek(survivor, directory).catch(() => undefined);
      if (identity?.incarnation === 1 && left !== undefined) t.same(left, promises, name);
      else if (identity !== undefined) t.not(left?.admitted, identity.incarnation, name);
      const opened = await start(survivor, {}, member);
      t.equal(opened.admitted, opened.identity.incarnation === 1, name);
      t.equal(survivor.contentOf(segmentPath).toString(), 'batches', name);
    };
    for (const { name, inflict } of losses) {
      let finished = false;
      const crashes = await atEveryCrash(
        async () => {
          const disk = await someNode();
          await inflict(disk);
          finished = false;
          return disk;
        },
        async (disk) => {
          await start(disk, {}, member);
          finished = true;
        },
        async (survivor) => {
          await check(name, survivor);
          const { incarnation } = (await start(survivor)).identity;
          if (finished) t.not(incarnation, 1, name);
        },
      );
      t.ok(crashes > 6, name);
    }
    let finished = false;
    const crashes = await atEveryCrash(
      async () => {
        finished = false;
        return someNode();
      },
      async (disk) => {
        await (await start(disk)).renew();
        finished = true;
      },
      async (survivor) => {
        const { incarnation } = (await loadIdentity(survivor, directory)) ?? {};
        if (finished) t.not(incarnation, 1);
        await check('told to', survivor);
      },
    );
    t.ok(crashes > 6);
  },
);

t.test('a crash during a join never leaves an admitted incarnation', async (t) => {
  const crashes = await atEveryCrash(
    emptyDisk,
    async (disk) => void (await start(disk, {}, member)),
    async (survivor) => {
      const left = await loadIdentity(survivor, directory);
      const joined = await start(survivor, {}, member);
      t.notOk(joined.admitted);
      if (left !== undefined) t.same(joined.identity, left);
      t.same(await HardState.peek(survivor, directory), { term: 0, vote: null, admitted: null });
    },
  );
  t.ok(crashes > 10);
});

t.test('a founder that crashes and finds the others running is still one', async (t) => {
  /** The disk that the others have heard of. */
  let announced: ClusterAnswer | undefined;
  const crashes = await atEveryCrash(
    async () => {
      announced = undefined;
      return emptyDisk();
    },
    async (disk) => {
      await start(disk, {}, (id, own) => founder(id, (announced = own)));
    },
    async (survivor) => {
      const others: Other = (id) => (announced === undefined ? member : begunWith)(id, announced);
      const opened = await start(survivor, {}, others);
      t.equal(opened.admitted, announced !== undefined);
      t.notOk((await survivor.list(directory)).includes('disk-id'));
    },
  );
  t.ok(crashes > 10);
});

t.test('an unknown format version is rejected, and nothing is overwritten', async (t) => {
  const disk = await someNode();
  const newer = { fileName: 'identity', magic: 'LLid', version: 4 };
  await createSlots(disk, directory, newer, { anything: true });
  const found = disk.contentOf(identityPath);
  await t.rejects(start(disk, {}, member), { code: 'FORMAT_UNKNOWN' });
  t.ok(disk.contentOf(identityPath).equals(found));

  for (const identity of ['intact', 'corrupt'] as const) {
    const other = await someNode();
    const format = { fileName: 'hard-state', magic: 'LLhs', version: 2 };
    await createSlots(other, directory, format, { anything: true });
    if (identity === 'corrupt') corruptBoth(other, identityPath);
    const before = [other.contentOf(identityPath), other.contentOf(hardStatePath)];
    await t.rejects(start(other, {}, member), { code: 'FORMAT_UNKNOWN' });
    t.same([other.contentOf(identityPath), other.contentOf(hardStatePath)], before);
  }
});

t.test('a single node starts with one intact copy of identity and hard state', async (t) => {
  const alone = { peers: {} };
  for (const path of [identityPath, hardStatePath]) {
    const disk = await emptyDisk();
    const made = await start(disk, alone);
    for (const copyAt of [0, 4096]) {
      disk.flipBit(path, copyAt + 100);
      const opened = await start(disk, alone);
      t.same(opened.identity, made.identity);
      t.ok(opened.admitted);
    }
  }
});

t.test('a single node does not start without its identity or hard state', async (t) => {
  const alone = { peers: {} };
  for (const { name, inflict } of losses) {
    const disk = await emptyDisk();
    await start(disk, alone);
    await disk.makeDirectory(`${directory}/log`);
    await putFile(disk, segmentPath, Buffer.from('batches'));
    await inflict(disk);
    const names = await disk.list(directory);
    await t.rejects(start(disk, alone, member), { code: 'DATA_CORRUPT' }, name);
    t.same(await disk.list(directory), names, name);
  }
});
