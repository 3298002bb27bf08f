/**
 * TLS and access control for the streams that `loglog serve` offers over HTTP. They accept the same clients
 * as the node.
 */
import type { IncomingMessage, RequestListener } from 'node:http';
import { createServer } from 'node:http';
import type { Server } from 'node:net';
import { createHttp2Server } from '../../common/http-server.js';
import type { Logger } from '../../common/logger.js';
import { systemClock } from '../../common/system.js';
import { SharedUsage } from '../access/shared-usage.js';
import type { StreamRequest } from '../access/stream-access.js';
import { authorizeWith } from '../access/stream-access.js';
import { StreamQuotas } from '../access/stream-quotas.js';
import { parseHostPort } from '../settings/host-port.js';
import type { StartOptions } from '../settings/options.js';
import { nodeSecretOf } from '../settings/secret-options.js';
import { checkSecurity } from '../settings/security-options.js';
import { openSecurity } from './security.js';

/** Proxies keep idle connections for a minute. Closing one before they do may fail a request. */
const idleMsMax = 75_000;

const refreshMs = 1000;

export interface StreamsSecurity {
  /** For `Streams.open`. */
  readonly authorize: (asked: StreamRequest) => boolean | Promise<boolean>;
  /** For `Streams.handler`. */
  readonly handlerOptions: { readonly origins?: readonly string[] };
  createServer(onRequest: RequestListener): Server;
}

/** The addresses are the names in a certificate that is derived from a secret. */
export type StreamsSecurityOptions = Omit<StartOptions, 'directory' | 'logger'>;

interface Accounting {
  /** Threads that serve the same address pass the same memory. */
  readonly usageMemory?: SharedArrayBuffer;
  readonly onDenied?: () => void;
}

/** Throws CONFIG_INVALID if unauthenticated clients could reach `address`. */
export async function openStreamsSecurity(
  address: string,
  options: StreamsSecurityOptions,
  logger: Logger,
  listed?: readonly string[],
  { usageMemory, onDenied }: Accounting = {},
): Promise<StreamsSecurity> {
  checkSecurity(options, [parseHostPort('--streams', address)], false);
  const sharedUsage = usageMemory && new SharedUsage(usageMemory, systemClock);
  const { access, certificates } = await openSecurity(
    { ...options, secret: nodeSecretOf(options), logger },
    { sharedUsage, onDenied },
  );
  // A thread without new connections would miss a renewal, and fall back to older files than the others.
  if (sharedUsage !== undefined && certificates !== undefined)
    setInterval(() => certificates.refresh(), refreshMs).unref();
  const quotas = new StreamQuotas();
  const authorize = authorizeWith(access, (asked, allowed) => quotas.admit(asked, allowed));
  const { access: file, insecure = false } = options;
  const asksNobody = certificates?.content.ca === undefined && file === undefined && !insecure;
  // Without authentication, `isLocal` narrows the wildcard to local pages.
  const origins = listed ?? (asksNobody ? ['*'] : undefined);
  return {
    handlerOptions: origins === undefined ? {} : { origins },
    authorize: (asked) => {
      if (!asksNobody || isLocal(asked.request, listed ?? [])) return authorize(asked);
      onDenied?.();
      return false;
    },
    createServer: (handle) => {
      const onRequest: RequestListener = (request, response) => {
        if (file !== undefined) quotas.watch(request, response);
        handle(request, response);
      };
      return certificates === undefined
        ? createServer({ keepAliveTimeout: idleMsMax }, onRequest)
        : createHttp2Server(idleMsMax, onRequest, certificates, file === undefined);
    },
  };
}

/**
 * Whether a program or page on this machine sends the request. A local browser may also show a page of another site,
 * whose host name may even point here. Such a page is accepted only if `allowed` names its origin.
 */
function isLocal({ headers }: IncomingMessage, allowed: readonly string[]): boolean {
  const { origin } = headers;
  const host = String(headers[':authority'] ?? headers.host);
  return (
    isLoopback(`http://${host}`) &&
    (origin === undefined || isLoopback(origin) || allowed.includes(origin))
  );
}

function isLoopback(url: string): boolean {
  // The usual spellings need no parsing.
  if (/^http:\/\/(localhost|127\.0\.0\.1):\d+$/.test(url)) return true;
  return URL.canParse(url) && /^(localhost|127\.[\d.]+|\[::1\])$/.test(new URL(url).hostname);
}
