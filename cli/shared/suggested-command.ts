/** Makes the commands that a message suggests act on the same target as the command that prints it. */
import { resolve } from 'node:path';
import { shellWord, withTarget } from '../../common/shell-commands.js';
import { isTlsPath } from '../../common/tls-values.js';
import type { IdentityOptions } from './identity-options.js';

interface Selection extends IdentityOptions {
  readonly cluster: readonly string[];
  readonly data?: string | undefined;
}

/** The flags for the target that the user has named. A process runs one command. */
let namedTarget: string | undefined;

export function setNamedTarget(selection: Selection): void {
  namedTarget = targetFlags(selection);
}

export function withNamedTarget(message: string): string {
  return namedTarget === undefined ? message : withTarget(message, namedTarget);
}

/** Shell text that selects the target from any working directory. It omits the token and PEM text, which can be secret. */
export function targetFlags({
  data,
  cluster,
  tlsCa,
  tlsCert,
  tlsKey,
  tlsServerName,
}: Selection): string {
  if (data !== undefined) return shellText(['--data', resolve(data)]);
  const files = Object.entries({ '--tls-ca': tlsCa, '--tls-cert': tlsCert, '--tls-key': tlsKey });
  return shellText([
    '--cluster',
    cluster.join(','),
    ...files.flatMap(([flag, path]) => (path && isTlsPath(path) ? [flag, resolve(path)] : [])),
    ...(tlsServerName ? ['--tls-server-name', tlsServerName] : []),
  ]);
}

/** Quotes words for the shell of this platform. Single quotes mean nothing to cmd.exe. */
export function shellText(words: readonly string[]): string {
  if (process.platform === 'win32')
    return words.map((word) => (/^[\w:./\\-]+$/.test(word) ? word : `"${word}"`)).join(' ');
  return words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : shellWord(word))).join(' ');
}
