/**
 * Mutual TLS between the nodes of a cluster. Each shows a certificate that names it, as in
 * `loglog://prod/node/n1`. The others check that name and not the address, which may change. Several nodes may share
 * a certificate that names them all: the pods of a Kubernetes StatefulSet have the same files.
 */
import { X509Certificate } from 'node:crypto';
import type { RequestListener, Server as HttpServer, ServerOptions } from 'node:http';
import { Agent, createServer } from 'node:https';
import type { Socket } from 'node:net';
import type { PeerCertificate, TLSSocket } from 'node:tls';
import { expiryOf } from '../../common/certificate-expiry.js';
import { namesOfPeer, nodeUri, urisIn } from '../../common/certificate-names.js';
import type { Certificates } from '../../common/certificates.js';
import { renewCertificates, serverOptions } from '../../common/certificates.js';
import type { LiveFiles } from '../../common/live-files.js';
import type { Logger } from '../../common/logger.js';
import { explainOtherSecret } from '../../common/secret/secret-mismatch.js';
import type { LogLogError } from '../../proto/errors.js';
import type { NodeId } from '../raft/types.js';
import { invalid } from '../settings/host-port.js';

export class NodeCertificates {
  readonly #files: LiveFiles<Certificates>;
  readonly #clusterName: string;
  readonly #logger: Logger;
  /** The fingerprints of this node's secrets. */
  readonly #fingerprints: readonly string[] | undefined;
  #lastRejection = '';

  constructor(
    files: LiveFiles<Certificates>,
    clusterName: string,
    logger: Logger,
    fingerprints?: readonly string[],
  ) {
    this.#fingerprints = fingerprints;
    this.#files = files;
    this.#clusterName = clusterName;
    this.#logger = logger;
  }

  /** Returns CONFIG_INVALID if the other nodes would reject this node's certificate for `id`. */
  problemFor(id: NodeId, nowMs: number): LogLogError | undefined {
    const { cert } = this.#files.content;
    if (cert === undefined) return undefined;
    const { subjectAltName = '', validTo } = new X509Certificate(cert);
    const advice = `issue one with 'loglog certs node ${id} HOST'`;
    if (Date.parse(validTo) < nowMs)
      return invalid(`the certificate (--tls-cert) expired on ${validTo}; ${advice}`);
    const { certificateExpiryMs = Infinity } = expiryOf(this.#files.content) ?? {};
    if (certificateExpiryMs < nowMs)
      return invalid(
        `the CA of the certificate (--tls-cert) expired on ${new Date(certificateExpiryMs).toISOString()}; ` +
          `create one with 'loglog certs ca ${this.#clusterName}', and issue all certificates from it`,
      );
    const [uri, uris] = [nodeUri(this.#clusterName, id), urisIn(subjectAltName)];
    if (uris.includes(uri)) return undefined;
    const lack = `the certificate (--tls-cert) lacks the URI SAN ${uri}`;
    if (!uris.some((each) => each.includes('/node/'))) return invalid(`${lack}; ${advice}`);
    const remedy =
      this.#nodesIn(uris).length > 0
        ? `check the id (--id, LOGLOG_ID), or ${advice}`
        : `check the cluster name, or issue one from a CA of 'loglog certs ca ${this.#clusterName}'`;
    return invalid(`${lack}; it names ${uris.join(', ')}; ${remedy}`);
  }

  /** For one connection to another node. */
  agent(): Agent {
    this.#files.refresh();
    const agent = new Agent({
      ...this.#files.content,
      checkServerIdentity: (_host: string, { subjectaltname = '' }: PeerCertificate) =>
        this.#nodesIn(urisIn(subjectaltname)).length > 0 ? undefined : new Error(this.#unnamed),
    });
    const connect = agent.createConnection.bind(agent);
    agent.createConnection = (...call) => {
      const socket = connect(...call) as TLSSocket;
      explainOtherSecret(socket, this.#fingerprints);
      return socket;
    };
    return agent;
  }

  /** Only nodes of this cluster get further than the handshake. */
  createServer(options: ServerOptions, onRequest: RequestListener): HttpServer {
    const server = createServer(
      { ...options, ...serverOptions(this.#files.content, true) },
      onRequest,
    );
    renewCertificates(server, this.#files);
    server.on('secureConnection', (socket) => {
      if (this.nodesAt(socket).length > 0) return;
      this.#reject(socket, this.#unnamed);
      socket.destroy();
    });
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      // Who only hangs up has said nothing about why.
      if (error.code !== 'ECONNRESET') this.#reject(socket, error.message);
    });
    return server as HttpServer;
  }

  /** The nodes of this cluster that the certificate at the other end names. */
  nodesAt(socket: Socket): readonly NodeId[] {
    return this.#nodesIn(namesOfPeer(socket)?.uris ?? []);
  }

  get #unnamed(): string {
    return `its certificate has no URI SAN such as ${nodeUri(this.#clusterName, 'n1')}`;
  }

  /** Whoever is rejected dials again and again, so each reason is logged once. */
  #reject({ remoteAddress }: Socket, reason: string): void {
    const level = reason === this.#lastRejection ? 'debug' : 'warn';
    this.#logger[level]({ remoteAddress, reason }, 'rejected a peer connection');
    this.#lastRejection = reason;
  }

  #nodesIn(uris: readonly string[]): readonly NodeId[] {
    const prefix = nodeUri(this.#clusterName, '');
    return uris.filter((uri) => uri.startsWith(prefix)).map((uri) => uri.slice(prefix.length));
  }
}
