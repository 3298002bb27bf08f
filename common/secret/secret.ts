/**
 * The shared secret of a cluster: its syntax, its variables and its fingerprint. No message here contains a value, which
 * could be a mistyped secret. This file loads neither node:tls nor the X.509 library.
 */
import { hkdfSync } from 'node:crypto';
import { closeSync, openSync, readSync } from 'node:fs';
import { LogLogError } from '../../proto/errors.js';
import { parsePath } from '../paths.js';
import { systemCodeOf } from '../system-codes.js';

export const secretBytes = 32;

/** A rotation needs the new secret and the old one. */
const secretsMax = 2;

/** Random bytes have fewer distinct values, or distinct differences, with a probability below 1e-12. */
const distinctValuesMin = 16;

const fileBytesMax = 1024;
const fingerprintBytes = 4;

export const secretVariables = ['LOGLOG_SECRET', 'LOGLOG_SECRET_FILE'] as const;

type Variables = Readonly<Record<string, string | undefined>>;

/**
 * Returns the secrets in `text`; the first one signs. Any host that reaches a port can test guesses offline, so a
 * password is refused. Throws CONFIG_INVALID.
 */
export function parseSecrets(text: string, source = 'the option secret'): [Buffer, ...Buffer[]] {
  const words = [...new Set(text.toLowerCase().match(/[^\s,]+/g) ?? [])];
  const problem = problemIn(words);
  if (problem !== undefined)
    throw invalid(`${source} ${problem}; generate a secret with 'loglog secret'`);
  return words.map((word) => Buffer.from(word, 'hex')) as [Buffer, ...Buffer[]];
}

function problemIn(words: readonly string[]): string | undefined {
  const digits = 2 * secretBytes;
  if (words.length === 0) return 'is empty';
  if (words.some((word) => /^["'].*["']$/.test(word))) return 'must not be enclosed in quotes';
  if (words.some((word) => word.length !== digits || /[^\da-f]/.test(word)))
    return `must be ${digits} hexadecimal digits`;
  if (words.length > secretsMax)
    return `has ${words.length} secrets, but a rotation needs only two`;
  return words.some((word) => isPattern(Buffer.from(word, 'hex'))) ? 'is not random' : undefined;
}

function isPattern(bytes: Buffer): boolean {
  const differences = bytes.subarray(1).map((byte, index) => byte - bytes.readUInt8(index));
  return [bytes, differences].some((values) => new Set(values).size <= distinctValuesMin);
}

/** Key material for one purpose. The derivation is specified in docs/internals/protocol.md, and can never change. */
export function derive(secret: Buffer, purpose: 'ca' | 'fingerprint', bytes: number): Buffer {
  return Buffer.from(hkdfSync('sha256', secret, '', `loglog ${purpose} 1`, bytes));
}

/** Identifies a secret in messages and certificates, without revealing it. */
export function fingerprintOf(secret: Buffer): string {
  return derive(secret, 'fingerprint', fingerprintBytes).toString('hex');
}

/** Throws CONFIG_INVALID. */
export function fingerprintsOf(text: string): string[] {
  return parseSecrets(text).map(fingerprintOf);
}

export function hasSecret(variables: Variables): boolean {
  return secretVariables.some((name) => variables[name]?.trim());
}

/** Returns the secret that the variables hold or name. An empty variable is treated as unset. Throws CONFIG_INVALID. */
export function secretIn(variables: Variables): string | undefined {
  const [value, path] = secretVariables.map((name) => variables[name]?.trim() || undefined);
  if (value !== undefined && path !== undefined)
    throw invalid('LOGLOG_SECRET and LOGLOG_SECRET_FILE are both set; set only one');
  const text = path === undefined ? value : readSecretFile(path);
  if (text === undefined) return undefined;
  const source = path === undefined ? 'LOGLOG_SECRET' : 'the secret in LOGLOG_SECRET_FILE';
  return parseSecrets(text, source)
    .map((secret) => secret.toString('hex'))
    .join();
}

function readSecretFile(path: string): string {
  const buffer = Buffer.alloc(fileBytesMax);
  let file: number | undefined;
  try {
    file = openSync(parsePath(path), 'r');
    const bytes = buffer.subarray(0, readSync(file, buffer));
    // Windows PowerShell redirects output as UTF-16.
    return bytes.toString(bytes[0] === 0xff && bytes[1] === 0xfe ? 'utf16le' : 'utf8');
  } catch (error) {
    // The system's message has the path, which may be the secret itself.
    const mayBeSecret = /[\da-f]{32}/i.test(path);
    const name = mayBeSecret ? 'that LOGLOG_SECRET_FILE names' : `${path} (LOGLOG_SECRET_FILE)`;
    const remedy = mayBeSecret ? '; pass the secret itself in LOGLOG_SECRET' : '';
    throw invalid(`cannot read the file ${name}: ${systemCodeOf(error)}${remedy}`);
  } finally {
    if (file !== undefined) closeSync(file);
  }
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
