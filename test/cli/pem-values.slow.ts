/** PEM text or bytes in place of the path in a `tls` option. */
import { createPrivateKey } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import t from 'tap';
import { targetFlags } from '../../cli/shared/suggested-command.js';
import { connect, Node, open } from '../../index.js';
import { TestAuthority } from '../support/certificates.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

t.setTimeout(120_000);

const files = await (await TestAuthority.create(t)).nodes('n1');
const bytes = {
  cert: readFileSync(files.cert),
  key: readFileSync(files.key),
  ca: readFileSync(files.ca),
};
const text = { cert: String(bytes.cert), key: String(bytes.key), ca: String(bytes.ca) };
const node = { id: 'n1', clusterName: 'test', listen: '127.0.0.1:0' };

async function loglog(key: string, ...args: string[]): Promise<[number | null, string]> {
  const variables = { LOGLOG_TLS_CERT: text.cert, LOGLOG_TLS_KEY: key, LOGLOG_TLS_CA: files.ca };
  const { status, stdout, stderr } = await resultOf(new Shell().start(args, variables));
  return [status, `${String(stdout)}${stderr}`];
}

function reveals(output: string, secret: string): boolean {
  return (secret.match(/[\w+]{12}/g) ?? []).some((part) => output.includes(part));
}

t.test('nodes, applications, clients and commands accept text and bytes', async (t) => {
  await using started = await Node.start({
    ...node,
    directory: await temporaryDirectory(t),
    tls: bytes,
  });
  const tls = { ...text, key: bytes.key };
  await using application = await open({ ...node, temporary: true, tls });
  for (const address of [started.address, application.node?.address ?? '']) {
    await using client = await connect(address, { tls });
    t.ok((await client.append('hello')).offset);
  }
  t.same(await loglog(text.key, 'tail', '--cluster', started.address), [0, 'hello\n']);
});

t.test('no output shows a key, even a malformed one', async (t) => {
  const directory = await temporaryDirectory(t);
  const check = [
    'serve',
    '--check',
    '--id',
    'n1',
    '--cluster-name',
    'test',
    '--data',
    directory,
    '--listen',
    node.listen,
  ];
  const base64 = bytes.key.toString('base64');
  for (const [key, expected] of [
    [text.key, 0],
    [base64, 2],
  ] as const) {
    const [status, output] = await loglog(key, ...check);
    t.same([status, reveals(output, key)], [expected, false]);
  }
  const der = createPrivateKey(text.key).export({ type: 'pkcs8', format: 'der' });
  const malformed = [
    base64,
    der.toString('base64'),
    der.toString('base64url'),
    der.toString('hex'),
    text.key.replaceAll('\n', '\\n'),
    text.key.replaceAll('\n', ' '),
    text.key.slice(0, 120),
    text.key.slice(40),
  ];
  for (const key of malformed) {
    const tls = { ...text, key };
    const starts = [
      () => Node.start({ ...node, directory, thread: false, tls }),
      () => open({ ...node, temporary: true, thread: false, tls }),
    ];
    for (const start of starts) {
      const output = inspect(await start().catch((error: unknown) => error));
      t.same([/CONFIG_INVALID/.test(output), reveals(output, key)], [true, false]);
    }
    t.equal(targetFlags({ cluster: ['n1:7600'], tlsKey: key }), '--cluster n1:7600');
  }
});
