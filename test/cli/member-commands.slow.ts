import { join } from 'node:path';
import t from 'tap';
import { EmbeddedCluster } from '../support/embedded-cluster.js';
import { freeBasePort } from '../support/ports.js';
import { temporaryDirectory } from '../support/temporary.js';
import { Printed, Shell } from './shell.js';

t.test('an operator replaces a node that is down', async (t) => {
  const cluster = await EmbeddedCluster.start(t, 3);
  const shell = new Shell(cluster.addresses);
  await shell.append([], 'before\n');
  const data = join(await temporaryDirectory(t), 'n4');
  const port = await freeBasePort(1);
  const [listen, peerListen] = [`127.0.0.1:${port}`, `127.0.0.1:${port + 1}`];
  const join4 = ['--join', `127.0.0.1:1,${cluster.node('n1').peerAddress}`];
  const own = ['--id', 'n4', '--cluster-name', 'test', '--data', data, '--listen', listen];
  const child = shell.start(['serve', ...own, '--peer-listen', peerListen, ...join4]);
  t.teardown(() => void child.kill('SIGKILL'));
  await new Printed(child).match(/^n4 serves clients/);
  await cluster.stopNode('n3');

  const early = await shell.run(['members', 'replace', 'n3', 'n4']);
  t.equal(early.status, 6);
  t.equal(early.stderr, 'error: CHANGE_REJECTED n4 is not a member; add it first\n');
  const added = await shell.lines('members', 'add', `n4=${peerListen}`);
  t.match(added[0], /^id +address +role +commit$/);
  t.match(added.at(-1), /^n4 +\S+ +learner +\d+$/);
  const { members } = await shell.json('members', 'replace', 'n3', 'n4');
  t.match(members, [
    { id: 'n1', votes: true },
    { id: 'n2', votes: true },
    { id: 'n4', votes: true, reachable: true },
  ]);
  t.equal(members.length, 3);
  const again = await shell.run(['members', 'replace', 'n3', 'n4']);
  t.match(again, { status: 0, stderr: /update LOGLOG_PEERS .* to list n1, n2, n4;/ });
  await cluster.stopNode('n2');
  await shell.append([], 'after\n');
  t.same(await shell.lines('tail'), ['before', 'after']);
  t.equal((await shell.run(['members', 'remove', 'n1'])).status, 6, 'it votes');
  const even = await shell.run(['members', 'voters', 'n1,n2']);
  t.match(even, { status: 6, stderr: /1, 3, 5 or 7 nodes vote, not 2/ });
});
