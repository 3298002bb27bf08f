/** Cache headers, validators and content negotiation for reads (RFC 9110, and section 10.1 of the protocol). */
import type { IncomingMessage } from 'node:http';
import type { StreamRecord } from '../state/stream-record.js';
import type { Permission } from './http-context.js';
import type { Headers } from './responses.js';

/**
 * `isReusable` means that the response stays correct after further appends. Private responses are always revalidated:
 * `authorize` may depend on any header or on the client certificate, which `Vary` cannot express.
 */
export function cacheHeaders(
  permission: Permission,
  stream: StreamRecord,
  isReusable: boolean,
): Headers {
  if (permission !== 'public') {
    return { 'cache-control': 'private, no-cache', vary: 'Accept-Encoding, Authorization, Cookie' };
  }
  // A cached response would neither renew the TTL nor expire with the stream or its data.
  const expires = (stream.ttlSeconds ?? stream.expiresMs ?? stream.maxAgeSeconds) !== undefined;
  const freshness = isReusable && !expires ? 'max-age=60, stale-while-revalidate=300' : 'no-cache';
  return { 'cache-control': `public, ${freshness}`, vary: 'Accept-Encoding' };
}

/** Evaluates `If-None-Match` with the weak comparison. */
export function isNotModified({ headers }: IncomingMessage, etag: string): boolean {
  const tags = headers['if-none-match']?.split(',') ?? [];
  return tags.some((tag) => ['*', etag, `W/${etag}`].includes(tag.trim()));
}

/** True if the client accepts gzip and does not prefer an uncompressed response. */
export function prefersGzip({ headers }: IncomingMessage): boolean {
  const weights = new Map<string, number>();
  for (const item of String(headers['accept-encoding'] ?? '')
    .toLowerCase()
    .split(',')) {
    const [coding = '', weight = 'q=1'] = item.split(';').map((part) => part.trim());
    weights.set(coding, Number(weight.replace('q=', '')));
  }
  const gzip = weights.get('gzip') ?? weights.get('x-gzip') ?? weights.get('*') ?? 0;
  return gzip > 0 && gzip >= (weights.get('identity') ?? weights.get('*') ?? 0);
}
