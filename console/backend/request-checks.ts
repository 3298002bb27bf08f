/**
 * Keeps other web sites away from the console. A browser lets any page open a WebSocket to any address, with the
 * user's client certificate, and a site can point its own host name at this machine (DNS rebinding).
 */
import type { IncomingMessage } from 'node:http';
import { isIP } from 'node:net';
import { TLSSocket } from 'node:tls';

export interface TrustedNames {
  /** The configured addresses of this node, as `host:port`. */
  readonly addresses: readonly string[];
  /** Further origins of the console, such as that of a reverse proxy. */
  readonly origins: readonly string[];
}

function addressedUrl({ headers: { host = '' }, socket }: IncomingMessage): string {
  return `${socket instanceof TLSSocket ? 'https' : 'http'}://${host}`;
}

function parsed(url: string): URL | undefined {
  return URL.canParse(url) ? new URL(url) : undefined;
}

export function hostProblem(
  request: IncomingMessage,
  { addresses, origins }: TrustedNames,
): string | undefined {
  const name = parsed(addressedUrl(request))?.hostname;
  if (name === undefined) return 'the Host header is invalid';
  const { socket } = request;
  const known = [...origins, ...addresses.map((address) => `http://${address}`)];
  const isTrusted =
    name === 'localhost' ||
    isIP(name.replace(/^\[(.*)\]$/, '$1')) !== 0 ||
    known.some((url) => parsed(url)?.hostname === name) ||
    (socket instanceof TLSSocket && socket.getX509Certificate()?.checkHost(name) !== undefined);
  if (isTrusted) return undefined;
  return `${name} is not a name of this node; use its IP address, or add the origin to --console-origins`;
}

export function originProblem(
  request: IncomingMessage,
  { origins }: TrustedNames,
): string | undefined {
  const { origin = '' } = request.headers;
  if (origin === parsed(addressedUrl(request))?.origin || origins.includes(origin))
    return undefined;
  return 'the Origin header does not match this node; add the origin of a reverse proxy to --console-origins';
}
