/** The origin of a request, and cross-origin access (CORS). */
import type { IncomingMessage } from 'node:http';
import type { TLSSocket } from 'node:tls';
import type { Logger } from '../../common/logger.js';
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
 * The origin that the client addressed, which differs from the connection's behind a reverse proxy. A page of another
 * origin cannot forge these headers, because they need a preflight.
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

/**
 * Sets the CORS headers, and throws 403 if they do not allow the request. A browser only withholds the response: it sends
 * a simple POST, with the user's cookies, without a preflight.
 */
export function applyCors(
  request: IncomingMessage,
  response: Responder,
  origins: AllowedOrigins | undefined,
  logger: Logger | undefined,
): void {
  const { origin } = request.headers;
  // Browsers send Origin with every POST, and its response is not cached for others.
  if (request.method === 'POST' && origin === undefined) return;
  setCorsHeaders(request, response, origins);
  if (origin === undefined || isSameOrigin(request, origin)) return;
  const problem = crossOriginProblem(request, response, origins);
  if (problem === undefined) return;
  const reason = `origin ${origin} ${problem}; list it in the option origins of streams.handler or streams.fetch, or in --streams-origins; if it is the server's own, make the reverse proxy pass on the Host header`;
  // The page cannot read the response, so its developer would see only a generic CORS error.
  logger?.warn({ reason }, 'refused a stream request from another origin');
  // The protocol's conformance suite expects 204 for a preflight. The response allows no origin.
  if (request.method !== 'OPTIONS' || origins !== undefined)
    throw new Rejected('PERMISSION_DENIED', reason);
}

/** Without `origins`, the headers of CORS middleware stay as they are. */
function setCorsHeaders(
  request: IncomingMessage,
  response: Responder,
  origins: AllowedOrigins | undefined,
): void {
  const { origin } = request.headers;
  const exposed = response.getHeader('access-control-expose-headers');
  response.setHeader(
    'access-control-expose-headers',
    exposed === undefined ? exposedHeaders : `${String(exposed)}, ${exposedHeaders}`,
  );
  if (origins === '*') response.setHeader('access-control-allow-origin', '*');
  else if (origins !== undefined) response.setHeader('vary', withVary(response, 'Origin'));
  if (origins !== '*' && origin !== undefined && origins?.includes(origin)) {
    response.setHeader('access-control-allow-origin', origin);
    response.setHeader('access-control-allow-credentials', 'true');
  }
  // An image or script element sends no Origin, so only this header keeps other sites from embedding a stream.
  const isOpen = (origins ?? response.getHeader('access-control-allow-origin')) === '*';
  const policy = isOpen && !hasCredentials(request) ? 'cross-origin' : 'same-origin';
  response.setHeader('cross-origin-resource-policy', policy);
}

/**
 * Sec-Fetch-Site is correct behind any proxy, but browsers send it only over HTTPS and to loopback hosts. Otherwise the
 * hosts are compared without the scheme, which a proxy that terminates TLS may not report.
 */
function isSameOrigin(request: IncomingMessage, origin: string): boolean {
  const site = request.headers['sec-fetch-site'];
  if (site !== undefined) return site === 'same-origin' || site === 'none';
  const addressed = requestOrigin(request).replace(/^https?/, origin.split(':', 1).join());
  return /^https?:/.test(origin) && URL.canParse(addressed) && new URL(addressed).origin === origin;
}

function crossOriginProblem(
  request: IncomingMessage,
  response: Responder,
  origins: AllowedOrigins | undefined,
): string | undefined {
  const { origin = '' } = request.headers;
  if (typeof origins === 'object') return origins.includes(origin) ? undefined : 'is not allowed';
  const allowed = response.getHeader('access-control-allow-origin');
  if (allowed !== '*' && allowed !== origin) return 'is not allowed';
  const allowsCredentials =
    allowed === origin && String(response.getHeader('access-control-allow-credentials')) === 'true';
  if (allowsCredentials || !hasCredentials(request)) return undefined;
  return 'is allowed only without cookies or other credentials';
}

/** Whether the request has credentials that a browser adds automatically. A page must supply a bearer token itself. */
function hasCredentials({ headers, socket }: IncomingMessage): boolean {
  return (
    headers.cookie !== undefined ||
    /^(basic|digest|negotiate|ntlm) /i.test(headers.authorization ?? '') ||
    (socket as Partial<TLSSocket>).authorized === true
  );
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
