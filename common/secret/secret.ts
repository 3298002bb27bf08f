/**
 * The shared secret of a cluster: its syntax, and what is derived from it. No message here contains the text, which could
 * be a mistyped secret. This file loads neither node:tls nor the X.509 library.
 */
import { hkdfSync } from 'node:crypto';
import { LogLogError } from '../../proto/errors.js';

export const secretBytes = 32;

/** A rotation needs the new secret and the old one. */
const secretsMax = 2;

/** Random bytes have fewer distinct values, or distinct differences, with a probability below 1e-12. */
const distinctValuesMin = 16;

const fingerprintBytes = 4;

/**
 * Returns the secrets in `text`; the first one signs. Any host that reaches a port can test guesses offline, so a
 * password is refused. Throws CONFIG_INVALID.
 */
export function parseSecrets(text: string, source = 'the option secret'): [Buffer, ...Buffer[]] {
  const words = [...new Set(text.toLowerCase().match(/[^\s,]+/g) ?? [])];
  const problem = problemIn(words);
  if (problem !== undefined)
    throw new LogLogError(
      'CONFIG_INVALID',
      `${source} ${problem}; generate a secret with 'loglog secret'`,
    );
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

/** Key material for one purpose. The derivation is specified in docs/internals/format.md#certificates-from-a-secret, and can never change. */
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
