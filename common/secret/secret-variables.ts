/** The variables that hold or name the secret. No message here contains a value, which could be a mistyped secret. */
import { closeSync, openSync, readSync } from 'node:fs';
import { LogLogError } from '../../proto/errors.js';
import { parsePath } from '../paths.js';
import { systemCodeOf } from '../system-codes.js';
import { textOf } from '../text.js';
import { parseSecrets } from './secret.js';

export const secretVariables = ['LOGLOG_SECRET', 'LOGLOG_SECRET_FILE'] as const;

const fileBytesMax = 1024;

/** Only a secret permits addresses without a port, and makes a node's ID and cluster name optional. */
const symptomsOfNoSecret =
  /\bsecret\b|LOGLOG_SECRET|use host:port|use id=host:port|LOGLOG_(ID|CLUSTER_NAME)\b/;

type Variables = Readonly<Record<string, string | undefined>>;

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

/**
 * A command substitution that fails leaves the variable empty, which counts as unset. If that can explain the error, returns
 * one that says so.
 */
export function namingEmptySecret(error: unknown, variables: Variables): unknown {
  const name = secretVariables.find((each) => variables[each] !== undefined);
  if (name === undefined || hasSecret(variables) || !(error instanceof LogLogError)) return error;
  if (!symptomsOfNoSecret.test(error.message)) return error;
  const remedy = name === 'LOGLOG_SECRET' ? 'set it to' : 'name a file with';
  const message = `${name} is empty; ${remedy} the output of 'loglog secret'. Without a secret: ${error.message}`;
  return new LogLogError(error.code, message, error);
}

function readSecretFile(path: string): string {
  const buffer = Buffer.alloc(fileBytesMax);
  let file: number | undefined;
  try {
    file = openSync(parsePath(path), 'r');
    return textOf(buffer.subarray(0, readSync(file, buffer)));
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
