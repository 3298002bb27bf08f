/** The secret with `Node.start`, `connect`, `loglog serve` and the commands, on loopback. */
import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFile, stat, writeFile } from 'node:fs/promises';
import { get } from 'node:https';
import { join } from 'node:path';
import t from 'tap';
import { fingerprintsOf } from '../../common/secret/secret.js';
import { settingsOf } from '../../embed/open-settings.js';
import { connect, Node, open } from '../../index.js';
import { freePorts, HostProcess, until } from '../support/host-process.js';
import { loglogProgram } from '../support/program.js';
import { temporaryDirectory } from '../support/temporary.js';
import { resultOf, Shell } from './shell.js';

t.setTimeout(240_000);

async function loglog(
  variables: NodeJS.ProcessEnv,
  ...args: string[]
): Promise<[number | null, string]> {
  const { status, stdout, stderr } = await resultOf(new Shell().start(args, variables));
  return [status, `${String(stdout)}${stderr}`];
}

const [secret = '', other = ''] = await Promise.all(
  [0, 1].map(async () => (await loglog({}, 'secret'))[1].trim()),
);
const directory = await temporaryDirectory(t);
const certs = join(directory, 'certs');
const [exported] = await loglog(
  { LOGLOG_SECRET: secret },
  'certs',
  'client',
  'reader',
  '--directory',
  certs,
);
const files = {
  ca: join(certs, 'secret-ca.pem'),
  cert: join(certs, 'reader.pem'),
  key: join(certs, 'reader-key.pem'),
};

/** Resolves with the HTTP status, or the code of the error. */
async function httpsStatus(url: string): Promise<number | string> {
  const [ca, cert, key] = await Promise.all(
    [files.ca, files.cert, files.key].map((path) => readFile(path)),
  );
  return once(get(url, { ca, cert, key, agent: false }), 'response').then(
    ([response]) => response.resume().statusCode,
    (error: NodeJS.ErrnoException) => String(error.code),
  );
}

t.test('files that are exported during a rotation trust only the new secret', async (t) => {
  const rotated = join(directory, 'rotated');
  const variables = { LOGLOG_SECRET: `${secret},${other}` };
  await loglog(variables, 'certs', 'client', 'reader', '--directory', rotated);
  const trusted = await readFile(join(rotated, 'secret-ca.pem'), 'utf8');
  t.equal(trusted.match(/BEGIN CERTIFICATE/g)?.length, 1);
  t.equal(
    new X509Certificate(trusted).subject,
    new X509Certificate(await readFile(files.ca)).subject,
  );
});

t.test('a new directory for certificates is private, and Git ignores it', async (t) => {
  const withCa = join(directory, 'with-ca');
  await loglog({}, 'certs', 'ca', 'prod', '--directory', withCa);
  for (const each of [certs, withCa]) {
    t.equal((await stat(each)).mode & 0o777, 0o700);
    t.equal(await readFile(join(each, '.gitignore'), 'utf8'), '*\n');
  }
});

t.test(
  'the secret grants everything, and an exported certificate what the access file says',
  async (t) => {
    t.equal(exported, 0);
    const access = join(directory, 'access.yaml');
    const hash = createHash('sha256').update('a-token').digest('hex');
    await writeFile(access, `clients: { reader: { rights: [read], tokens: ['sha256:${hash}'] } }`);
    const [port] = await freePorts(1);
    const peers = { only: `127.0.0.1:${port}` };
    await using node = await Node.start({
      directory: join(directory, 'node'),
      peers,
      secret,
      access,
    });
    t.equal(node.id, 'only');

    await using holder = await connect(node.address, { secret });
    await holder.append('hello');
    for (const identity of [{ tls: files }, { tls: { ca: files.ca }, token: 'a-token' }]) {
      await using reader = await connect(node.address, identity);
      t.same(await reader.end(), await holder.end());
      await t.rejects(reader.append('more'), { code: 'PERMISSION_DENIED' });
    }
    t.equal(
      await httpsStatus(`https://${node.peerAddress}/cluster`),
      'ECONNRESET',
      'the peer port refuses it',
    );

    const [theirs, own] = [...fingerprintsOf(secret), ...fingerprintsOf(other)];
    const timeoutMs = 3000;
    await Promise.all([
      t.rejects(
        connect(node.address, { secret: other, timeoutMs }),
        new RegExp(`secrets differ.*${theirs}.*${own}`),
      ),
      t.rejects(
        connect(node.address, { tls: {}, timeoutMs }),
        /uses a secret .* set LOGLOG_SECRET/,
      ),
      t.rejects(connect(node.address, { timeoutMs }), /may require TLS or a secret/),
    ]);
    await t.rejects(connect(node.address, { secret: '' }), {
      code: 'CONFIG_INVALID',
      message: /is empty/,
    });
  },
);

