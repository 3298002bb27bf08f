/** Network addresses: `host:port`, or `[host]:port` for IPv6. */
import { shown } from '../option-types.js';

export interface HostPort {
  readonly host: string;
  readonly port: number;
}

/** Undefined unless the text is a valid address. Port 0 is valid: listeners use it to get a free port. */
export function splitAddress(text: string): HostPort | undefined {
  const [, bracketed, plain, digits] = /^(?:\[([^\]]+)\]|([^:[\]\s]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  const port = Number(digits);
  return host === undefined || port > 65_535 ? undefined : { host, port };
}

/** The error message for an invalid address. Credentials in a URL are omitted. */
export function invalidAddress(text: string): string {
  return `invalid address ${shown(text.replace(/(^\w+:\/\/|^).*@/s, '$1***@'))}: ${expectedForm(text)}`;
}

function expectedForm(text: string): string {
  if (text.includes('://')) return 'use host:port, without a URL scheme or path';
  if (/^[\da-f]*:[\da-f]*:/i.test(text)) return 'use [host]:port for IPv6, such as [::1]:7600';
  return 'use host:port, such as 127.0.0.1:7600';
}

/** The items of a comma-separated list, trimmed. Empty items are dropped. */
export function splitList(text: string): string[] {
  return text
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '');
}

/** Whether only this machine can connect to it. */
export function isLoopback({ host }: HostPort): boolean {
  return host === 'localhost' || host === '::1' || /^127(\.\d{1,3}){3}$/.test(host);
}
