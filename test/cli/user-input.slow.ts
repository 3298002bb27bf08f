import { readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import t from 'tap';
import { certsCommand } from '../../cli/commands/certs/certs.js';
import { readable } from '../../cli/serve/serve.js';
import { CertificateAuthority } from '../../common/certificate-authority.js';
import type { NodeOptions } from '../../index.js';
import { connect, Node } from '../../index.js';
import { hashOf } from '../server/access/access-fixture.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

const directory = await temporaryDirectory(t);
const access = join(directory, 'access.json');
const app = { rights: ['read', 'append', 'admin'], tokens: [hashOf('secret')] };
await writeFile(access, JSON.stringify({ clients: { app } }));
const options = { id: 'n1', clusterName: 'input', directory: join(directory, 'data') };
const node = await Node.start({ ...options, listen: '127.0.0.1:0', access, thread: false });
const client = node.client();
t.teardown(async () => {
  await client.close();
  await node.stop();
});
process.env['LOGLOG_TOKEN'] = 'secret\r\n';
const shell = new Shell([node.address, '\r']);

/** The entries that `loglog append` adds, and its standard error. */
async function appended(...args: string[]): Promise<{ entries: string[]; stderr: string }> {
  const { end: from } = await client.end();
  const { stderr } = await shell.run(['append', ...args]);
  const entries: string[] = [];
  for await (const { data } of client.read({ from })) entries.push(data.toString());
  return { entries, stderr };
}

t.test('tokens are trimmed, and invalid ones are rejected without being shown', async (t) => {
  for (const token of ['\ufeffsecret\n', () => 'secret\r\n']) {
    await using remote = await connect(node.address, { token });
    await t.resolves(remote.append('entry'));
  }
  const message = /^(?!.*secret).*invalid character at position 7/;
  await t.rejects(connect(node.address, { token: 'secret\nx' }), {
    code: 'INVALID_ARGUMENT',
    message,
  });
  await t.rejects(connect(node.address, { token: () => 'secret\nx' }), {
    code: 'UNAUTHENTICATED',
    message,
  });
});

t.test('a token that becomes invalid fails the next write', async (t) => {
  let token = 'secret';
  const remote = await connect(node.address, { token: () => token });
  token = 'secret\nx';
  const { durable } = await remote.writer().write('entry');
  await t.rejects(durable, { code: 'UNAUTHENTICATED' });
  await t.rejects(remote.close(), { code: 'UNAUTHENTICATED' });
});

t.test('control characters are escaped for people and exact in pipes', async (t) => {
  const [raw, escaped] = ['a\u001b[2J\nb\u009b', String.raw`a\u001b[2J\nb\u009b`];
  const { offset, end } = await client.append(raw);
  await client.cursor(raw).save(end);
  t.match((await shell.lines('cursors'))[1], escaped);
  t.match((await shell.run(['transfer', raw])).stderr, escaped);
  t.match(readable(JSON.stringify({ msg: 'denied', client: raw })), escaped);
  const tail = ['tail', '--from', String(offset)];
  t.equal(String(await shell.output(tail)), `${raw}\n`);
  const terminal = { NODE_OPTIONS: '--import=data:text/javascript,process.stdout.isTTY=true' };
  t.equal(String((await resultOf(shell.start(tail, terminal))).stdout), `${escaped}\n`);
});

t.test('append stores lines of text, and exact bytes only on request', async (t) => {
  const file = join(directory, 'orders.txt');
  await writeFile(file, '\ufeffa\r\nb\r\n');
  t.same(await appended('--file', file), { entries: ['a', 'b'], stderr: '' });
  t.same(await appended('--frame', 'line', '--file', file), {
    entries: ['\ufeffa\r', 'b\r'],
    stderr: '',
  });
  // The first byte of this export is a newline.
  const { offset } = await client.append('ten bytes!');
  await writeFile(file, await shell.output(['cat', '--from', String(offset), '--frame', 'u32']));
  const { entries, stderr } = await appended('--file', file);
  t.same(entries, []);
  t.match(stderr, /^error: BAD_FRAMING .*NUL.*--frame u32/);
  t.same((await appended('--frame', 'u32', '--file', file)).entries, ['ten bytes!']);
});

t.test('client commands ignore an empty variable and refuse a misspelled one', async (t) => {
  const variables = { LOGLOG_CLUSTR: node.address, LOGLOG_LISTEN: node.address };
  // The missing file ends the command before it connects to the default cluster.
  const args = ['append', '--file', join(directory, 'missing')];
  const { stderr } = await resultOf(new Shell([]).start(args, variables));
  t.match(stderr, /^error: .*LOGLOG_CLUSTR.*did you mean LOGLOG_CLUSTER\?/);
});

t.test('peers in another form are rejected with the expected one', async (t) => {
  for (const peers of [[node.address], new Map([['n1', node.address]])]) {
    await t.rejects(Node.start({ ...options, peers, thread: false } as unknown as NodeOptions), {
      code: 'CONFIG_INVALID',
      message: /must be an object such as \{ n1: /,
    });
  }
});

t.test('certs refuses a CA whose certificates would not verify', async (t) => {
  const valid = await CertificateAuthority.create('shop', 1);
  const expired = await CertificateAuthority.create('shop', -0.01);
  for (const [{ certificate, key }, problem] of [
    [expired, /expired on .*'loglog certs ca shop --directory new'/],
    [{ ...valid, key: expired.key }, /a key that does not belong to its certificate/],
  ] as const) {
    const certs = await temporaryDirectory(t);
    await writeFile(join(certs, 'ca.pem'), certificate);
    await writeFile(join(certs, 'ca-key.pem'), key);
    for (const args of [
      ['node', 'n1', 'localhost'],
      ['client', 'app'],
    ])
      await t.rejects(
        certsCommand().parseAsync([...args, '--directory', certs], { from: 'user' }),
        problem,
      );
    t.same((await readdir(certs)).sort(), ['ca-key.pem', 'ca.pem']);
  }
});

t.test('certs refuses names that would overwrite the CA', async (t) => {
  await shell.output(['certs', 'ca', 'input', '--directory', directory]);
  for (const args of [
    ['client', 'ca'],
    ['client', 'ca-key'],
    ['node', 'ca', 'localhost'],
  ]) {
    await t.rejects(
      certsCommand().parseAsync([...args, '--directory', directory], { from: 'user' }),
      /would overwrite/,
    );
  }
});
