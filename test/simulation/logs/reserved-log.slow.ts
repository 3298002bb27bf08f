/** The reserved log is part of the cluster: it needs no operator. */
import t from 'tap';
import type { Test } from 'tap';
import type { ClusterOptions } from '../../../testing/simulated-cluster.js';
import { MigrationSite } from '../migration/migration-site.js';

async function start(t: Test, options: ClusterOptions) {
  const site = new MigrationSite(options);
  const { cluster, admin } = site;
  await cluster.begin();
  t.teardown(() => cluster.close());
  let count = 0;
  return {
    site,
    cluster,
    admin,
    /** Each call shows that the machine has all earlier commands, and takes another. */
    use: async (): Promise<void> => {
      const machine = await site.run(site.open('m'));
      t.equal(await site.run(machine.submit('x')), (count += 1));
      await site.run(machine.close());
    },
    add: (id: string) =>
      site.run(admin.changeMembers({ type: 'add', id, address: cluster.node(id).peerAddress })),
    members: async (): Promise<string> => {
      const { machines } = await site.run(admin.logs.list());
      const shown = machines?.replicas.map(({ node }) =>
        machines.nodes.includes(node) ? node : `(${node})`,
      );
      return `${machines?.state} ${shown?.join(' ')}`;
    },
  };
}

t.test('a cluster that only appends has one log', async (t) => {
  const { site, admin, cluster } = await start(t, {});
  await site.run(admin.append('entry'));
  t.equal(await site.run(admin.cursor('machine/m').position()), undefined);
  await site.run(admin.cursor('machine/m').remove());
  t.equal((await site.run(admin.logs.list())).machines, undefined);
  t.notOk(
    cluster
      .node('n1')
      .disk.files()
      .some(({ path }) => path.includes('/logs/')),
  );
});

t.test('it grows, is replaced and shrinks with the cluster', async (t) => {
  const { site, admin, cluster, use, add, members } = await start(t, { size: 1, spares: 3 });
  await use();
  for (const id of ['n2', 'n3', 'n4']) await add(id);
  await site.pass(3000);
  t.equal(await members(), 'ready n1 (n2) (n3) (n4)');
  await site.run(admin.changeMembers({ type: 'voters', voters: ['n1', 'n2', 'n3'] }));
  cluster.node('n1').crash();
  await use();
  await site.run(admin.changeMembers({ type: 'replace', id: 'n1', by: 'n4' }));
  t.equal(await members(), 'ready n2 n3 n4');
  await site.run(admin.changeMembers({ type: 'voters', voters: ['n4'] }));
  for (const id of ['n2', 'n3']) cluster.node(id).crash();
  await use();
  t.equal(await members(), 'ready n4');
});

t.test('the only voter can be replaced', async (t) => {
  const { site, admin, cluster, use, add } = await start(t, { size: 1, spares: 1 });
  await use();
  await add('n2');
  await site.run(admin.changeMembers({ type: 'replace', id: 'n1', by: 'n2' }));
  cluster.node('n1').crash();
  await use();
});

t.test('a change that the default log rejects leaves it alone', async (t) => {
  const { site, admin, cluster, use, add, members } = await start(t, { spares: 1 });
  await use();
  await add('n4');
  await site.pass(2000);
  cluster.node('n4').crash();
  await site.pass(3000);
  for (const voters of [
    ['n1', 'n2'],
    ['n1', 'n2', 'n4'],
    ['n1', 'n2', 'n9'],
  ])
    await t.rejects(site.run(admin.changeMembers({ type: 'voters', voters })), {
      code: 'CHANGE_REJECTED',
    });
  t.equal(await members(), 'ready n1 n2 n3 (n4)');
  await site.run(admin.changeMembers({ type: 'remove', id: 'n4' }));
  await site.pass(2000);
  t.equal(await members(), 'ready n1 n2 n3');
});

t.test('it is created while a voter and a learner are down, and after a lost disk', async (t) => {
  const { site, cluster, use, add, members } = await start(t, { spares: 1 });
  await add('n4');
  const [away, wiped] = cluster.others(await cluster.leader());
  for (const node of [away, cluster.node('n4')]) node.crash();
  await site.pass(3000);
  await use();
  site.start(cluster.nodes);
  await site.pass(10_000);
  wiped.crash();
  wiped.disk.wipe();
  site.start(cluster.nodes);
  await site.pass(10_000);
  (await cluster.leader()).crash();
  await use();
  t.equal(await members(), 'ready n1 n2 n3 (n4)');
});

t.test('its leader joins that of the default log', async (t) => {
  const { site, admin, cluster, use } = await start(t, {});
  const leaders = async () => [
    (await cluster.leader()).id,
    (await site.run(admin.log('_machines').status())).leader,
  ];
  await use();
  for (const to of ['n2', 'n3', 'n1']) {
    await site.run(admin.transfer(to));
    t.same(await leaders(), [to, to]);
  }
  for (let round = 0; round < 4; round += 1) {
    (await cluster.leader()).crash();
    await site.pass(10_000);
    t.equal(new Set(await leaders()).size, 1);
    site.start();
    await site.pass(3000);
  }
});

t.test('no operator moves, limits or deletes it, and no other log takes its name', async (t) => {
  const { site, admin, use } = await start(t, {});
  const { logs } = admin;
  await use();
  await t.rejects(site.run(logs.move('_machines', ['n1'])), /follows the members/);
  await t.rejects(
    site.run(logs.retain('_machines', { retainBytes: 1e6 })),
    /retention options of the nodes/,
  );
  await t.rejects(site.run(logs.delete('_machines')), /cannot be deleted/);
  await t.rejects(site.run(logs.create('_machines')), /choose another name/);
  await t.rejects(site.run(logs.create('a._machines')), /reserved/);
  t.same((await site.run(logs.list())).logs, []);
  await use();
});

t.test('the cursor of a machine takes no offset of the default log', async (t) => {
  const { site, admin, use } = await start(t, {});
  for (let i = 0; i < 10; i += 1) await use();
  const cursor = admin.cursor('machine/m');
  const { end } = await site.run(admin.end());
  await t.rejects(site.run(cursor.save(end)), /take the offset from client.log\('_machines'\)/);
  await use();
  const own = await site.run(admin.log('_machines').end());
  await site.run(cursor.save(own.end));
  t.equal(await site.run(cursor.position()), own.end);
});
