/** Runs the examples from the clone, as their READMEs say. */
import t from 'tap';
import { connect } from '../../../index.js';
import { Printed } from '../../cli/shell.js';
import { readText } from '../../project/repository.js';
import { freeBasePort } from '../../support/ports.js';
import { ProcessCluster } from '../../support/process-cluster.js';
import { runExample } from './run-example.js';

t.test('lock: a paused or killed writer is replaced, and cannot write afterwards', async (t) => {
  const { addresses } = await ProcessCluster.start(t, 1);
  const start = async (name: string) => {
    const env = { LOGLOG_CLUSTER: addresses.join(',') };
    const child = await runExample(t, 'lock/lock.js', { args: [name], env });
    return { child, printed: new Printed(child) };
  };
  const anna = await start('anna');
  await anna.printed.match(/writing/);
  const bert = await start('bert');
  await bert.printed.match(/waiting/);

  anna.child.kill('SIGSTOP');
  await bert.printed.match(/writing/).finally(() => anna.child.kill('SIGCONT'));
  await anna.printed.match(/waiting/, 1);
  const [, shown] = /^```text\n([^]*?)\n```/m.exec(readText('examples/lock/README.md')) ?? [];
  t.equal(anna.printed.lines.join('\n'), shown);

  bert.child.kill('SIGKILL');
  await anna.printed.match(/writing/, 2);
  await using client = await connect(addresses);
  const writers: string[] = [];
  for await (const { data } of client.read()) {
    if (writers.at(-1) !== String(data)) writers.push(String(data));
  }
  t.same(writers, ['anna', 'bert', 'anna']);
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

t.test('ordered-work: jobs are retried, and the schedule reports the dead letter', async (t) => {
  const printed = new Printed(await runExample(t, 'ordered-work/worker.js'));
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
