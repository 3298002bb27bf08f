/** Opens the sockets of one address: the name lookup, TCP, an HTTP proxy's tunnel, TLS and HTTP/2. */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { connect, isIP } from 'node:net';
import type { ConnectionOptions } from 'node:tls';
import { connect as connectTls } from 'node:tls';
import type { HostPort } from '../../common/parse/address.js';
import { invalidAddress, splitAddress } from '../../common/parse/address.js';
import { abortConnectAtExit, lookUpHost } from '../../common/pending-connects.js';
import { explainOtherSecret } from '../../common/secret/secret-mismatch.js';
import type { LogLogError } from '../../proto/errors.js';
import { unreachable } from '../../proto/grpc.js';
import { withoutResolver } from '../arguments.js';
import type { Dialler, DialStage, Session } from '../connection/network.js';
import { startTransport } from './grpc-internals.js';
import type { SessionSettings } from './grpc-session.js';
import { GrpcSession } from './grpc-session.js';
import type { HttpProxy, ProxyChoice, Variables } from './proxy-variables.js';
import { chooseProxy } from './proxy-variables.js';

export interface DiallerSettings extends SessionSettings {
  /** Returns the options for a handshake with this host. Undefined without TLS. */
  readonly tlsOptions: ((host: string) => ConnectionOptions) | undefined;
  /** The fingerprints of the client's secrets. */
  readonly fingerprints?: readonly string[] | undefined;
  /** The environment variables that may name an HTTP proxy. */
  readonly proxyVariables: Variables;
}

export class GrpcDialler implements Dialler {
  /** `host:port` */
  readonly #authority: string;
  readonly #settings: DiallerSettings;
  readonly #route: ProxyChoice;

  constructor(address: string, settings: DiallerSettings) {
    this.#authority = withoutResolver(address);
    this.#settings = settings;
    const target = splitAddress(this.#authority);
    const isSecure = settings.tlsOptions !== undefined;
    this.#route = target ? chooseProxy(target, isSecure, settings.proxyVariables) : {};
  }

  async resolve(): Promise<readonly string[]> {
    const { host } = this.#firstHop;
    if (isIP(host) !== 0) return [host];
    try {
      return (await lookUpHost(host)).map(({ address }) => address);
    } catch (error) {
      throw this.#failure(`name resolution failed: ${messageOf(error)}`, error);
    }
  }

  async dial(
    endpoint: string,
    signal: AbortSignal,
    onStage: (stage: DialStage) => void,
  ): Promise<Session> {
    const target = hostPortOf(this.#authority);
    const tcp = connect({ host: endpoint, port: this.#firstHop.port, noDelay: true }).unref();
    let socket = tcp.on('error', ignore);
    signal.addEventListener('abort', () => socket.destroy(), { once: true });
    abortConnectAtExit(tcp);
    try {
      await once(tcp, 'connect', { signal });
      if (this.#route.proxy) await openTunnel(tcp, this.#authority, this.#route.proxy);
    } catch (error) {
      throw this.#failure(messageOf(error), error);
    }
    try {
      if (this.#settings.tlsOptions !== undefined) {
        onStage('securing');
        const secure = connectTls({ ...this.#settings.tlsOptions(target.host), socket: tcp });
        explainOtherSecret(secure, this.#settings.fingerprints);
        socket = secure;
        await once(socket.on('error', ignore), 'secureConnect', { signal });
      }
      onStage('greeting');
      const transport = await startTransport(socket, this.#authority, target);
      return new GrpcSession(
        { tcp, socket, transport, authority: this.#authority },
        this.#settings,
      );
    } catch (error) {
      const reason = messageOf(error).replace(
        /^(Failed to connect|Connection closed before) .*/,
        'it closed the connection; it may require TLS or a secret, or may have rejected the client certificate',
      );
      throw unreachable(reason, error);
    }
  }

  get #firstHop(): HostPort {
    return hostPortOf(this.#route.proxy?.address ?? this.#authority);
  }

  /** The error for a first hop that cannot be used. */
  #failure(reason: string, cause: unknown): LogLogError {
    const { proxy, advice } = this.#route;
    if (proxy) return unreachable(`the HTTP proxy failed; ${advice} (${reason})`, cause);
    return unreachable(advice === undefined ? reason : `${reason}; ${advice}`, cause);
  }
}

async function openTunnel(socket: Socket, authority: string, proxy: HttpProxy): Promise<void> {
  const headers: Record<string, string> = { Host: authority };
  if (proxy.credentials !== undefined)
    headers['Proxy-Authorization'] = `Basic ${Buffer.from(proxy.credentials).toString('base64')}`;
  const options = { method: 'CONNECT', path: authority, headers, createConnection: () => socket };
  // Importing node:http also loads the WebSocket client, which would delay the start of every program.
  const { request } = await import('node:http');
  if (socket.destroyed) throw socket.errored ?? new Error('the connection was closed');
  const reply = await once(request(options).end(), 'connect');
  const [{ statusCode }, , firstBytes] = reply as [IncomingMessage, Socket, Buffer];
  if (statusCode !== 200) throw new Error(`HTTP status ${statusCode}`);
  if (firstBytes.length > 0) socket.unshift(firstBytes);
}

/** A node without a client port advertises an address that is not `host:port`. */
function hostPortOf(address: string): HostPort {
  const target = splitAddress(address);
  if (target === undefined) throw unreachable(invalidAddress(address));
  return target;
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The stage that waits for a socket reports its errors. */
function ignore(): void {}
