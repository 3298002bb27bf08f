/** What `loglog cursors` lists, in virtual time. */
import t from 'tap';
import { listCursors } from '../../cli/commands/cursors/cursors.js';
import { EventSite } from '../client/event-site.js';

t.test('a named log that is down does not take the whole timeout of the command', async (t) => {
  const site = await EventSite.start(t, { size: 3 });
  const { cluster, log: client } = site;
  const [follower] = cluster.others(await cluster.leader());
  await site.run(client.logs.create('solo', { nodes: [follower.id] }));
  await site.run(client.cursor('mailer').save(0));
  follower.kill();
  const waited = async (options: { timeout?: number }): Promise<number> => {
    const startMs = cluster.clock.monotonicMs();
    const { cursors, others } = await site.run(listCursors(client, options));
    t.same([cursors.map(({ name }) => name), others.unchecked], [['mailer'], ['solo']]);
    return cluster.clock.monotonicMs() - startMs;
  };
  t.ok((await waited({})) < 5000);
  t.ok((await waited({ timeout: 20_000 })) >= 20_000, 'an explicit timeout applies to every log');
});
