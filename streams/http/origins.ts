/** The origin of a request, and cross-origin access (CORS). */
import type { IncomingMessage } from 'node:http';
import { invalidOrigin, parseOrigin } from '../../common/parse/origin.js';
import { LogLogError } from '../../proto/errors.js';
import { Rejected } from '../state/rejected.js';
import type { Answer, Responder } from './responses.js';
import { withVary } from './responses.js';

/** Origins such as `https://app.example.com`, or `*` for all. */
export type AllowedOrigins = '*' | readonly string[];

export const allowedMethods = 'GET, HEAD, PUT, POST, DELETE, OPTIONS';

const exposedHeaders = [
  'Stream-Next-Offset',
  'Stream-Offset',
  'Stream-Cursor',
  'Stream-Up-To-Date',
  'Stream-Closed',
  'Stream-Error',
  'Stream-TTL',
  'Stream-Expires-At',
  'Stream-Max-Bytes',
  'Stream-Max-Age',
  'Stream-SSE-Data-Encoding',
  'Producer-Epoch',
  'Producer-Seq',
  'Producer-Expected-Seq',
  'Producer-Received-Seq',
  'ETag',
  'Location',
  'Link',
  'Retry-After',
].join(', ');

/** Returns the origins as browsers serialize them. Throws INVALID_ARGUMENT for anything that is not an origin. */
export function checkOrigins(origins: AllowedOrigins): AllowedOrigins {
  if (origins === '*' || origins.includes('*')) return '*';
  return origins.map((text) => {
    const origin = parseOrigin(text);
    if (origin === undefined) throw new LogLogError('INVALID_ARGUMENT', invalidOrigin(text));
    return origin;
  });
}

/**
 * The origin that the client addressed, which differs from the connection's behind a reverse proxy. A client that forges
 * these headers changes only the `Location` of its own response.
 */
export function requestOrigin({ headers, socket }: IncomingMessage): string {
  const first = (name: string): string | undefined =>
    headers[name]?.toString().split(',', 1)[0]?.trim();
  const forwarded = first('forwarded') ?? '';
  const proto = /\bproto="?(\w+)/i.exec(forwarded)?.[1] ?? first('x-forwarded-proto');
  const isSecure = proto === undefined ? 'encrypted' in socket : proto.toLowerCase() === 'https';
  const host =
    /\bhost="?([^";]+)/i.exec(forwarded)?.[1] ||
    first('x-forwarded-host') ||
    first(':authority') ||
    headers.host ||
    'localhost';
  return `${isSecure ? 'https' : 'http'}://${host}`;
}

/** Sets the CORS headers. Throws 403 for an origin that is not allowed, because a simple POST has no preflight. */
export function applyCors(
  request: IncomingMessage,
  response: Responder,
  origins: AllowedOrigins | undefined,
): void {
  // Browsers send Origin with every POST, and its response is not cached for others.
  if (request.method === 'POST' && request.headers.origin === undefined) return;
  const exposed = response.getHeader('access-control-expose-headers');
  response.setHeader(
    'access-control-expose-headers',
    exposed === undefined ? exposedHeaders : `${String(exposed)}, ${exposedHeaders}`,
  );
  const isOpen = origins === '*' || (origins === undefined && !hasOriginPolicy(response));
  response.setHeader('cross-origin-resource-policy', isOpen ? 'cross-origin' : 'same-origin');
  if (isOpen) response.setHeader('access-control-allow-origin', '*');
  if (origins === undefined || origins === '*') return;
  response.setHeader('vary', withVary(response, 'Origin'));
  const { origin, 'sec-fetch-site': site } = request.headers;
  if (origin !== undefined && origins.includes(origin)) {
    response.setHeader('access-control-allow-origin', origin);
    response.setHeader('access-control-allow-credentials', 'true');
  } else if (origin !== undefined && site !== 'same-origin' && origin !== requestOrigin(request)) {
    throw new Rejected(
      'PERMISSION_DENIED',
      `origin ${origin} is not allowed; add it to the server's allowed origins`,
    );
  }
}

