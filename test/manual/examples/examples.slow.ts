/** Runs the examples from the clone, as their READMEs say. */
import t from 'tap';
import { Node } from '../../../index.js';
import { Printed, resultOf } from '../../cli/shell.js';
import { freeBasePort } from '../../support/ports.js';
import { temporaryDirectory } from '../../support/temporary.js';
import { runExample } from './run-example.js';

t.test('leader-election: when the leader is killed, another candidate takes over', async (t) => {
  const node = await Node.start({
    id: 'n1',
    directory: await temporaryDirectory(t),
    listen: '127.0.0.1:0',
    clusterName: 'election',
  });
  t.teardown(() => node.stop());
  const env = { LOGLOG_CLUSTER: node.address };
  const candidates = await Promise.all(
    ['anna', 'bert', 'carl'].map(async (name) => {
      const child = await runExample(t, 'leader-election/candidate.js', { args: [name], env });
      return { name, child, printed: new Printed(child) };
    }),
  );
  const elected = async (among: typeof candidates) =>
    Promise.race(
      among.map(async (candidate) => {
        await candidate.printed.match(/I am the leader/);
        return candidate;
      }),
    );
  const first = await elected(candidates);
  first.child.kill('SIGKILL');
  const second = await elected(candidates.filter((candidate) => candidate !== first));
  t.not(second.name, first.name);
});

t.test('lock: a paused holder cannot write after somebody else took the lock', async (t) => {
  const { status, stdout, stderr } = await resultOf(await runExample(t, 'lock/lock.js'));
  t.equal(stderr, '');
  t.equal(status, 0);
  t.same(stdout.toString().trim().split('\n'), [
    'alice has the lock',
    'alice is paused',
    'bob has the lock',
    'alice wakes up and goes on writing',
    'rejected: TOKEN_MISMATCH',
  ]);
});

t.test('audit-log: a browser that reconnects misses nothing', async (t) => {
  const port = String(await freeBasePort(1));
  const child = await runExample(t, 'audit-log/server.js', { env: { PORT: port } });
  await new Printed(child).match(/^open http/);
  const url = `http://127.0.0.1:${port}/entries`;
  const post = async (action: string) => {
    const response = await fetch(url, { method: 'POST', body: JSON.stringify({ action }) });
    t.equal(response.status, 201);
  };
  /** Reads the stream until it has `count` events, then disconnects as a browser may. */
  const events = async (count: number, lastId?: string) => {
    const headers: Record<string, string> = lastId === undefined ? {} : { 'last-event-id': lastId };
    const { body } = await fetch(url, { headers });
    let text = '';
    for await (const chunk of body ?? []) {
      text += Buffer.from(chunk).toString();
      if (text.split('\n\n').length > count) break;
    }
    return [...text.matchAll(/^id: (\d+)\ndata: .*"action":"(\w+)"/gm)].map(
      ([, id = '', action = '']) => ({ id, action }),
    );
  };

  await post('login');
  await post('delete');
  const seen = await events(2);
  t.match(seen, [{ action: 'login' }, { action: 'delete' }]);
  await post('logout');
  t.match(await events(1, seen[1]?.id), [{ action: 'logout' }]);
  t.equal((await fetch(url, { method: 'POST', body: 'no JSON' })).status, 400);

  const history = async (path: string) => {
    const { entries, older } = JSON.parse(await (await fetch(new URL(path, url))).text());
    return {
      actions: entries.map(({ entry }: { entry: { action: string } }) => entry.action),
      older,
    };
  };
  for (let i = 0; i < 19; i += 1) await post('view');
  const newest = await history('/history');
  t.same(newest.actions, ['logout', ...Array<string>(19).fill('view')]);
  const oldest = await history(newest.older);
  t.same(oldest.actions, ['login', 'delete']);
  t.same(await history(oldest.older), { actions: [], older: null });
  t.equal((await history('/history?since=2020-01-31')).actions[0], 'login');
  t.same((await history('/history?since=2999-01-31')).actions, []);
  for (const query of ['since=2026-02-30', 'before=x'])
    t.equal((await fetch(new URL(`/history?${query}`, url))).status, 400, query);
});

t.test('job-queue: jobs are retried, and the schedule reports the dead letter', async (t) => {
  const printed = new Printed(await runExample(t, 'job-queue/queue.js'));
  for (const last of [/invoice' is done/, /receipt' is done/]) await printed.match(last);
  const [report] = await printed.match(/^report: .*/);
  t.match(report, /dead letter .*divide by zero.* in jobs\/bob: .*attempt 3 has no result/);
  const linesOf = (path: string) => printed.lines.filter((line) => line.startsWith(path));
  t.same(linesOf('jobs/ada'), [
    'jobs/ada: Error: the mail server is busy',
    "jobs/ada: 'send the invoice' is done",
  ]);
  t.same(linesOf('jobs/bob'), [
    ...[1, 2, 3].map((attempt) => `jobs/bob: Error: attempt ${attempt} has no result`),
    "jobs/bob: 'send the receipt' is done",
  ]);
});
