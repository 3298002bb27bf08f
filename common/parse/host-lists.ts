/** The short form of addresses, which a secret enables: the port and the node IDs may be omitted. Throws CONFIG_INVALID. */
import { LogLogError } from '../../proto/errors.js';
import { splitList } from './address.js';
import { parseAddresses, parsePeers } from './setting-values.js';

export const defaultPeerPort = 7601;

/** Not 7600, which `loglog serve` or `loglog dev` may need later on the same host. */
export const defaultClientPort = 7609;

/** Completes a host without a port. Anything else is left to the caller's validation, including a port without a host. */
export function withPort(address: string, port: number): string {
  return /^(\[[^\]]+\]|(?!\d+$)[\w.-]+)$/.test(address) ? `${address}:${port}` : address;
}

export function parseHosts(text: string, port: number): string[] {
  const addresses = splitList(text).map((each) => withPort(each, port));
  return parseAddresses(addresses.join());
}

/** `app1,app2,app3` stands for `n1=app1:7601,n2=app2:7601,n3=app3:7601`. */
export function parsePeerHosts(text: string, hasSecret: boolean): Record<string, string> {
  const items = splitList(text);
  const isPositional = !text.includes('=');
  if (!hasSecret) {
    if (!isPositional || items.length < 2) return parsePeers(text);
    throw invalid(
      `invalid node list '${text}': use id=host:port,id=host:port,..., or set LOGLOG_SECRET to list only hosts`,
    );
  }
  // The name of a service can lead each replica to itself, and each would then bootstrap its own cluster.
  if (isPositional && items.length === 1)
    throw invalid(
      `'${text}' is one host; list the host of every node, separated by commas, or write n1=HOST for a single node`,
    );
  const named = items.map((item, index) => (isPositional ? `n${index + 1}=${item}` : item));
  const complete = (_: string, address: string): string => `=${withPort(address, defaultPeerPort)}`;
  const peers = parsePeers(named.map((item) => item.replace(/=\s*(.*)/s, complete)).join());
  const addresses = Object.values(peers).map((address) => address.toLowerCase());
  const repeated = addresses.find((address, index) => addresses.indexOf(address) < index);
  if (repeated !== undefined) throw invalid(`${repeated} is listed twice; list each host once`);
  return peers;
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
