/** TLS and authentication options of client commands. */
import type { Command } from 'commander';
import { Option } from 'commander';
import type { ClientIdentity } from '../../client/transport/grpc-transport.js';
import { parsePath } from '../../common/paths.js';
import { secretIn } from '../../common/secret/secret-variables.js';
import { variableName } from './variables.js';

export interface IdentityOptions {
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
  readonly tlsServerName?: string;
  readonly token?: string;
}

const described = {
  '--tls-ca <file>': 'CA certificate used to verify nodes (PEM)',
  '--tls-cert <file>': 'client certificate (PEM)',
  '--tls-key <file>': 'client private key (PEM)',
  '--tls-server-name <name>': 'host name expected in node certificates (default: from the address)',
  '--token <token>':
    'bearer token; prefer the environment variable, as flags are visible in the process list',
};

/** Adds the options to every command that connects to a cluster, including subcommands. */
export function addIdentityOptions(command: Command): void {
  for (const part of command.commands) addIdentityOptions(part);
  if (!command.options.some(({ long }) => long === '--cluster')) return;
  for (const [flags, what] of Object.entries(described)) {
    const option = new Option(flags, what).helpGroup('Security:');
    option.argParser(flags.endsWith('<file>') ? parsePath : (text: string) => text.trim());
    command.addOption(option.env(variableName(option.name())));
  }
}

export function identityOf({ token, ...options }: IdentityOptions): ClientIdentity {
  const { tlsCa: ca, tlsCert: cert, tlsKey: key, tlsServerName: serverName } = options;
  // An empty variable is treated as unset.
  const named = Object.entries({ ca, cert, key, serverName }).filter(([, value]) => value);
  const secret = secretIn(process.env);
  return {
    ...(secret !== undefined && { secret }),
    ...(named.length > 0 && { tls: Object.fromEntries(named) }),
    ...(token && { token }),
  };
}
