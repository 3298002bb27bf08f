/** Certificates and keys in PEM files, and the names in certificates. */
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { Server, TlsOptions } from 'node:tls';
import { createSecureContext } from 'node:tls';
import { LogLogError } from '../proto/errors.js';
import type { Clock } from './clock.js';
import { LiveFiles } from './live-files.js';
import type { Logger } from './logger.js';
import { isTlsPath, tlsPathsIn } from './tls-values.js';
import { textOf } from './text.js';

/** Each value is the path of a PEM file, which is read again when it changes, or PEM as text or bytes. */
export interface TlsPaths {
  /** The own certificate, followed by those between it and the authority. */
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /** The authority that signs the certificates of the others. */
  readonly ca?: string | Uint8Array;
}

/** Derived from a secret, in PEM. */
export interface SecretCertificates {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
  readonly fingerprints: readonly string[];
}

const pemBoundary = /-----BEGIN [A-Z0-9 ]+-----\s*\n/;

export type Certificates = Readonly<Partial<Record<keyof TlsPaths, Buffer>>>;

/**
 * The CAs of a secret are trusted in addition to `ca`. Its certificate is used only if `paths` has none, so that a cluster
 * can move to a secret in steps. Throws CONFIG_INVALID if a file is missing, or has no certificate or key.
 */
export function readCertificates(paths: TlsPaths, derived?: SecretCertificates): Certificates {
  const given = readGiven(paths);
  if (derived === undefined) return given;
  const { cert = derived.cert, key = derived.key, ca = '' } = given;
  const trusted = Buffer.from(`${derived.ca}${ca.toString()}`);
  return { cert: Buffer.from(cert), key: Buffer.from(key), ca: trusted };
}

function readGiven(paths: TlsPaths): Certificates {
  const named = Object.entries(paths).filter(([, value]) => value !== undefined);
  const contents = named.map(([name, value]) => [name, contentOf(name, value)] as const);
  const certificates: Certificates = Object.fromEntries(contents);
  try {
    createSecureContext(certificates);
    checkContents(certificates);
  } catch (error) {
    const sources = named.map(([name, value]) => (isTlsPath(value) ? value : `tls.${name}`));
    // The cause makes callers wait for the end of a renewal, which only files can have.
    const cause = tlsPathsIn(paths).length > 0 ? error : undefined;
    // OpenSSL names neither the file nor the mistake.
    const other = sources.find((_, index) => !pemBoundary.test(String(contents[index]?.[1])));
    const reason =
      other === undefined
        ? messageOf(error)
        : `${other} is empty or not PEM; it needs a line that starts with -----BEGIN and ends in LF or CRLF`;
    throw invalid(`cannot use the certificates in ${sources.join(', ')}: ${reason}`, cause);
  }
  return certificates;
}

function contentOf(name: string, value: string | Uint8Array): Buffer {
  const option = `tls.${name} (--tls-${name})`;
  if (!isTlsPath(value)) {
    const text = textOf(Buffer.from(value));
    if (pemBoundary.test(text)) return Buffer.from(text);
    throw invalid(
      `${option} is neither an existing file nor PEM text; check the path, or pass the text with its BEGIN line and real line breaks, not in base64`,
    );
  }
  try {
    return Buffer.from(textOf(readFileSync(value)));
  } catch (error) {
    throw invalid(`cannot read ${option}: ${messageOf(error)}`);
  }
}

/** Rejects what `createSecureContext` accepts although every handshake would fail. */
function checkContents({ cert, key, ca }: Certificates): void {
  if (ca !== undefined) {
    const [, ...blocks] = `\n${ca.toString()}`.split(/(?=-----BEGIN [A-Z0-9 ]*CERTIFICATE-----)/);
    for (const block of blocks.length > 0 ? blocks : ['']) new X509Certificate(block);
  }
  if (cert === undefined || key === undefined) return;
  // OpenSSL compares the two only if they use the same algorithm.
  if (!new X509Certificate(cert).checkPrivateKey(createPrivateKey(key))) {
    const code = 'ERR_OSSL_X509_KEY_VALUES_MISMATCH';
    throw Object.assign(new Error('the key does not match the certificate'), { code });
  }
}

/**
 * Throws CONFIG_INVALID. Whoever renews certificate and key replaces one file after the other: a node that starts in
 * between waits for the second.
 */
export async function liveCertificates(
  paths: TlsPaths,
  clock: Clock,
  logger: Logger,
  derived?: SecretCertificates,
): Promise<LiveFiles<Certificates>> {
  const files = tlsPathsIn(paths);
  const endMs = clock.monotonicMs() + renewalMsMax;
  for (;;) {
    try {
      return new LiveFiles(files, () => readCertificates(paths, derived), logger);
    } catch (error) {
      if (!isHalfRenewed(error) || clock.monotonicMs() > endMs) throw error;
    }
    await new Promise<void>((resolve) => clock.after(retryMs, resolve));
  }
}

/** The key is that of another certificate, or only half of a file is there. */
export function isHalfRenewed(error: unknown): boolean {
  const { cause } = error as LogLogError;
  return String((cause as NodeJS.ErrnoException)?.code).startsWith('ERR_OSSL');
}

/** Between the first and the last file of a renewal. */
const renewalMsMax = 2000;
const retryMs = 50;

/** For the TLS handshake of whoever connects. */
const handshakeMsMax = 5000;

/** For a TLS server. `mustCertify`: only those get further whose certificate `ca` has signed. */
export function serverOptions(certificates: Certificates, mustCertify: boolean): TlsOptions {
  const asks = certificates.ca !== undefined;
  return {
    ...certificates,
    handshakeTimeout: handshakeMsMax,
    requestCert: asks,
    rejectUnauthorized: asks && mustCertify,
  };
}

/** Connections that are open keep the certificate that they began with. */
export function renewCertificates(server: Server, certificates: LiveFiles<Certificates>): void {
  let installed = certificates.content;
  server.prependListener('connection', () => {
    // Another listener or an outgoing connection may have reloaded the shared files already.
    certificates.refresh();
    if (certificates.content === installed) return;
    installed = certificates.content;
    server.setSecureContext(installed);
  });
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

function invalid(message: string, cause?: unknown): LogLogError {
  return new LogLogError('CONFIG_INVALID', message, { cause });
}
