import type { AddressInfo } from 'node:net';
import { createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Test } from 'tap';
import t from 'tap';
import { localHost } from '../../cli/serve/local-cluster.js';
import { Node } from '../../index.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Shell } from './shell.js';

const shell = new Shell();

/** What each command line is rejected for. */
const wrong: readonly (readonly [commandLine: string, reason: RegExp])[] = [
  ['', /no command given/],
  ['nonsense', /unknown command 'nonsense'/],
  ['tail --from -1', /offset must be .*, got '-1'/],
  ['append --frame u32 --split 1KiB', /cannot be used with/],
  ['serve --id n1 --data x --listen 127.0.0.1:1', /use --cluster-name, .* the file 'identity'/],
  ['serve --data x --listen 127.0.0.1:1', /id is missing: use --id, the variable LOGLOG_ID, or/],
  ['append --split 1KiB backup.tar', /to append a file, use --file/],
  ['serve --id n1 --new-cluster=orders', /unknown option '--new-cluster/],
  ['tail --records hide', /unknown option '--records'/],
  ['upgrade finalize', /too many arguments for 'upgrade'/],
  ['streams upgrade', /unknown command 'upgrade'|too many arguments for/],
  ['bench append --concurrency 65536 --size 1MiB', /at most 1 GiB/],
  ['bench append --nodes 3 --cluster 127.0.0.1:1', /choose one of them/],
];

t.test('a wrong command line exits with 2 and says why', async (t) => {
  for (const [commandLine, reason] of wrong) {
    const args = commandLine.split(' ').filter((word) => word !== '');
    const { status, stdout, stderr } = await shell.run(args);
    t.equal(status, 2, commandLine);
    t.match(stderr, /^error: [A-Z_]+ ./m);
    t.match(stderr, reason);
    t.equal(stdout.length, 0);
  }
});

t.test('a removed option of Node.start is rejected as unknown', async (t) => {
  for (const name of ['newCluster', 'createIfEmpty', 'ownProcess']) {
    const options = { id: 'n1', directory: 'unused', [name]: 'orders' };
    await t.rejects(Node.start(options as never), {
      code: 'CONFIG_INVALID',
      message: `Node.start has no option '${name}'`,
    });
  }
});

t.test('help lists the commands and has examples', async (t) => {
  const help = (await shell.output(['--help'])).toString();
  const names = 'dev serve append tail cat end status transfer verify bench'.split(' ');
  for (const name of names) t.match(help, new RegExp(`^  ${name} `, 'm'));
  t.match(help, /^The log:\n {2}append [^]*^Running nodes:$/m, 'grouped, with the log first');
  t.notMatch(help, /^Commands:$/m);
  const ofAppend = (await shell.output(['append', '--help'])).toString();
  t.match(ofAppend, /^Examples:\n {2}loglog append hello$/m);
  t.match(await shell.lines('--version'), [/^\d+\.\d+\.\d+/]);
});

t.test('with --json an error is one line of JSON', async (t) => {
  const { stderr } = await shell.run(['tail', '--limit', '0', '--json']);
  t.match(JSON.parse(stderr), { error: { code: 'LIMIT_INVALID', outcome: 'none' } });
});

async function listeningPort(t: Test, reply?: string): Promise<number> {
  const server = createServer((socket) => {
    socket.on('error', () => {});
    if (reply !== undefined) socket.end(reply);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  t.teardown(() => server.close());
  return (server.address() as AddressInfo).port;
}

t.test('without a cluster commands exit with 3 and suggest loglog dev', async (t) => {
  const nobody = ['127.0.0.1:1'];
  const other = [`127.0.0.1:${await listeningPort(t, '220 some other service\r\n')}`];
  for (const [cluster, args] of [
    [nobody, ['end']],
    [nobody, ['append']],
    [nobody, ['bench', 'tail']],
    [other, ['end']],
  ] as const) {
    const result = await new Shell(cluster).run([...args, '--timeout', '500ms'], 'x\n');
    t.equal(result.status, 3, args.join(' '));
    t.match(result.stderr, new RegExp(`^error: UNAVAILABLE .*${cluster[0]}.*loglog dev`));
  }
});

t.test('without --timeout no command waits for a cluster that is not running', async (t) => {
  for (const args of [['append', 'x'], ['tail'], ['status']]) {
    const { status, stderr } = await new Shell(['127.0.0.1:1', '127.0.0.1:2']).run(args);
    t.equal(status, 3, args.join(' '));
    t.match(
      stderr,
      /connection refused by 127\.0\.0\.1:1, 127\.0\.0\.1:2; .*loglog dev.*--timeout/,
    );
  }
});

t.test('with --timeout a command waits for the cluster to start', async (t) => {
  const address = `${localHost}:${await freeBasePort(1)}`;
  const waiting = new Shell([address]).output(['append', 'early', '--timeout', '60s']);
  // It has found nobody by then.
  await sleep(1500);
  const directory = await temporaryDirectory(t, () => node.stop());
  const options = { id: 'n1', clusterName: 'late', directory, listen: address };
  const node = await Node.start(options);
  t.match((await waiting).toString(), /^\d+\n$/);
});

t.test('dev names a port that is in use', async (t) => {
  const port = await listeningPort(t);
  const data = await temporaryDirectory(t);
  const { status, stderr } = await shell.run(['dev', '--data', data, '--port', String(port)]);
  t.equal(status, 1);
  t.match(stderr, new RegExp(`error: ADDRESS_IN_USE .*:${port}`));
});
