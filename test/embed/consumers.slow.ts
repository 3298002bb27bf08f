/** The consumer of the guide in a real application, which a deployment stops and starts. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import t from 'tap';
import { deferred } from '../../common/call-scope.js';
import { open } from '../../index.js';
import { HostProcess, until, writeRecipe } from '../support/host-process.js';
import { temporaryDirectory } from '../support/temporary.js';
import { createProject, eventOf, sentIn } from './mailer-project.js';

t.setTimeout(300_000);

t.test('SIGTERM ends a consumer after its current entry, and nothing is repeated', async (t) => {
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

t.test('processes that share a directory hand over, whichever of them owns it', async (t) => {
  const project = await createProject(t);
  const start = (name: string) =>
    new HostProcess(t, project, [process.execPath, 'mailer.mjs'], { REPLICA: name });
  const options = { directory: join(project, 'loglog-data'), handleSignals: false };
  const mailers = new Map([['owner', start('owner')]]);
  await until('the owner', () => existsSync(join(options.directory, 'socket')));
  await using loglog = await open(options);
  const numbers = Array.from({ length: 5000 }, (_, i) => i);
  await loglog.client.append(numbers.map(eventOf));
  for (const name of ['second', 'third', 'fourth']) {
    const active = await until('a delivery', () => {
      const replica = sentIn(project).at(-1)?.replica ?? '';
      return mailers.has(replica) ? replica : '';
    });
    mailers.set(name, start(name));
    t.same([await mailers.get(active)?.stop(), mailers.get(active)?.output], ['SIGTERM', '']);
    mailers.delete(active);
  }
  const sent = sentIn(project).map(({ number }) => number);
  t.same(sent, numbers.slice(0, sent.length));
});

t.test('close lets the handler finish with the rest of the instance', async (t) => {
  const options = { directory: await temporaryDirectory(t), handleSignals: false };
  const first = await open(options);
  await first.client.append(['a', 'b']);
  const closed = deferred<void>();
  await first.client.consume('copy', async ({ data }) => {
    first.close().then(
      () => closed.resolve(),
      (error: Error) => closed.reject(error),
    );
    await first.client.append(`after ${String(data)}`);
  });
  await closed.promise;
  await using second = await open(options);
  const seen: string[] = [];
  await second.client.consume('copy', { follow: false }, ({ data }) => seen.push(String(data)));
  t.same(seen, ['b', 'after a']);
});

t.test('the standby of the guide ends at SIGTERM, and another one takes over', async (t) => {
  const project = await createProject(t);
  await writeRecipe('Standby processes', project, 'docs/guide/keys.md');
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
