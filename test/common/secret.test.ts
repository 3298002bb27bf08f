/** The syntax of a secret, its variables, and the certificates that follow from it. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { connect, createServer } from 'node:tls';
import { inspect } from 'node:util';
import t from 'tap';
import { parseHosts, parsePeerHosts } from '../../common/parse/host-lists.js';
import { caKeyOf, certificatesOf } from '../../common/secret/secret-certificates.js';
import { explainOtherSecret } from '../../common/secret/secret-mismatch.js';
import { fingerprintOf, fingerprintsOf, parseSecrets } from '../../common/secret/secret.js';
import { secretIn } from '../../common/secret/secret-variables.js';
import { seededRandom } from '../../testing/seeded-random.js';
import { readText } from '../project/repository.js';
import { testSecret } from '../support/secrets.js';
import { fc } from '../support/seeds.js';
import { temporaryDirectory } from '../support/temporary.js';

let secrets = 0;
const newSecret = (): string => testSecret(String((secrets += 1)));

function failureOf(work: () => unknown): string {
  try {
    work();
    return 'no error';
  } catch (error) {
    return inspect(error);
  }
}

t.test('the derivation matches the test vector of the protocol', async (t) => {
  const secret = Buffer.from(Array.from({ length: 32 }, (_, index) => index));
  const page = readText('docs/internals/format.md');
  const documented = (name: string) =>
    new RegExp(`^\\| ${name} .*\`(\\w+)\` +\\|$`, 'm').exec(page)?.[1];
  t.equal(fingerprintOf(secret), documented('Fingerprint'));
  t.equal(caKeyOf(secret).toString('hex'), documented('Private key of the CA'));
  t.throws(() => parseSecrets(secret.toString('hex')), /is not random/, 'the example is unusable');
});

t.test('random bytes are a secret, however they are written', async (t) => {
  const padding = fc.constantFrom('', ' ', '\n', '\r\n', '\ufeff', ',');
  const property = fc.property(fc.nat(), padding, padding, fc.boolean(), (seed, a, b, isUpper) => {
    const hex = Buffer.from(seededRandom(seed).bytes(32)).toString('hex');
    const text = `${a}${isUpper ? hex.toUpperCase() : hex}${b}`;
    return secretIn({ LOGLOG_SECRET: text }) === hex;
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: 500 }));
  t.equal(secretIn({ LOGLOG_SECRET: ' ', LOGLOG_SECRET_FILE: '' }), undefined);
});

t.test('a weak or damaged secret is refused, and not shown', async (t) => {
  const secret = newSecret();
  for (const [text, expected] of [
    ['correct-horse-battery-staple', /must be 64 hexadecimal digits/],
    [secret.slice(1), /must be 64/],
    [Buffer.from(secret, 'hex').toString('base64'), /must be 64/],
    [`"${secret}"`, /quotes/],
    ['0123456789abcdef'.repeat(4), /not random/],
    [secret.slice(32).repeat(2), /not random/],
    [[secret, newSecret(), newSecret()].join(), /has 3 secrets/],
  ] as const) {
    const failure = failureOf(() => secretIn({ LOGLOG_SECRET: text }));
    t.match(failure, expected);
    t.notOk(failure.includes(text.slice(2, 18)));
  }
});

t.test('a file has the secret in any usual encoding', async (t) => {
  const [secret, path] = [newSecret(), join(await temporaryDirectory(t), 'secret')];
  const read = () => secretIn({ LOGLOG_SECRET_FILE: path });
  t.match(failureOf(read), /cannot read the file .*secret \(LOGLOG_SECRET_FILE\): ENOENT/);
  for (const encoding of ['utf8', 'utf16le'] as const) {
    await writeFile(path, `\ufeff${secret}\r\n`, encoding);
    t.equal(read(), secret);
  }
  await writeFile(path, '\n');
  t.match(failureOf(read), /LOGLOG_SECRET_FILE is empty/);
  t.throws(() => secretIn({ LOGLOG_SECRET: secret, LOGLOG_SECRET_FILE: path }), /both set/);
  const misplaced = failureOf(() => secretIn({ LOGLOG_SECRET_FILE: secret }));
  t.same([/pass the secret itself/.test(misplaced), misplaced.includes(secret)], [true, false]);
});

t.test('with a secret, a list needs neither IDs nor ports', async (t) => {
  const peers = { n1: 'a:7601', n2: '[fd00::2]:7601', n3: '10.0.0.3:9000' };
  t.same(parsePeerHosts(' a, [fd00::2],10.0.0.3:9000,', true), peers);
  t.same(parsePeerHosts('n3=10.0.0.3:9000, n1 = a,n2=[fd00::2]', true), peers);
  t.same(parseHosts('a,b:1', 7609), ['a:7609', 'b:1']);
  for (const [text, expected] of [
    ['app', /is one host/],
    ['a;b;c', /is one host/],
    ['a,b,A', /listed twice/],
    ['a,n2=b,c', /invalid node list/],
    ['a,b,7601', /invalid address/],
    ['a,b,fd00::3', /\[host\]:port/],
  ] as const)
    t.throws(() => parsePeerHosts(text, true), expected, text);
  t.throws(() => parsePeerHosts('a,b,c', false), /set LOGLOG_SECRET/);
  t.throws(() => parsePeerHosts('n1=a,n2=b,n3=c', false), /invalid address/);
});

/** Resolves with `accepted`, or the error of the side that has refused. */
async function handshake(serverSecret: string, clientSecret: string): Promise<string> {
  const node = { commonName: 'node', hosts: ['loglog'], days: Infinity };
  const own = await certificatesOf(clientSecret, { commonName: 'client', days: Infinity });
  const options = { ...(await certificatesOf(serverSecret, node)), requestCert: true };
  const server = createServer(options, (socket) => socket.end('accepted'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const socket = connect({ ...own, host: '127.0.0.1', port, servername: 'loglog' });
  explainOtherSecret(socket, own.fingerprints);
  const result = await once(socket, 'data').then(String, (error: Error) => error.message);
  socket.destroy();
  await once(server.close(), 'close');
  return result;
}

t.test('neighboring steps of a rotation accept each other, and others do not', async (t) => {
  const [old, next] = [newSecret(), newSecret()];
  for (const both of [`${next},${old}`, `${old},${next}`])
    for (const other of [old, both, next]) {
      t.equal(await handshake(both, other), 'accepted');
      t.equal(await handshake(other, both), 'accepted');
    }
  const [theirs, own] = [...fingerprintsOf(old), ...fingerprintsOf(next)];
  t.match(
    await handshake(old, next),
    `secrets differ: its fingerprint is ${theirs}, and this process has ${own};`,
  );
});

t.test('only an exported certificate expires', async (t) => {
  const secret = newSecret();
  const [lasting, exported] = [Infinity, 2].map((days) =>
    certificatesOf(secret, { commonName: 'c', days }),
  );
  const { ca = '', cert = '' } = (await lasting) ?? {};
  for (const pem of [ca, cert]) t.match(new X509Certificate(pem).validTo, ' 9999 ');
  t.equal(new X509Certificate(ca).subject, `CN=loglog secret ${fingerprintsOf(secret).join()}`);
  const { validFrom, validTo } = new X509Certificate((await exported)?.cert ?? '');
  t.equal(Math.floor((Date.parse(validTo) - Date.parse(validFrom)) / 86_400_000), 2);
});
