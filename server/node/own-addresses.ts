/** Chooses the client port of a member, waits for its host name or IP address, and explains addresses that the other hosts cannot reach. */
import type { Clock } from '../../common/clock.js';
import { withKind } from '../../common/logger.js';
import { isLoopback, splitAddress } from '../../common/parse/address.js';
import { systemCodeOf } from '../../common/system-codes.js';
import { asLogLogError, LogLogError } from '../../proto/errors.js';
import type { HostPort } from '../settings/host-port.js';
import type { NodeSettings } from '../settings/options.js';

/** An orchestrator publishes a name within seconds, but a resolver may have cached its absence for longer. */
const nameWaitMsMax = 120_000;
const nameRetryMs = 500;

const unresolvedCodes = ['ENOTFOUND', 'EAI_AGAIN'];

/** The name has no address, or the address is not one of this host. */
const notLocalCodes = ['EADDRNOTAVAIL', ...unresolvedCodes];

const waitingForName =
  'waiting for the host name of this node to resolve; if it never does here, listen on all interfaces, as with LOGLOG_PEER_LISTEN';
const waitingForAddress =
  'waiting for the IP address of this node to be assigned; if it is that of another node, correct the id (--id, LOGLOG_ID); ' +
  'if it only leads here from outside, listen on all interfaces, as with LOGLOG_PEER_LISTEN';

/** Repeats `bind` while the address of a member is not local yet, as on a host or container that has just been started. */
export async function whenAddressIsLocal<Bound>(
  { members, isTakeover, logger }: Pick<NodeSettings, 'members' | 'isTakeover' | 'logger'>,
  clock: Clock,
  bind: () => Promise<Bound>,
): Promise<Bound> {
  if (members.length === 1 || isTakeover) return bind();
  const endMs = clock.monotonicMs() + nameWaitMsMax;
  for (let isReported = false; ; isReported = true) {
    try {
      return await bind();
    } catch (error) {
      const { cause, message: reason } = asLogLogError(error);
      const code = systemCodeOf(cause);
      if (!notLocalCodes.includes(code) || clock.monotonicMs() >= endMs) throw error;
      if (!isReported)
        logger.info(
          withKind('waiting', { reason }),
          unresolvedCodes.includes(code) ? waitingForName : waitingForAddress,
        );
    }
    await new Promise<void>((resolve) => clock.after(nameRetryMs, resolve));
  }
}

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

/**
 * The ID selects the node's address in `peers`, so a wrong ID makes it bind the address of another node. Behind NAT, the
 * right address is not local either.
 */
export function withPeerPortAdvice(
  { id, peers, peerListen }: NodeSettings,
  error: unknown,
): unknown {
  const { code, message, cause } = asLogLogError(error);
  const isRemote = notLocalCodes.includes(systemCodeOf(cause));
  if (peers.size < 2 || (!isRemote && code !== 'ADDRESS_IN_USE')) return error;
  const idAdvice = 'give each node its own id (--id, LOGLOG_ID)';
  const advice = isRemote
    ? `if that address leads here from outside, as a published port of a container does, set LOGLOG_PEER_LISTEN=[::]:${peerListen?.port} (--peer-listen); otherwise ${idAdvice}`
    : idAdvice;
  return new LogLogError(code, `${message}; this process runs as node ${id}; ${advice}`, { cause });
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