t.test('serve needs only a directory and peers, and protects every port', async (t) => {
  const [port = 0] = await freePorts(1);
  const path = join(directory, 'secret');
  await writeFile(path, `${secret}\n`);
  const variables = {
    LOGLOG_SECRET_FILE: path,
    LOGLOG_PEERS: `n1=localhost:${port + 1}`,
    LOGLOG_DATA: join(directory, 'served'),
  };
  const [status, report] = await loglog(variables, 'serve', '--check');
  t.same([status, report.includes(secret)], [0, false]);
  t.match(
    report,
    `# secret with the fingerprint ${fingerprintsOf(secret).join()}\n\nthe configuration is valid\n`,
  );

  const flags = ['--listen', `${port}`, '--http', `${port + 2}`, '--streams', `${port + 3}`];
  const server = new HostProcess(
    t,
    directory,
    [process.execPath, loglogProgram, 'serve', ...flags],
    variables,
  );
  await until('the streams', () => server.output.includes('n1 serves streams below https://'));
  t.notMatch(server.output, '"level":"warn"');
  t.equal(await httpsStatus(`https://localhost:${port + 2}/metrics`), 200);
  t.equal(await httpsStatus(`https://localhost:${port + 3}/v1/stream/absent`), 404);
  const cluster = `localhost:${port}`;
  t.equal(
    (await loglog({ LOGLOG_SECRET: secret }, 'keys', 'set', 'a', '1', '--cluster', cluster))[0],
    0,
  );
  const application = await open({ cluster, secret, handleSignals: false });
  t.ok(await application.keys.get('a'));
  await application.close();
  t.equal(await server.stop(), 0);
  t.notOk(server.output.includes(secret));
});

t.test('a secret on the line of another variable is not shown', async (t) => {
  const LOGLOG_PEERS = `app1,app2,app3 LOGLOG_SECRET=${secret}`;
  const [status, output] = await loglog(
    { LOGLOG_PEERS },
    'serve',
    '--id',
    'n1',
    '--data',
    directory,
    '--listen',
    '0',
  );
  t.same([status, /LOGLOG_PEERS: .*SECRET=\*\*\*/.test(output)], [2, true]);
  for (const args of [
    ['serve', `--secret=${secret}`],
    ['status', '--cluster', secret],
  ]) {
    const [, message] = await loglog({}, ...args);
    t.same([message.includes('***'), message.includes(secret)], [true, false]);
  }
  t.throws(() => settingsOf({}, { LOGLOG_PEERS }, directory), /SECRET=\*\*\*/);
});

t.test('a node never guesses its ID', async (t) => {
  const options = { directory: join(directory, 'refused'), secret, thread: false };
  const peers = { n1: '127.0.0.1:1', n2: '127.0.0.1:2', n3: '127.0.0.1:3' };
  await t.rejects(Node.start({ ...options, peers }), /cannot find its own entry; set id/);
  await t.rejects(
    Node.start({ ...options, join: ['127.0.0.1'], peerListen: '127.0.0.1:1' }),
    /needs the option id/,
  );
  await t.rejects(Node.start({ ...options, peers, id: 'n4' }), /list this host as n4=HOST/);
  await t.rejects(Node.start(options), /needs peers \(LOGLOG_PEERS\) or join/);
});
