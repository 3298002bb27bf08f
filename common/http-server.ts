/** An HTTP server, with TLS if there are certificates. */
import { createHmac } from 'node:crypto';
import type { RequestListener, Server, ServerOptions } from 'node:http';
import { createServer } from 'node:http';
import type { Http2SecureServer, ServerHttp2Session } from 'node:http2';
import { createSecureServer as createHttp2SecureServer } from 'node:http2';
import { createServer as createSecureServer } from 'node:https';
import type { Socket } from 'node:net';
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import type { Certificates } from './certificates.js';
import { renewCertificates, serverOptions } from './certificates.js';
import type { LiveFiles } from './live-files.js';

/** Concurrent requests on one HTTP/2 connection. */
const concurrentStreamsMax = 1000;

/** Megabytes of unsent responses above which a connection refuses new requests. One event can exceed the default, 10. */
const sessionMegabytesMax = 128;

/** An idle connection stays open this much longer than announced. Node.js 22.19 throws if it is not set. */
const keepAliveGraceMs = 1000;

const ticketSecretName = '@loglog/loglog TLS ticket secret';

/** The HTTP/2 servers of the worker threads that start afterward resume each other's TLS sessions. */
export function shareTlsSessions(secret: Uint8Array): void {
  setEnvironmentData(ticketSecretName, secret);
}

/**
 * Threads reload their certificates independently, and derive equal ticket keys from equal files. The keys must change
 * with the files, because a resumed session skips the check of the client's certificate against the CA.
 */
function deriveTicketKeys(server: Http2SecureServer, certificates: LiveFiles<Certificates>): void {
  const secret = getEnvironmentData(ticketSecretName) as Uint8Array | undefined;
  if (secret === undefined) return;
  let source: Certificates | undefined;
  // This follows the listener of `renewCertificates`, and precedes the handshake, which is asynchronous.
  server.on('connection', () => {
    if (certificates.content === source) return;
    source = certificates.content;
    // SHA-384 has the 48 bytes that the keys need.
    server.setTicketKeys(createHmac('sha384', secret).update(JSON.stringify(source)).digest());
  });
}

export function createHttpServer(
  options: ServerOptions,
  onRequest: RequestListener,
  certificates: LiveFiles<Certificates> | undefined,
  mustCertify: boolean,
): Server {
  if (certificates === undefined) return createServer(options, onRequest);
  const secured = { ...options, ...serverOptions(certificates.content, mustCertify) };
  const server = createSecureServer(secured, onRequest);
  renewCertificates(server, certificates);
  return server as Server;
}

/** Offers HTTP/2 and HTTP/1.1 over TLS. `onRequest` must also accept the compatibility objects of `node:http2`. */
export function createHttp2Server(
  idleMsMax: number,
  onRequest: RequestListener,
  certificates: LiveFiles<Certificates>,
  mustCertify: boolean,
): Http2SecureServer {
  const server = createHttp2SecureServer({
    ...serverOptions(certificates.content, mustCertify),
    allowHTTP1: true,
    noDelay: true,
    maxSessionMemory: sessionMegabytesMax,
    settings: { maxConcurrentStreams: concurrentStreamsMax },
  });
  server.on('request', onRequest as (request: unknown, response: unknown) => void);
  server.on('session', (session) => session.setTimeout(idleMsMax));
  // By default an idle session is destroyed; closing it lets a pending long poll finish.
  server.on('timeout', (session: ServerHttp2Session | Socket) =>
    'close' in session ? session.close() : session.destroy(),
  );
  renewCertificates(server, certificates);
  deriveTicketKeys(server, certificates);
  // Node.js reads these properties for HTTP/1.1 connections, but has no options for them here.
  return Object.assign(server, {
    keepAliveTimeout: idleMsMax,
    keepAliveTimeoutBuffer: keepAliveGraceMs,
  });
}
