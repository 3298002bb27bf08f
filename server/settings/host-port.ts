/** Addresses to listen on or connect to. */
import { shown } from '../../common/option-types.js';
import type { HostPort } from '../../common/parse/address.js';
import { splitAddress } from '../../common/parse/address.js';
import { LogLogError } from '../../proto/errors.js';

export type { HostPort };

/** Reads `host:port` or `[host]:port`. Throws CONFIG_INVALID. */
export function parseHostPort(what: string, text: string): HostPort {
  const address = splitAddress(text);
  if (address !== undefined) return address;
  throw invalid(`${what} must be host:port, such as 127.0.0.1:7600, got ${shown(text)}`);
}

/** Whether it can be listened on, but not connected to. */
export function isEveryInterface({ host }: HostPort): boolean {
  return host === '0.0.0.0' || /^[0:]+$/.test(host);
}

/** The error for an invalid option. */
export function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
