/** Creates a cluster's certificate authority (CA) and the certificates that it signs, without external programs. */
import { webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import { LogLogError } from '../proto/errors.js';
import { nodeUri } from './certificate-names.js';
import type { X509Certificate } from './x509.js';
import * as x509 from './x509.js';

export const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** So that a machine whose clock is a little behind accepts a new certificate. */
const clockSkewMs = 3_600_000;
const dayMs = 86_400_000;

/** In PEM. */
export interface CertifiedKey {
  readonly certificate: string;
  readonly key: string;
}

export interface Subject {
  readonly commonName: string;
  /** The host names and IP addresses of a server. Undefined for a client. */
  readonly hosts?: readonly string[];
  readonly uris?: readonly string[];
  /** Infinity never expires. */
  readonly days: number;
}

export class CertificateAuthority {
  /** Empty for the CA of a secret, which belongs to no particular cluster. */
  readonly clusterName: string;
  readonly #certificate: X509Certificate;
  readonly #key: webcrypto.CryptoKey;

  /** Signs certificates for one cluster. */
  static async create(clusterName: string, days: number): Promise<CertifiedKey> {
    const keys = await createKeys();
    const certificate = await selfSigned(`${clusterName} authority`, keys, days, [
      ...(await authorityExtensions(keys.publicKey, 0)),
      new x509.SubjectAlternativeNameExtension([{ type: 'url', value: clusterUri(clusterName) }]),
    ]);
    return toPem(certificate, keys.privateKey);
  }

  /** A CA that never expires, and that may sign another CA. */
  static async ofKeys(name: string, keys: webcrypto.CryptoKeyPair): Promise<CertificateAuthority> {
    const extensions = await authorityExtensions(keys.publicKey, 1);
    const certificate = await selfSigned(name, keys, Infinity, extensions);
    return new CertificateAuthority('', certificate, keys.privateKey);
  }

  /** Throws CONFIG_INVALID unless the CA was created by `create`. */
  static async open({ certificate, key }: CertifiedKey): Promise<CertificateAuthority> {
    const parsed = new x509.X509Certificate(certificate);
    const names = parsed.getExtension(x509.SubjectAlternativeNameExtension)?.names.items ?? [];
    const uri = names.map(({ value }) => value).find((name) => name.startsWith(clusterUri('')));
    if (uri === undefined) {
      throw new LogLogError('CONFIG_INVALID', "the CA was not created by 'loglog certs ca'");
    }
    const [bytes] = x509.PemConverter.decode(key);
    const signingKey = await webcrypto.subtle.importKey(
      'pkcs8',
      bytes ?? new ArrayBuffer(0),
      keyAlgorithm,
      false,
      ['sign'],
    );
    return new CertificateAuthority(
      uri.slice(clusterUri('').length),
      parsed,
      signingKey as webcrypto.CryptoKey,
    );
  }

  private constructor(clusterName: string, certificate: X509Certificate, key: webcrypto.CryptoKey) {
    this.clusterName = clusterName;
    this.#certificate = certificate;
    this.#key = key;
  }

  get pem(): string {
    return `${this.#certificate.toString('pem')}\n`;
  }

  /** For one node, or some that share it. `hosts`: where clients reach them, by name or address. */
  certifyNodes(
    ids: readonly string[],
    hosts: readonly string[],
    days: number,
  ): Promise<CertifiedKey> {
    const uris = ids.map((id) => nodeUri(this.clusterName, id));
    return this.certify({ commonName: ids.join(' '), hosts, uris, days });
  }

  certifyClient(name: string, days: number): Promise<CertifiedKey> {
    return this.certify({ commonName: name, days });
  }

  /** Creates a key, and signs its certificate. */
  async certify({ commonName, hosts, uris = [], days }: Subject): Promise<CertifiedKey> {
    const keys = await createKeys();
    const names: x509.JsonGeneralName[] = [
      ...(hosts ?? []).map((value) => ({ type: isIP(value) ? 'ip' : 'dns', value }) as const),
      ...uris.map((value) => ({ type: 'url', value }) as const),
    ];
    const { serverAuth, clientAuth } = x509.ExtendedKeyUsage;
    const certificate = await this.#sign([{ CN: [commonName] }], keys.publicKey, days, [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      // Nodes dial each other.
      new x509.ExtendedKeyUsageExtension(hosts ? [serverAuth, clientAuth] : [clientAuth]),
      ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension(names)] : []),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey, false, webcrypto),
    ]);
    return toPem(certificate, keys.privateKey);
  }

  /** Returns a certificate in PEM, with which the holders of this CA accept what `other` has signed. */
  async crossSign(other: CertificateAuthority): Promise<string> {
    const { subjectName, publicKey } = other.#certificate;
    const extensions = await authorityExtensions(publicKey, 0);
    return `${(await this.#sign(subjectName, publicKey, Infinity, extensions)).toString('pem')}\n`;
  }

  async #sign(
    subject: x509.X509CertificateCreateParamsName,
    publicKey: x509.PublicKeyType,
    days: number,
    extensions: readonly x509.Extension[],
  ): Promise<X509Certificate> {
    const { subjectName: issuer, publicKey: issuerKey } = this.#certificate;
    const keyId = await x509.AuthorityKeyIdentifierExtension.create(issuerKey, false, webcrypto);
    return x509.X509CertificateGenerator.create(
      {
        subject,
        issuer,
        ...validity(days),
        signingAlgorithm: keyAlgorithm,
        publicKey,
        signingKey: this.#key,
        extensions: [...extensions, keyId],
      },
      webcrypto,
    );
  }
}

function selfSigned(
  name: string,
  keys: webcrypto.CryptoKeyPair,
  days: number,
  extensions: x509.Extension[],
): Promise<X509Certificate> {
  return x509.X509CertificateGenerator.createSelfSigned(
    { name: [{ CN: [name] }], ...validity(days), signingAlgorithm: keyAlgorithm, keys, extensions },
    webcrypto,
  );
}

/** `pathLength` is the number of CAs that may follow in a chain. */
async function authorityExtensions(
  publicKey: x509.PublicKeyType,
  pathLength: number,
): Promise<x509.Extension[]> {
  return [
    new x509.BasicConstraintsExtension(true, pathLength, true),
    new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
    await x509.SubjectKeyIdentifierExtension.create(publicKey, false, webcrypto),
  ];
}

function clusterUri(clusterName: string): string {
  return `loglog://${clusterName}`;
}

function createKeys(): Promise<webcrypto.CryptoKeyPair> {
  const keys = webcrypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify']);
  return keys as Promise<webcrypto.CryptoKeyPair>;
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
  // RFC 5280, 4.1.2.5, reserves this date for a certificate without an expiry.
  if (days === Infinity)
    return { notBefore: new Date(0), notAfter: new Date('9999-12-31T23:59:59Z') };
  const nowMs = Date.now();
  return { notBefore: new Date(nowMs - clockSkewMs), notAfter: new Date(nowMs + days * dayMs) };
}

async function toPem(
  certificate: X509Certificate,
  privateKey: webcrypto.CryptoKey,
): Promise<CertifiedKey> {
  const key = await webcrypto.subtle.exportKey('pkcs8', privateKey);
  return {
    certificate: `${certificate.toString('pem')}\n`,
    key: `${x509.PemConverter.encode(key, 'PRIVATE KEY')}\n`,
  };
}
