/** `loglog logs` and `--log`, against a development cluster that grows from two nodes to four. */
import t from 'tap';
import { planNodes } from '../../cli/serve/local-cluster.js';
import { connect } from '../../index.js';
import { until } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { atQuickSize } from '../support/sizes.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Printed, resultOf, Shell } from './shell.js';

const port = await freeBasePort(4);
const addresses = planNodes('', port, 1).map(({ address }) => address);
const shell = new Shell(addresses);
let stopDev = async (): Promise<void> => undefined;
const data = await temporaryDirectory(t, () => stopDev());

const words = (command: string): string[] => [...command.split(' '), '--timeout', '2m'];
const lines = (command: string): Promise<string[]> => shell.lines(...words(command));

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
  await restartDev(2);
  t.same(await lines('logs create orders --nodes n2'), ['log orders is on n2']);
  await lines('logs create clicks --retain-age 7d --retain-bytes 1GB');
  await lines('append one two --log orders');
  t.same(await lines('logs retain clicks --retain-bytes off'), ['retention of log clicks: 7d']);
  t.match((await lines('logs list'))[1], /^clicks +ready +n1 .* 7d$/);
});

t.test('mistakes are reported', async (t) => {
  t.match(await failure('logs retain orders --retain-age 90'), /^2 .*add a unit/);
  t.match(await failure('logs delete orders'), /^2 .*add --yes/);
  t.match(await failure('logs drain n1,n2'), /^6 .*needs another reachable node/);
});

t.test(
  'new nodes receive replicas, and an old one is drained',
  { skip: atQuickSize },
  async (t) => {
    await restartDev(4);
    t.match(await lines('logs rebalance --dry-run'), ['[1/1] clicks: n1 -> n1,n3,n4']);
    t.equal((await lines('logs rebalance --json')).at(-1), '{"moved":1}');
    t.same(await lines('logs move orders n2,n3,n4'), ['log orders is on n2, n3, n4']);
    t.same(await lines('logs drain n2'), [
      '[1/1] orders: n2,n3,n4 -> n1,n3,n4',
      'no replicas are left on n2',
    ]);
    await lines('members remove n2');
    t.same(await lines('tail --log orders'), ['one', 'two']);
    t.same(await lines('logs delete orders --yes'), ['deleted log orders']);
    t.match(await failure('tail --log orders'), /^2 error: UNKNOWN_LOG log orders does not exist/);
  },
);
