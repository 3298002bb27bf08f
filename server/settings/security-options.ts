/** The TLS and access control options of a node. */
import type { TlsPaths } from '../../common/certificates.js';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes } from '../../common/option-types.js';
import type { HostPort } from './host-port.js';
import { isLoopback } from '../../common/parse/address.js';
import { invalid } from './host-port.js';

export interface SecurityOptions {
  /**
   * PEM files or text that enable TLS on all ports of the node. Files are reloaded when they change. With `ca`, a
   * client needs a certificate signed by that CA, unless the access file accepts other credentials. Other nodes always
   * need one.
   */
  readonly tls?: TlsPaths;
  /**
   * The output of `loglog secret`, the same on every node and client. It enables mutual TLS without certificate files.
   * The node then listens on all interfaces, and finds its `id` in `peers`. During a rotation, pass `'NEW,OLD'`.
   */
  readonly secret?: string | undefined;
  /** Path of the access control file. Without it, every connected client has all permissions. */
  readonly access?: string;
  /** Allows listening on a non-loopback address without TLS or authentication. */
  readonly insecure?: boolean;
}

const tlsTypes: OptionTypes<TlsPaths> = {
  cert: optionTypes.bytes,
  key: optionTypes.bytes,
  ca: optionTypes.bytes,
};

/**
 * Returns whether the user has allowed unauthenticated clients on the network. `addresses` are those that the
 * node will listen on. Throws CONFIG_INVALID.
 */
export function checkSecurity(
  { tls, secret, access, insecure = false }: SecurityOptions,
  addresses: readonly (HostPort | undefined)[],
  hasPeers: boolean,
): boolean {
  if (secret !== undefined) {
    const hasOwn = (tls?.cert ?? tls?.key) !== undefined;
    checkOptions('tls', tls ?? {}, tlsTypes, hasOwn ? ['cert', 'key'] : [], 'CONFIG_INVALID');
    return false;
  }
  if (tls !== undefined) {
    checkOptions('tls', tls, tlsTypes, ['cert', 'key'], 'CONFIG_INVALID');
    if (tls.ca === undefined && hasPeers) {
      throw invalid(
        'tls.ca (--tls-ca) is missing; nodes need the CA certificate to authenticate each other',
      );
    }
  }
  const at = addresses.find((each) => each !== undefined && !isLoopback(each));
  const isSafe = tls !== undefined && (tls.ca !== undefined || access !== undefined);
  if (at === undefined || isSafe) return false;
  if (insecure) return true;
  const lack = tls === undefined ? 'it has no TLS' : 'it does not authenticate clients';
  throw invalid(
    `other machines can reach this node at ${at.host}:${at.port}, and ${lack}; set LOGLOG_SECRET to the output of ` +
      "'loglog secret', create certificates with 'loglog certs' and set tls (--tls-cert, --tls-key, --tls-ca), or set insecure (--insecure) on a trusted network",
  );
}
