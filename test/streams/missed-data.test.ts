/** Every append ends as handled, as a dead letter, or as missed data that `status` reports. */
import t from 'tap';
import { checkGroups } from '../../streams/checks/group-checks.js';
import { internal } from '../../client/internal.js';
import { Streams } from '../../index.js';
import { groupsIn } from '../../streams/state/groups.js';
import { tallyOf } from '../../streams/state/work-items.js';
import { ProcessClock } from '../../testing/process-clock.js';
import { LocalStreams } from './local-streams.js';
import { ShardedCluster } from './sharded-cluster.js';
import { codeOf, json, simulated } from './simulated-streams.js';

const options = { prefix: 'jobs/', leaseMs: 1000, onError() {} };

async function addJob(streams: Streams, name: string, more = {}): Promise<void> {
  await streams.create(`jobs/${name}`, { ...json, ...more });
  await streams.append(`jobs/${name}`, [1]);
}

t.test(
  'a stream that its handler deletes is missed only if the handler then fails or crashes',
  simulated(async (t, { cluster, open, pause }) => {
    const clock = new ProcessClock(cluster.clock, 0);
    const [own, streams] = [await Streams.open(cluster.client('worker', clock)), await open()];
    const aborted: boolean[] = [];
    await own.consume('g', options, async ({ path, signal }) => {
      await own.delete(path);
      if (path === 'jobs/failing') throw new Error('no');
      if (path === 'jobs/crashing') clock.end();
      await new Promise<void>((resolve) => clock.after(path === 'jobs/slow' ? 2000 : 0, resolve));
      aborted.push(signal.aborted);
    });
    const missed = [];
    for (const name of ['quick', 'slow', 'failing', 'crashing']) {
      await addJob(streams, name);
      await pause(4000);
      missed.push((await streams.groups.list())[0]?.missedBytes);
    }
    t.same(
      [missed, aborted],
      [
        [0, 0, 2, 4],
        [false, false],
      ],
    );
    await streams.consume('g', options, () => t.fail('nothing is left'));
    await pause(1000);
    t.has(await streams.groups.list(), [{ missedBytes: 4, pending: 0, leased: 0 }]);
  }),
);

t.test(
  'from version 4 on, data that is removed before the scan of a group is missed',
  async (t) => {
    for (const [version, expected] of [
      [3, 0],
      [4, 5],
    ] as const) {
      const local = await LocalStreams.open(version);
      const settings = {
        prefix: '',
        onFailure: 'park',
        trim: false,
        skipsExisting: false,
      } as const;
      local.apply({ op: 'group', action: 'create', name: 'g', ...settings });
      local.apply({ op: 'create', path: 'deleted', isClosed: false }, 'abc');
      local.apply({ op: 'delete', path: 'deleted' });
      const { stream } = local.apply(
        { op: 'create', path: 'trimmed', isClosed: false },
        'de',
      ).reply;
      const trimBefore = [stream?.id, 2].map((each) => String(each).padStart(16, '0')).join('_');
      local.apply({ op: 'append', path: 'trimmed', closes: false, trimBefore });
      const [group] = groupsIn(local.store);
      if (group === undefined) return void t.fail('the group exists');
      const limits = { worker: 1, leaseMs: 1000, attemptsMax: 10, takesSuspect: false, claims: 9 };
      local.apply({ op: 'work', name: 'g', token: group.token, ...limits, settlements: [] });
      t.equal(tallyOf(local.store, group).missedBytes, expected, `version ${version}`);
    }
  },
);

t.test(
  'status has a problem for a day after a group has missed data, and then a notice',
  async (t) => {
    const sharded = await ShardedCluster.start(1);
    const { cluster, admin } = sharded;
    const check = async () => checkGroups(admin, await admin.status(), 3000);
    const run = async () => {
      // The first check imports a module, and virtual time passes meanwhile. Its counts are then cached for some seconds.
      await check();
      await cluster.sleep(6000);
      const streams = sharded.on('n1');
      await (await streams.consume('g', options, () => {})).close();
      await addJob(streams, 'expiring', { ttlSeconds: 2 });
      t.same(await check(), []);
      await cluster.sleep(5000);
      t.match(await check(), [
        { kind: 'groupMissed', text: /^consumer group g has missed data .* 2 B in total/ },
      ]);
      for (const node of cluster.nodes) node.clock.jump(25 * 3_600_000);
      await cluster.sleep(3000);
      await addJob(streams, 'later');
      t.same(
        (await check()).map(({ kind, text }) => [kind, text]),
        [['groupMissedEarlier', 'consumer group g has missed 2 B in the past']],
      );
    };
    await cluster.clock.run(run());
  },
);

t.test(
  'of a trimming group and a reducer that start together, one is rejected',
  simulated(async (t, { open, pause }) => {
    const [streams, other] = [await open(), await open()];
    for (let delayMs = 0; delayMs < 12; delayMs += 1) {
      const prefix = `p${delayMs}/`;
      const reducers = { [prefix]: { version: 1, initial: 0, reduce: () => 0 } };
      const codes = await Promise.all([
        codeOf(streams.consume(`g${delayMs}`, { prefix, trim: true }, () => {})),
        codeOf(pause(delayMs).then(() => other[internal].replaceReducers(reducers))),
      ]);
      t.same(codes.toSorted(), ['INVALID_ARGUMENT', 'ok']);
      const names = (await streams.groups.list()).map(({ name }) => name);
      t.equal(names.includes(`g${delayMs}`), codes[0] === 'ok');
    }
  }),
);
