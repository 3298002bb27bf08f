/** The client address that a node reports to its peers and clients. */
import { X509Certificate } from 'node:crypto';
import { splitAddress } from '../../common/parse/address.js';
import type { NodeSettings } from '../settings/options.js';

/** gRPC would parse an address with such a host name as a URI. */
const grpcSchemes = /^(dns|unix|ipv[46])$/;

/** `bound` is the IP address and port of the listening socket. `certificate` is the node's own, in PEM. */
export function advertisedAddress(
  { advertise, listen }: Pick<NodeSettings, 'advertise' | 'listen'>,
  bound: string,
  certificate: Buffer | undefined,
): string {
  const socket = splitAddress(bound);
  if (socket === undefined || listen === undefined) return bound;
  if (advertise !== undefined) return advertise.replace(/:0$/, `:${socket.port}`);
  const isName =
    listen.host !== socket.host && !listen.host.includes(':') && !grpcSchemes.test(listen.host);
  if (!isName || (certificate && coversOnlyIp(certificate, listen.host, socket.host))) return bound;
  return `${listen.host}:${socket.port}`;
}

/** Clients verify the advertised host against the certificate, so they would reject the name. */
function coversOnlyIp(pem: Buffer, name: string, ip: string): boolean {
  const certificate = new X509Certificate(pem);
  const withoutZone = ip.replace(/%.*/, '');
  return (
    certificate.checkHost(name, { subject: 'never' }) === undefined &&
    certificate.checkIP(withoutZone) !== undefined
  );
}