/**
 * Protects a development server that has no access policy: any site that the developer visits can make the browser send
 * requests to localhost.
 */
export function isForeignSite(request: IncomingMessage, response: Responder): boolean {
  const { origin, 'sec-fetch-site': site } = request.headers;
  if (origin === undefined || site === 'same-origin' || site === 'same-site') return false;
  if (process.env['NODE_ENV'] === 'production') return false;
  // CORS middleware has allowed the origin.
  if (response.getHeader('access-control-allow-origin') !== undefined) return false;
  // Browsers send Sec-Fetch-Site to a loopback host, but not over plain HTTP to a proxy on the network, such as Vite's.
  if (site === undefined && isOnLocalNetwork(origin)) return false;
  // Any site can obtain the origin `null` with a sandboxed frame. Other schemes belong to installed applications.
  const isForeign = /^(https?:|null$)/.test(origin) && !isLoopback(origin);
  return isForeign && isLoopback(requestOrigin(request)) && !isProxied(request);
}

/**
 * Throws 403, except for a preflight, to which the protocol's conformance suite expects 204. That response allows no
 * origin, so the browser does not send the request.
 */
export function refuseForeignSite({ method, headers }: IncomingMessage): void {
  if (method === 'OPTIONS') return;
  throw new Rejected(
    'PERMISSION_DENIED',
    `origin ${headers.origin} is not allowed on a loopback host; add it to the option origins of streams.handler or streams.fetch, or make your reverse proxy pass on the Host header`,
  );
}

/**
 * Detects a reverse proxy that has replaced the Host header. nginx adds no header by default, but uses HTTP/1.0. A
 * loopback client address proves nothing, because Next.js adds it to direct requests.
 */
function isProxied({ headers, httpVersion }: IncomingMessage): boolean {
  if (httpVersion === '1.0' || (headers.via ?? headers.forwarded ?? headers['x-real-ip']))
    return true;
  const client = headers['x-forwarded-for']?.toString();
  return client !== undefined && !/^(::1|(::ffff:)?127\.[\d.]+)$/.test(client);
}

/** Whether the origin uses plain HTTP, with an address or a name that no public site can have. */
function isOnLocalNetwork(origin: string): boolean {
  if (!origin.startsWith('http:') || !URL.canParse(origin)) return false;
  const addresses = /^((10|172\.(1[6-9]|2\d|3[01])|192\.168)\.[\d.]+|\[f[cd]\w\w:.*\])$/;
  const names = /^[\w-]+$|\.(local|internal|test|home\.arpa)$/;
  const { hostname } = new URL(origin);
  return addresses.test(hostname) || names.test(hostname);
}

function isLoopback(origin: string): boolean {
  const names = /^((.+\.)?localhost\.?|127\.[\d.]+|0\.0\.0\.0|\[::(1?|ffff:7f\w\w:\w+)\])$/;
  return URL.canParse(origin) && names.test(new URL(origin).hostname);
}

/** Allows every requested header: applications send their own, for example for authentication and tracing. */
export function preflight({ headers }: IncomingMessage): Answer {
  return {
    status: 204,
    headers: {
      allow: allowedMethods,
      'access-control-allow-methods': allowedMethods,
      'access-control-allow-headers': headers['access-control-request-headers'] ?? '*',
      'access-control-max-age': '86400',
      vary: 'Access-Control-Request-Headers',
    },
  };
}

/** True if CORS middleware has restricted the origins. When it refuses one, it sets only `Vary`. */
function hasOriginPolicy(response: Responder): boolean {
  const allowed = response.getHeader('access-control-allow-origin');
  if (allowed !== undefined) return allowed !== '*';
  return /(^|,)\s*origin\s*(,|$)/i.test(String(response.getHeader('vary')));
}
