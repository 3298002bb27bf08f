/** Credentials that are passed in the wrong place. Every case fails before it opens a connection. */
import { generateKeyPairSync, randomBytes } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inspect } from 'node:util';
import t from 'tap';
import { settingsOf } from '../../embed/open-settings.js';
import { connect, LogLogError, Node, open } from '../../index.js';
import { resultOf, Shell } from '../cli/shell.js';
import { temporaryDirectory } from '../support/temporary.js';

const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
const pem = privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();
const base64 = pem.split('\n').slice(1, -2).join('');
const jwk = privateKey.export({ format: 'jwk' });
const secret = randomBytes(32).toString('hex');
const token = `abcdEFGH${randomBytes(32).toString('base64url').slice(8)}`;

/** Each credential, and the part of it that is confidential. */
const credentials: Record<string, readonly [string, string]> = {
  secret: [secret, secret],
  'truncated secret': [secret.slice(1), secret],
  token: [token, token],
  JWT: ['eyJhbGciOiJFUzI1NiJ9.eyJzdWIiOiJ4In0.c2lnbmF0dXJlMTIz', 'c2lnbmF0dXJlMTIz'],
  PEM: [pem, base64.slice(48)],
  'key in base64': [base64, base64.slice(48)],
  JWK: [JSON.stringify(jwk), jwk.d ?? ''],
};

const shownLengthMax = 9;

function reveals(text: string, confidential: string): boolean {
  return Array.from({ length: confidential.length - shownLengthMax }, (_, at) =>
    confidential.slice(at, at + shownLengthMax + 1),
  ).some((part) => text.includes(part));
}

/** The error as Node.js prints it, with its causes. */
async function failureOf(call: () => unknown): Promise<string> {
  try {
    await call();
  } catch (error) {
    return inspect(error, { depth: Infinity });
  }
  throw new Error(`${String(call)} has succeeded`);
}

const directory = await temporaryDirectory(t);
const start = (options: object) =>
  Node.start({
    id: 'n1',
    clusterName: 'test',
    directory: join(directory, 'data'),
    thread: false,
    ...options,
  });

async function startWithAccess(content: string, keys = ''): Promise<Node> {
  const access = join(directory, 'access.yaml');
  await writeFile(access, content);
  await writeFile(join(directory, 'keys.json'), keys);
  return start({ access, listen: '127.0.0.1:0', insecure: true });
}

const withKeys = (keys: string): string =>
  JSON.stringify({ clients: {}, jwt: { keys, issuer: 'a', audience: 'a' } });

for (const [name, [value, confidential]] of Object.entries(credentials)) {
  t.test(`no error of the library shows a ${name}`, async (t) => {
    for (const call of [
      () => open(value as never),
      () => open({ temporary: value as never }),
      () => open({ [value]: 1 }),
      () => settingsOf({}, { LOGLOG_RETAIN_BYTES: value }, directory),
      () => settingsOf({}, { LOGLOG_SECRET_FILE: value }, directory),
      () => connect('127.0.0.1:1', value as never),
      () => connect(`https://127.0.0.1:1/?key=${value}`),
      () => start({ listen: value }),
      () => start({ peers: { n1: `${value}:none` } }),
      () => start({ archive: value }),
      () => start({ access: value, listen: '127.0.0.1:0', insecure: true }),
      () => startWithAccess(JSON.stringify(value)),
      () => startWithAccess(JSON.stringify({ clients: { a: { rights: [value] } } })),
      () => startWithAccess(withKeys(value)),
      () => startWithAccess(withKeys(join(directory, 'keys.json')), value),
    ]) {
      const printed = await failureOf(call);
      t.notOk(reveals(printed, confidential), String(call), { printed });
    }
  });
}

t.test('a credential of any form is not shown where its place identifies it', async (t) => {
  for (const call of [
    () => connect('127.0.0.1:1', { token: 7654321 as never }),
    () => connect('https://user:7654321@127.0.0.1:1'),
    () => start({ secret: 7654321 }),
    () => start({ id: 'n1 LOGLOG_TOKEN=7654321' }),
    () => startWithAccess('clients: { a: { rights: [read], tokens: 7654321 } }'),
  ])
    t.notMatch(await failureOf(call), '7654321', String(call));
});

t.test('no error of a command shows a credential', async (t) => {
  const config = join(directory, 'loglog.yaml');
  await writeFile(config, JSON.stringify({ [token]: secret }));
  for (const args of [
    ['secret', `--tokn=${token}`],
    ['verify', secret],
    ['serve', '--check', '--config', secret],
    ['serve', '--check', '--config', config],
  ]) {
    const { status, stderr } = await resultOf(new Shell().start(args, {}));
    t.not(status, 0);
    t.notOk(reveals(stderr, token) || reveals(stderr, secret), String(args[0]), { stderr });
  }
});

t.test('other values stay readable, and so does the cause of an application', async (t) => {
  for (const message of [
    `cannot open /var/lib/docker/volumes/${secret}/_data`,
    "stream 'users/ada@example.com/0b0e5c1e-5c1e-4c1e-8c1e-5c1e5c1e5c1e-and-a-long-suffix'",
    'cannot reach https://example.com:7600/a@b',
  ])
    t.equal(new LogLogError('CONFIG_INVALID', message).message, message);
  const cause = new Error(secret);
  t.equal(new LogLogError('REDUCER_FAILED', 'failed', { cause }).cause, cause);
});
