/** Detects listeners of one process that could not all bind. */
import type { HostPort } from './host-port.js';
import { invalid, isEveryInterface } from './host-port.js';

/** `listeners` is keyed by flag. Throws CONFIG_INVALID. */
export function checkDistinctPorts(
  listeners: Readonly<Record<string, HostPort | undefined>>,
): void {
  const earlier: (readonly [string, HostPort])[] = [];
  for (const [flag, address] of Object.entries(listeners)) {
    if (address === undefined || address.port === 0) continue;
    const [other] =
      earlier.find(([, each]) => covers(each, address) || covers(address, each)) ?? [];
    if (other !== undefined) {
      throw invalid(`${other} and ${flag} both use port ${address.port}; change one of them`);
    }
    earlier.push([flag, address]);
  }
}

function covers(one: HostPort, other: HostPort): boolean {
  if (one.port !== other.port) return false;
  // The IPv6 wildcard also binds IPv4, but not the reverse.
  if (isEveryInterface(one)) return one.host.includes(':') || !other.host.includes(':');
  if (one.host === 'localhost' && ['127.0.0.1', '::1'].includes(other.host)) return true;
  return one.host.toLowerCase() === other.host.toLowerCase();
}
