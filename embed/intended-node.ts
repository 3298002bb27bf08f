/** Refuses settings with which `open` would start a private, empty node that the user has not asked for. */
import { existsSync } from 'node:fs';
import { LogLogError } from '../proto/errors.js';

/** The options of `open` that show what the user has intended. Only their presence matters. */
type Intent = Partial<
  Readonly<
    Record<
      | 'temporary'
      | 'directory'
      | 'peers'
      | 'join'
      | 'cluster'
      | 'token'
      | 'tls'
      | 'listen'
      | 'http',
      unknown
    >
  >
>;

/**
 * For a call of `open` that would run a node in `directory`. `options` include the variables, whose names are `set`.
 * Throws CONFIG_INVALID.
 */
export function checkIntendedNode(
  options: Intent,
  set: readonly string[],
  directory: string,
  isProduction: boolean,
): void {
  if (options.temporary || (options.peers ?? options.join) !== undefined) return;
  const asNode = `to run a single node, set LOGLOG_DATA to its directory, such as ${directory}`;
  // The option `directory` is no evidence here: programs name one for development, and LOGLOG_CLUSTER overrides it.
  if (options.cluster !== undefined && !set.includes('LOGLOG_DATA')) {
    const names = set.filter((name) => name === 'LOGLOG_ID' || name === 'LOGLOG_LISTEN');
    const listed = names.join(' and ');
    throw invalid(
      `LOGLOG_CLUSTER is set for a client, and ${listed} for a node; to connect to the cluster, unset ${listed}; ${asNode}`,
    );
  }
  if (options.directory !== undefined) return;
  const asClient = 'to connect to a cluster, set LOGLOG_CLUSTER';
  const credential = clientCredential(options);
  if (credential !== undefined)
    throw invalid(`${credential} is set, but no cluster is named; ${asClient}; ${asNode}`);
  if (isProduction && !existsSync(directory))
    throw invalid(
      `NODE_ENV is production, so open does not create a data directory that no setting names; ${asClient}; ${asNode}, or pass the option directory`,
    );
}

/** A node uses no token, and needs TLS only for its ports. */
function clientCredential({ token, tls, listen, http }: Intent): string | undefined {
  if (token !== undefined) return 'a token (LOGLOG_TOKEN)';
  return tls !== undefined && (listen ?? http) === undefined ? 'tls (LOGLOG_TLS_*)' : undefined;
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
