/** The names in certificates. It does not load node:tls, which a node without TLS would pay for at every start. */
import type { Socket } from 'node:net';
import type { TLSSocket } from 'node:tls';

/** The common name of the CA of a secret is this, a space, and the fingerprint. */
export const secretCaName = 'loglog secret';

/** Marks the certificate of a client that holds the secret itself. An exported certificate lacks it. */
export const secretHolderUri = 'loglog:secret';

/** A TLS handshake can name a host, but not an IP address. A node with a secret has this name, at whatever address. */
export const anyNodeName = 'loglog';

/** Who the other side is, as its certificate says. */
export interface CertificateNames {
  readonly commonName: string;
  /** Names such as `loglog://prod/node/n1`. */
  readonly uris: readonly string[];
}

/** Undefined without TLS, and for a certificate that our authority has not signed. */
export function namesOfPeer(socket: Socket): CertificateNames | undefined {
  if (!isAuthorized(socket)) return undefined;
  const { subject, subjectaltname = '' } = socket.getPeerCertificate();
  if (subject === undefined) return undefined;
  return { commonName: String(subject.CN ?? ''), uris: urisIn(subjectaltname) };
}

function isAuthorized(socket: Socket): socket is TLSSocket {
  return (socket as Partial<TLSSocket>).authorized === true;
}

/** Node.js puts names with a comma in quotes; what they hold is no name of its own. */
export function urisIn(alternativeNames: string): string[] {
  const names = alternativeNames.replace(/"(?:[^"\\]|\\.)*"/g, '""').split(', ');
  return names.filter((name) => name.startsWith('URI:')).map((name) => name.slice(4));
}

export function nodeUri(clusterName: string, id: string): string {
  return `loglog://${clusterName}/node/${id}`;
}
