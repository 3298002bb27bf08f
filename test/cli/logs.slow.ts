/** `loglog logs` and `--log`, against a development cluster that grows from three nodes to four. */
import t from 'tap';
import { freeBasePort, planNodes } from '../../cli/local-cluster.js';
import type { ListLogsReply } from '../../index.js';
import { connect } from '../../index.js';
import { until } from '../harness/embedded-cluster.js';
import { temporaryDirectory } from '../harness/temporary.js';
import { Printed, resultOf, Shell } from './shell.js';

const port = await freeBasePort(4);
const addresses = planNodes('', port, 3).map(({ address }) => address);
const shell = new Shell(addresses);
let stopDev = async (): Promise<void> => undefined;
const data = await temporaryDirectory(t, () => stopDev());

const words = (command: string): string[] => [...command.split(' '), '--timeout', '2m'];
const lines = (command: string): Promise<string[]> => shell.lines(...words(command));
const list = (): Promise<ListLogsReply> => shell.json(...words('logs list'));

/** The exit status and the error. */
async function failure(command: string): Promise<string> {
  const { status, stderr } = await shell.run(words(command));
  return `${status} ${stderr}`;
}

async function restartDev(count: number): Promise<void> {
  await stopDev();
  const child = shell.start([...words(`dev --nodes ${count} --port ${port}`), '--data', data]);
  const result = resultOf(child);
  stopDev = async () => {
    child.kill('SIGTERM');
    await result;
  };
  await new Printed(child).match(/Ctrl-C/);
  const client = await connect(addresses, { timeoutMs: 60_000 });
  await until('all nodes', async () =>
    (await client.logs.list()).nodes.every((node) => node.reachable),
  );
  await client.close();
}

t.test('logs are created, used and configured', async (t) => {
  await restartDev(3);
  t.same(await lines('logs create orders'), ['log orders is on n1, n2, n3']);
  await lines('logs create clicks --retain-age 7d --retain-bytes 1GB');
  await lines('append one two --log orders');
  t.same(await lines('tail --log orders'), ['one', 'two']);
  t.same(await lines('tail'), []);
  t.same(await lines('logs retain clicks --retain-bytes off'), ['retention of log clicks: 7d']);
  t.match((await lines('logs list'))[1], /^clicks +ready +n1,n2,n3 .* 7d$/);
});

t.test('mistakes are reported and change nothing', async (t) => {
  t.match(await failure('append x --log order'), /^2 error: UNKNOWN_LOG log order does not exist/);
  t.match(await failure('logs create Orders'), /^2 error: INVALID_ARGUMENT a log name/);
  t.match(await failure('logs retain orders --retain-age 90'), /^2 .*add a unit/);
  t.match(await failure('logs delete orders'), /^2 .*add --yes/);
  t.match(await failure('logs move orders n1,n2,n9'), /^2 error: UNKNOWN_NODE/);
  t.match(await failure('logs drain n3'), /^6 .*needs another reachable node/);
  t.hasStrict((await list()).logs[1], {
    name: 'orders',
    state: 'ready',
    nodes: ['n1', 'n2', 'n3'],
  });
});

t.test('a new node receives replicas, keeps them over a restart, and is drained', async (t) => {
  await restartDev(4);
  const onN4 = async (): Promise<number> =>
    (await list()).logs.filter(({ nodes }) => nodes.includes('n4')).length;
  t.match(await lines('logs rebalance --dry-run'), [/^\[1\/1\] \w+: n1,n2,n3 -> .*n4$/]);
  t.equal(await onN4(), 0);
  t.equal((await lines('logs rebalance --json')).at(-1), '{"moved":1}');
  t.same(await lines('logs move orders n4'), ['log orders is on n4']);
  await restartDev(4);
  t.match(await failure('members remove n4'), /^6 /);
  t.equal((await lines('logs drain n4')).at(-1), 'no replicas are left on n4');
  await lines('members remove n4');
  t.same(await lines('tail --log orders'), ['one', 'two']);
  t.same(await lines('logs delete orders --yes'), ['deleted log orders']);
  t.match(await failure('tail --log orders'), /^2 error: UNKNOWN_LOG/);
});
