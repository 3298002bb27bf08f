/** Serves the read-only web console: static files that contain no data, and one WebSocket per page. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Duplex } from 'node:stream';
import { gzipSync } from 'node:zlib';
import { WebSocketServer } from 'ws';
import { Inspector } from '../../records/inspector.js';
import type { Access, ConsoleHandler } from '../../server/index.js';
import { consolePath } from '../../server/index.js';
import { assets } from './assets.js';
import type { Sources } from './cluster-overview.js';
import { queriesOn } from './console-queries.js';
import { ConsoleSession } from './console-session.js';
import type { SessionParts } from './console-session.js';
import type { TrustedNames } from './request-checks.js';
import { hostProblem, originProblem } from './request-checks.js';

/** Limits a message from the page. The largest contains a token. */
const requestBytesMax = 32 * 1024;

const securityHeaders = {
  'content-security-policy': [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
  ].join('; '),
  'cross-origin-opener-policy': 'same-origin',
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'cache-control': 'no-store',
};

const compressed = new Map([...assets].map(([name, { text }]) => [name, gzipSync(text)]));

export interface ConsoleOptions extends Sources, TrustedNames {
  readonly streams: NonNullable<Sources['streams']>;
  readonly clusterName: string | undefined;
  /** See `Welcome.target`. */
  readonly target: string;
  readonly access: Access;
}

export class WebConsole implements ConsoleHandler {
  readonly #trusted: TrustedNames;
  readonly #parts: SessionParts;
  readonly #inspector: Inspector;
  readonly #sockets = new WebSocketServer({ noServer: true, maxPayload: requestBytesMax });

  constructor(options: ConsoleOptions) {
    const { access, clusterName, target } = options;
    this.#trusted = options;
    this.#inspector = new Inspector(options.client);
    this.#parts = {
      access,
      welcome: { clusterName, target },
      queries: queriesOn(options, this.#inspector),
      sessions: new Set(),
    };
  }

  request(request: IncomingMessage, response: ServerResponse): void {
    const send = (status: number, body: string | Buffer, headers: object = {}): void => {
      response.writeHead(status, {
        ...securityHeaders,
        'content-type': 'text/plain; charset=utf-8',
        ...headers,
      });
      response.end(body);
    };
    const problem = hostProblem(request, this.#trusted);
    if (problem !== undefined) return send(403, `${problem}\n`);
    if (request.method !== 'GET' && request.method !== 'HEAD') {
      return send(405, 'the console is read-only; use GET\n', { allow: 'GET, HEAD' });
    }
    const [path = ''] = (request.url ?? '').split('?', 1);
    // Relative, so that a reverse proxy can add a prefix.
    if (!path.startsWith(consolePath)) return send(302, '', { location: `.${consolePath}` });
    const name = path.slice(consolePath.length) || 'index.html';
    const asset = assets.get(name);
    if (asset === undefined) return send(404, `not found; the console is at ${consolePath}\n`);
    const acceptsGzip = /\bgzip\s*(,|$)/.test(String(request.headers['accept-encoding']));
    const gzipped = acceptsGzip ? compressed.get(name) : undefined;
    send(200, gzipped ?? asset.text, {
      'content-type': `${asset.type}; charset=utf-8`,
      ...(gzipped && { 'content-encoding': 'gzip' }),
    });
  }

  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const problem = hostProblem(request, this.#trusted) ?? originProblem(request, this.#trusted);
    if (problem !== undefined) {
      const response = `HTTP/1.1 403 Forbidden\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n${problem}\n`;
      socket.end(response, () => socket.destroy());
      return;
    }
    this.#sockets.handleUpgrade(
      request,
      socket,
      head,
      (opened) => new ConsoleSession(opened, request, this.#parts),
    );
  }

  close(): void {
    this.#sockets.close();
    for (const socket of this.#sockets.clients) socket.terminate();
    void this.#inspector.close();
  }
}
