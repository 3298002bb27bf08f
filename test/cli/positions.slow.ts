/** Positions on the command line, and over gRPC. */
import t from 'tap';
import { ProcessCluster } from '../support/process-cluster.js';
import { Shell } from './shell.js';

t.setTimeout(300_000);

const cluster = await ProcessCluster.start(t, 1);
const shell = new Shell(cluster.nodes.map(({ address }) => address));

async function positionsOf(...args: string[]): Promise<string[]> {
  return (await shell.lines(...args, '--json')).map((line) => JSON.parse(line).position);
}

t.test('the commands print positions, and accept them', async (t) => {
  const [empty = ''] = await shell.lines('end', '--position');
  const together = await positionsOf('append', 'a', 'b', '--expect', empty);
  const positions = [...together, ...(await positionsOf('append', 'c', 'd'))];
  const [a = '', , c = '', d = ''] = positions;
  t.same(await positionsOf('tail'), positions);
  t.same(await positionsOf('end'), [d]);
  t.same(await shell.lines('tail', '--from', c), ['d']);
  t.same(await shell.lines('cat', '--frame', 'line', '--from', a, '--to', c), ['b', 'c']);
  await shell.lines('cursors', 'set', 'export', c);
  t.same(await shell.lines('tail', '--cursor', 'export', '--exec', 'cat'), ['d']);
  t.same(await shell.lines('trim', a), ['the log starts at offset 0']);

  const lost = `${d.slice(0, -16)}${'1'.repeat(16)}`;
  const foreign = `${d.slice(0, -24)}${'1'.repeat(24)}`;
  for (const [code, ...args] of [
    ['CONDITION_FAILED', 'append', 'e', '--expect', c],
    ['HISTORY_CHANGED', 'append', 'e', '--expect', lost],
    ['HISTORY_CHANGED', 'tail', '--follow', '--from', lost],
    ['WRONG_CLUSTER', 'tail', '--from', foreign],
    ['OFFSET_INVALID', 'tail', '--from', d.slice(0, -1)],
  ]) {
    const { stdout, stderr } = await shell.run([...args, '--json']);
    t.match(String(stdout) + stderr, code);
  }
});
