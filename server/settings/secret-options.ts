/** The options of a node that has a secret. They can be the same on every host. */
import { defaultPeerPort, withPort } from '../../common/parse/host-lists.js';
import { isLoopback, splitAddress } from '../../common/parse/address.js';
import { parseSecrets } from '../../common/secret/secret.js';
import type { NodeId } from '../raft/types.js';
import type { HostPort } from './host-port.js';
import { invalid, isEveryInterface } from './host-port.js';

/** The part of `NodeOptions` that this file needs. */
interface Addresses {
  readonly id?: NodeId;
  readonly secret?: string | undefined;
  readonly peers?: Readonly<Record<NodeId, string>>;
  readonly join?: readonly string[];
  readonly peerListen?: string;
  readonly listen?: string;
  readonly advertise?: string;
}

/** A secret, and the names that a node certifies with it. */
export interface NodeSecret {
  readonly text: string;
  /** All listed nodes, because a node needs its certificate in order to find out which of them it is. */
  readonly ids: readonly NodeId[];
  readonly hosts: readonly string[];
}

/** Completes the hosts in `peers` and `join`. Values of other types are left to `resolveOptions`, which rejects them. */
export function withDefaultPorts<Options extends Addresses>(options: Options): Options {
  const { secret, peers, join } = options;
  if (secret === undefined) return options;
  const complete = (address: string): string =>
    typeof address === 'string' ? withPort(address, defaultPeerPort) : address;
  const entries =
    typeof peers === 'object' && !Array.isArray(peers) ? Object.entries(peers ?? {}) : [];
  return {
    ...options,
    ...(entries.length > 0 && {
      peers: Object.fromEntries(entries.map(([id, address]) => [id, complete(address)])),
    }),
    ...(Array.isArray(join) && { join: join.map(complete) }),
  };
}

/** Undefined without a secret. Throws CONFIG_INVALID. */
export function nodeSecretOf(options: Addresses): NodeSecret | undefined {
  const { id, secret, peers = {}, join = [], peerListen, listen, advertise } = options;
  if (secret === undefined) return undefined;
  parseSecrets(secret);
  // A host that has lost its list would bootstrap a cluster of its own.
  if (Object.keys(peers).length === 0 && join.length === 0)
    throw invalid(
      'a node with a secret needs peers (LOGLOG_PEERS) or join (LOGLOG_JOIN); for a client, set cluster (LOGLOG_CLUSTER)',
    );
  const hosts = [...Object.values(peers), peerListen, listen, advertise]
    .flatMap((address) => splitAddress(address ?? '') ?? [])
    .filter((address) => !isEveryInterface(address))
    .map(({ host }) => host.replace(/%.*/, ''));
  return {
    text: secret,
    ids: [...new Set([...Object.keys(peers), ...(id === undefined ? [] : [id])])],
    hosts: [...new Set([...hosts, 'localhost', '127.0.0.1', '::1'])],
  };
}

/** The listed name need not be a local address: it may lead to a published port, or not resolve yet. */
export function onEveryInterface(address: HostPort | undefined): HostPort | undefined {
  return address === undefined || isLoopback(address) ? address : { ...address, host: '::' };
}
