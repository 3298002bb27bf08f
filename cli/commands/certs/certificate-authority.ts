/** Creates a cluster's certificate authority (CA) and the certificates that it signs, without external programs. */
import type { X509Certificate } from '@peculiar/x509';
import * as x509 from '@peculiar/x509';
import { webcrypto } from 'node:crypto';
import { isIP } from 'node:net';
import { LogLogError } from '../../../proto/errors.js';
import { nodeUri } from '../../../server/index.js';

const keyAlgorithm = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** So that a machine whose clock is a little behind accepts a new certificate. */
const clockSkewMs = 3_600_000;
const dayMs = 86_400_000;

/** In PEM. */
export interface CertifiedKey {
  readonly certificate: string;
  readonly key: string;
}

interface Subject {
  readonly commonName: string;
  readonly names: readonly x509.JsonGeneralName[];
  readonly days: number;
}

x509.cryptoProvider.set(webcrypto);

export class CertificateAuthority {
  readonly clusterName: string;
  readonly #certificate: X509Certificate;
  readonly #key: webcrypto.CryptoKey;

  /** Signs certificates for one cluster. */
  static async create(clusterName: string, days: number): Promise<CertifiedKey> {
    const keys = await createKeys();
    const certificate = await x509.X509CertificateGenerator.createSelfSigned({
      name: [{ CN: [`${clusterName} authority`] }],
      ...validity(days),
      signingAlgorithm: keyAlgorithm,
      keys,
      extensions: [
        new x509.BasicConstraintsExtension(true, 0, true),
        new x509.KeyUsagesExtension(
          x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign,
          true,
        ),
        new x509.SubjectAlternativeNameExtension([{ type: 'url', value: clusterUri(clusterName) }]),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return toPem(certificate, keys.privateKey);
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

  /** For one node, or some that share it. `hosts`: where clients reach them, by name or address. */
  certifyNodes(
    ids: readonly string[],
    hosts: readonly string[],
    days: number,
  ): Promise<CertifiedKey> {
    const names = hosts.map((host): x509.JsonGeneralName => {
      return isIP(host) === 0 ? { type: 'dns', value: host } : { type: 'ip', value: host };
    });
    for (const id of ids) names.push({ type: 'url', value: nodeUri(this.clusterName, id) });
    return this.#certify({ commonName: ids.join(' '), names, days });
  }

  certifyClient(name: string, days: number): Promise<CertifiedKey> {
    return this.#certify({ commonName: name, names: [], days });
  }

  async #certify({ commonName, names, days }: Subject): Promise<CertifiedKey> {
    const keys = await createKeys();
    const certificate = await x509.X509CertificateGenerator.create({
      subject: [{ CN: [commonName] }],
      issuer: this.#certificate.subjectName,
      ...validity(days),
      signingAlgorithm: keyAlgorithm,
      publicKey: keys.publicKey,
      signingKey: this.#key,
      extensions: [
        new x509.BasicConstraintsExtension(false, undefined, true),
        new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
        new x509.ExtendedKeyUsageExtension(
          // Nodes dial each other.
          names.length > 0
            ? [x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth]
            : [x509.ExtendedKeyUsage.clientAuth],
        ),
        ...(names.length > 0 ? [new x509.SubjectAlternativeNameExtension([...names])] : []),
        await x509.AuthorityKeyIdentifierExtension.create(this.#certificate.publicKey),
        await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
      ],
    });
    return toPem(certificate, keys.privateKey);
  }
}

function clusterUri(clusterName: string): string {
  return `loglog://${clusterName}`;
}

function createKeys(): Promise<webcrypto.CryptoKeyPair> {
  const keys = webcrypto.subtle.generateKey(keyAlgorithm, true, ['sign', 'verify']);
  return keys as Promise<webcrypto.CryptoKeyPair>;
}

function validity(days: number): { notBefore: Date; notAfter: Date } {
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
