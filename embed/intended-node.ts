/** Refuses settings with which `open` or `loglog serve` would start a private, empty node that the user has not asked for. */
import { existsSync } from 'node:fs';
import { hostname, networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { isLoopback, splitAddress } from '../common/parse/address.js';
import { LogLogError } from '../proto/errors.js';

/** The settings that show what the user has intended. Their types may not have been checked yet. */
interface Intent extends Partial<
  Readonly<
    Record<
      | 'temporary'
      | 'directory'
      | 'peers'
      | 'join'
      | 'token'
      | 'listen'
      | 'advertise'
      | 'http'
      | 'access',
      unknown
    >
  >
> {
  readonly cluster?: string | readonly string[] | undefined;
  readonly tls?: { readonly cert?: unknown; readonly serverName?: unknown } | undefined;
}

const asClient = 'to connect to a cluster, set LOGLOG_CLUSTER';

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
  if (options.temporary || !isSingle(options)) return;
  const setting = clientSetting(options);
  if (options.cluster !== undefined) {
    // The option `directory` is no evidence here: programs name one for development, and LOGLOG_CLUSTER overrides it.
    if (set.includes('LOGLOG_DATA') && (setting === undefined || hasNode(directory))) return;
    const listed = set.filter((name) => /^LOGLOG_(ID|LISTEN)$/.test(name)).join(' and ');
    throw invalid(
      `LOGLOG_CLUSTER is set for a client, and ${listed} for a node; to connect to the cluster, unset ${listed}; to run a single node in ${directory}, unset LOGLOG_CLUSTER`,
    );
  }
  if (setting !== undefined && (options.directory === undefined || !hasNode(directory)))
    throw invalid(
      `${setting} is set, but no cluster is named; ${asClient}; to run a single node in ${directory}, unset it`,
    );
  if (options.directory === undefined && isProduction && !existsSync(directory))
    throw invalid(
      `NODE_ENV is production, so open does not create a data directory that no setting names; ${asClient}; to run a single node, set LOGLOG_DATA to its directory, such as ${directory}, or pass the option directory`,
    );
}

/** For `loglog serve`, whose `options` include the variables of the client commands. Throws CONFIG_INVALID. */
export function checkIntendedServer(options: Intent, directory: string): void {
  const setting = isSingle(options) ? clientSetting(options) : undefined;
  if (setting === undefined || hasNode(directory)) return;
  throw invalid(
    `${setting} is set for a client of another cluster, but this would create a new cluster of one node in ${directory}; to run a member of that cluster, set --peers (LOGLOG_PEERS) or --join (LOGLOG_JOIN); to run a single node, unset it`,
  );
}

function isSingle({ peers, join: seeds }: Intent): boolean {
  return Object.keys(peers ?? {}).length + Object.keys(seeds ?? {}).length === 0;
}

function hasNode(directory: string): boolean {
  return existsSync(join(directory, 'identity'));
}

/** Names a setting that only the client of another cluster can use. Commands beside a node need the settings that reach it. */
function clientSetting(options: Intent): string | undefined {
  const { cluster, token, tls, listen, http, access } = options;
  if (cluster !== undefined)
    return [cluster].flat().every((address) => isOwnAddress(address, options))
      ? undefined
      : 'LOGLOG_CLUSTER';
  if (token && (listen === undefined || access === undefined)) return 'a token (LOGLOG_TOKEN)';
  if (tls !== undefined && (listen ?? http) === undefined) return 'tls (LOGLOG_TLS_*)';
  return tls?.serverName !== undefined && tls.cert === undefined
    ? 'tls.serverName (LOGLOG_TLS_SERVER_NAME)'
    : undefined;
}

/** Whether the address leads to the client port of this node, as far as that shows without a lookup. */
function isOwnAddress(text: string, { listen, advertise }: Intent): boolean {
  const [address, own] = [splitAddress(text), splitAddress(String(listen))];
  if (address === undefined || own === undefined) return false;
  if (text === advertise) return true;
  if (address.port !== own.port) return false;
  if (isLoopback(address) || address.host === own.host || address.host === hostname()) return true;
  return Object.values(networkInterfaces()).some((list) =>
    list?.some((each) => each.address === address.host),
  );
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
