/** When the certificate of a node stops being valid: at its own end, or at that of a CA above it. */
import { X509Certificate } from 'node:crypto';
import type { Certificates } from './certificates.js';

/** In milliseconds since 1970. */
export interface Expiry {
  /** The earliest end in the chain. */
  readonly certificateExpiryMs: number;
  /** Set if that is the end of a CA, so that renewing the certificate alone does not help. */
  readonly expiresWithCa?: true;
}

/** A bundle of public CAs takes tens of milliseconds to parse. */
const known = new WeakMap<Certificates, Expiry>();

/** Undefined without a certificate. CAs that are trusted, but are not part of the chain, do not count. */
export function expiryOf(certificates: Certificates): Expiry | undefined {
  if (known.has(certificates)) return known.get(certificates);
  const [own, ...intermediates] = certificatesIn(certificates.cert);
  if (own === undefined) return undefined;
  const caEndMs = issuersEndMs(own, [...intermediates, ...certificatesIn(certificates.ca)]);
  const expiry: Expiry =
    caEndMs <= endMs(own)
      ? { certificateExpiryMs: caEndMs, expiresWithCa: true }
      : { certificateExpiryMs: endMs(own) };
  known.set(certificates, expiry);
  return expiry;
}

/** A CA that was renewed with the same key, or cross-signed, gives several chains. The one that lasts longest counts. */
function issuersEndMs(subject: X509Certificate, candidates: readonly X509Certificate[]): number {
  if (isIssuer(subject, subject)) return Infinity;
  const issuers = candidates.filter((each) => isIssuer(each, subject));
  const others = candidates.filter((each) => !issuers.includes(each));
  const ends = issuers.map((issuer) => Math.min(endMs(issuer), issuersEndMs(issuer, others)));
  return ends.length === 0 ? Infinity : Math.max(...ends);
}

/** During a rotation, two CAs have the same name. */
function isIssuer(issuer: X509Certificate, subject: X509Certificate): boolean {
  return subject.checkIssued(issuer) && subject.verify(issuer.publicKey);
}

function endMs({ validTo }: X509Certificate): number {
  return Date.parse(validTo);
}

function certificatesIn(pem: Buffer | undefined): X509Certificate[] {
  const blocks = pem
    ?.toString()
    .match(/-----BEGIN ([A-Z0-9 ]*CERTIFICATE)-----[^]*?-----END \1-----/g);
  return Array.from(blocks ?? [], (block) => new X509Certificate(block));
}
