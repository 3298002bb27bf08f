/**
 * The value of a `tls` option is the path of a PEM file, or the content itself. Content can be a private key, so it must
 * never be treated as a path, which messages show. This file does not load node:tls.
 */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';

/** Matches PEM, even if it is damaged: a boundary, a line of base64 or hexadecimal digits, a JWK, a line break or binary data. */
const content = /-----|PRIVATE KEY|[A-Za-z0-9+/]{60}|^[\w-]{60}|"kty"|[\p{Cc}\ufffd]/u;

/** A file that exists is a file, whatever its name looks like. */
export function isTlsPath(value: unknown, workingDirectory = '.'): value is string {
  if (typeof value !== 'string') return false;
  return !content.test(value) || existsSync(resolve(workingDirectory, value));
}

export function tlsPathsIn(values: object): string[] {
  return Object.values(values).filter((value) => isTlsPath(value));
}
