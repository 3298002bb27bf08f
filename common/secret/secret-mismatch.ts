/** Replaces OpenSSL's "self-signed certificate in certificate chain" when the other side has another secret. */
import type { TLSSocket } from 'node:tls';
import { secretCaName } from '../certificate-names.js';

const issuerName = new RegExp(`^${secretCaName} ([\\da-f]{8})$`);
const untrusted = /^(SELF_SIGNED_CERT|UNABLE_TO_(GET_ISSUER|VERIFY_LEAF))/;

/** Call it before the handshake of an outgoing connection. `fingerprints` are those of the secrets of this process. */
export function explainOtherSecret(socket: TLSSocket, fingerprints: readonly string[] = []): void {
  // Node.js verifies the chain in its own listener of this event, and then discards the certificate.
  socket.prependOnceListener('secure', () => {
    const [, theirs] = issuerName.exec(String(socket.getPeerCertificate()?.issuer?.CN)) ?? [];
    if (theirs === undefined) return;
    socket.prependOnceListener('error', (error: NodeJS.ErrnoException) => {
      if (untrusted.test(error.code ?? '')) error.message = mismatch(theirs, fingerprints);
    });
  });
}

function mismatch(theirs: string, own: readonly string[]): string {
  if (own.length === 0)
    return `it uses a secret with the fingerprint ${theirs}, which this process does not trust; set LOGLOG_SECRET, or use files from 'loglog certs client'`;
  return `the secrets differ: its fingerprint is ${theirs}, and this process has ${own.join(' and ')}; set the same LOGLOG_SECRET everywhere`;
}
