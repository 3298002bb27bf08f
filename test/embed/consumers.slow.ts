/** The consumer of the guide in a real application, which a deployment stops and starts. */
import { join } from 'node:path';
import t from 'tap';
import { open } from '../../index.js';
import { HostProcess, until, writeRecipe } from '../support/host-process.js';
import { createProject, eventOf, sentIn } from './mailer-project.js';

t.setTimeout(300_000);

t.test('SIGTERM ends the loop after its current entry, and nothing is repeated', async (t) => {
  const project = await createProject(t);
  const numbers = Array.from({ length: 5000 }, (_, i) => i);
  const { client, close } = await open({
    directory: join(project, 'loglog-data'),
    handleSignals: false,
  });
  await client.append(numbers.map(eventOf));
  await close();
  for (const habit of ['plain', 'synchronous', 'handler', 'last']) {
    const variables = { REPLICA: habit, HABIT: habit };
    const mailer = new HostProcess(t, project, [process.execPath, 'mailer.mjs'], variables);
    await until('a delivery', () => sentIn(project).at(-5)?.replica === habit);
    t.same([await mailer.stop(), mailer.output], [habit === 'handler' ? 0 : 'SIGTERM', ''], habit);
  }
  const sent = sentIn(project).map(({ number }) => number);
  t.same(sent, numbers.slice(0, sent.length));
});

t.test('the standby of the guide ends at SIGTERM, and another one takes over', async (t) => {
  const project = await createProject(t);
  await writeRecipe('Standby processes', project, 'docs/guide/locks.md');
  const start = async (state: string): Promise<HostProcess> => {
    const replica = new HostProcess(t, project, [process.execPath, 'standby.mjs']);
    await until(state, () => replica.output.includes(state));
    return replica;
  };
  const holder = await start('active');
  const [stopped, successor] = await Promise.all([start('standing by'), start('standing by')]);
  // Without the abort, its request would reject with CLOSED after 20 s.
  t.same([await stopped.stop(), stopped.output], [0, 'standing by\n']);
  t.equal(await holder.stop(), 0);
  await until('the takeover', () => successor.output.includes('active'));
  t.equal(await successor.stop(), 0);
});
