/**
 * Certificates from a shared secret. The secret determines the key of a CA, with which each process certifies a new random
 * key of its own, in memory. It is loaded on demand, like the X.509 library.
 */
import { createECDH, webcrypto } from 'node:crypto';
import { CertificateAuthority, keyAlgorithm } from '../certificate-authority.js';
import type { CertifiedKey, Subject } from '../certificate-authority.js';
import { secretCaName } from '../certificate-names.js';
import type { SecretCertificates } from '../certificates.js';
import { derive, fingerprintOf, parseSecrets } from './secret.js';

/** The order of the curve P-256. */
const curveOrder = 0xffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551n;

/** The 16 bytes beyond the size of a key make the bias of the reduction negligible (FIPS 186-5, A.2.1). */
const seedBytes = 48;
const keyBytes = 32;

/** The private key of the CA of a secret, as a big-endian number. */
export function caKeyOf(secret: Buffer): Buffer {
  const seed = BigInt(`0x${derive(secret, 'ca', seedBytes).toString('hex')}`);
  const key = (seed % (curveOrder - 1n)) + 1n;
  return Buffer.from(key.toString(16).padStart(2 * keyBytes, '0'), 'hex');
}

/**
 * With two secrets, the first CA signs the subject, and the second signs the first. A process that has either secret
 * therefore accepts the chain. Throws CONFIG_INVALID.
 */
export async function certificatesOf(text: string, subject: Subject): Promise<SecretCertificates> {
  const [first, ...others] = parseSecrets(text);
  const issuer = await authorityOf(first);
  const previous = await Promise.all(others.map(authorityOf));
  const own: CertifiedKey = await issuer.certify(subject);
  const chain = await Promise.all(previous.map((each) => each.crossSign(issuer)));
  return {
    cert: [own.certificate, ...chain].join(''),
    key: own.key,
    ca: [issuer, ...previous].map(({ pem }) => pem).join(''),
    fingerprints: [first, ...others].map(fingerprintOf),
  };
}

async function authorityOf(secret: Buffer): Promise<CertificateAuthority> {
  const [curve, d] = [createECDH('prime256v1'), caKeyOf(secret)];
  curve.setPrivateKey(d);
  // The uncompressed point is a tag byte, x and y.
  const point = curve.getPublicKey();
  const x = point.toString('base64url', 1, 1 + keyBytes);
  const y = point.toString('base64url', 1 + keyBytes);
  const jwk = { kty: 'EC', crv: 'P-256', x, y, d: d.toString('base64url') };
  const { subtle } = webcrypto;
  return CertificateAuthority.ofKeys(`${secretCaName} ${fingerprintOf(secret)}`, {
    publicKey: await subtle.importKey('raw', point, keyAlgorithm, true, ['verify']),
    privateKey: await subtle.importKey('jwk', jwk, keyAlgorithm, false, ['sign']),
  });
}
