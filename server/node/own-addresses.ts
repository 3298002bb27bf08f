/** Chooses the client port of a member, and explains addresses that the other hosts cannot reach. */
import { isLoopback, splitAddress } from '../../common/parse/address.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { HostPort } from '../settings/host-port.js';
import type { NodeSettings } from '../settings/options.js';

/** Binds the preferred client port if the node has one and it is available, and `listen` otherwise. */
export async function bindClientPort<Server>(
  { preferredClientPort: port, logger }: NodeSettings,
  listen: HostPort,
  bind: (at: HostPort) => Promise<Server>,
): Promise<Server> {
  if (port === undefined) return bind(listen);
  try {
    return await bind({ ...listen, port });
  } catch (error) {
    logger.warn(
      { port, reason: asLogLogError(error).message },
      'the default client port is unavailable; using a random port, which a firewall may block',
    );
    return bind(listen);
  }
}

/** The ID selects the node's address in `peers`, so a wrong ID makes it bind the address of another node. */
export function withIdAdvice({ id, peers }: NodeSettings, error: unknown): unknown {
  const { code, message, cause } = asLogLogError(error);
  if (peers.size < 2 || !['EADDRNOTAVAIL', 'EADDRINUSE'].includes(systemCodeOf(cause)))
    return error;
  const advice = `this process runs as node ${id}; give each node its own id (--id, LOGLOG_ID)`;
  return new LogLogError(code, `${message}; ${advice}`, { cause });
}

/** Debian and Ubuntu map the host's own name to 127.0.1.1. `bound` is the address of the listening socket. */
export function warnOfLoopback(
  { logger, ...settings }: NodeSettings,
  option: 'listen' | 'peerListen',
  bound: string,
): void {
  const [given, socket] = [settings[option], splitAddress(bound)];
  if (given === undefined || socket === undefined || !isLoopback(socket)) return;
  if (isLoopback(given) || /:|(^|\.)localhost\.?$/i.test(given.host)) return;
  const { host, port } = given;
  // The warning about the peer port covers a client port that was derived from it.
  if (option === 'listen' && port === 0) return;
  const setting =
    option === 'listen'
      ? `LOGLOG_LISTEN=0.0.0.0:${port} and LOGLOG_ADVERTISE=${host}:${port}`
      : `LOGLOG_PEER_LISTEN=0.0.0.0:${port}`;
  // A joining node announces `peerListen`, which therefore cannot be a wildcard.
  const alternative =
    option === 'peerListen' && settings.join.length > 0 ? '' : `, or set ${setting}`;
  logger.warn(
    { host, bound, remedy: `map ${host} to its network address in /etc/hosts${alternative}` },
    'the host name of this node resolves to a loopback address, which other hosts cannot reach',
  );
}
