import * as x509 from '@peculiar/x509';
import { webcrypto } from 'node:crypto';
import t from 'tap';
import { expiryOf } from '../../common/certificate-expiry.js';
import { LiveFiles } from '../../common/live-files.js';
import { quiet } from '../../common/logger.js';
import { NodeCertificates } from '../../server/identity/node-certificates.js';

const algorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

interface Party {
  readonly name: string;
  readonly keys: webcrypto.CryptoKeyPair;
}

async function party(name: string): Promise<Party> {
  return { name, keys: await webcrypto.subtle.generateKey(algorithm, false, ['sign', 'verify']) };
}

async function certify(subject: Party, issuer: Party, endYear: number): Promise<string> {
  const uri = { type: 'url', value: 'loglog://test/node/n1' } as const;
  const certificate = await x509.X509CertificateGenerator.create(
    {
      subject: `CN=${subject.name}`,
      issuer: `CN=${issuer.name}`,
      notBefore: new Date(0),
      notAfter: new Date(Date.UTC(endYear)),
      signingAlgorithm: algorithm,
      publicKey: subject.keys.publicKey,
      signingKey: issuer.keys.privateKey,
      extensions: [new x509.SubjectAlternativeNameExtension([uri])],
    },
    webcrypto,
  );
  return `${certificate.toString('pem')}\n`;
}

const [root, namesake, other, middle, node] = [
  await party('root'),
  await party('root'),
  await party('other'),
  await party('middle'),
  await party('node'),
];

async function files(cert: Promise<string>[], ca: Promise<string>[]) {
  const joined = async (parts: Promise<string>[]) =>
    Buffer.from((await Promise.all(parts)).join(''));
  return { cert: await joined(cert), ca: await joined(ca) };
}

const own = (year: number) => ({ certificateExpiryMs: Date.UTC(year) });
const ofCa = (year: number) => ({ ...own(year), expiresWithCa: true });

t.test('the earliest end in the chain counts', async (t) => {
  const chain = async (nodeYear: number, middleYear: number, rootYear: number) =>
    expiryOf(
      await files(
        [certify(node, middle, nodeYear), certify(middle, root, middleYear)],
        [certify(root, root, rootYear)],
      ),
    );
  t.strictSame(await chain(2030, 2031, 2032), own(2030));
  t.strictSame(await chain(2032, 2030, 2031), ofCa(2030));
  t.strictSame(await chain(2031, 2032, 2030), ofCa(2030));
  t.strictSame(await chain(9999, 9999, 9999), ofCa(9999));
  t.strictSame(expiryOf({ cert: Buffer.from(await certify(node, root, 2030)) }), own(2030));
  t.equal(expiryOf({ ca: Buffer.from(await certify(root, root, 2030)) }), undefined);
});

t.test('CAs outside the longest chain do not count', async (t) => {
  const cert = [certify(node, root, 2040)];
  for (const [what, expired] of Object.entries({
    'another CA': [certify(other, other, 2001)],
    'a CA with the same name': [certify(namesake, namesake, 2001)],
    'the same CA before its renewal': [certify(root, root, 2001)],
    'a cross-signature': [certify(root, other, 2050), certify(other, other, 2001)],
  }))
    t.strictSame(
      expiryOf(await files(cert, [...expired, certify(root, root, 2035)])),
      ofCa(2035),
      what,
    );
  const cycle = [certify(root, other, 2036), certify(other, root, 2037)];
  t.strictSame(expiryOf(await files(cert, cycle)), ofCa(2036), 'CAs that sign each other');
});

t.test('a node tells an expired CA from an expired certificate', async (t) => {
  const content = await files([certify(node, root, 2040)], [certify(root, root, 2035)]);
  const certificates = new NodeCertificates(new LiveFiles([], () => content, quiet), 'test', quiet);
  const problemIn = (year: number) => certificates.problemFor('n1', Date.UTC(year))?.message;
  t.equal(problemIn(2034), undefined);
  t.match(problemIn(2036), /^the CA .* expired on 2035-01-01.*'loglog certs ca test'/);
  t.match(problemIn(2041), /^the certificate .* expired on .*2040/);
});
