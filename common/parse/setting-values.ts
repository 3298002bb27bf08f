/** The values of flags and environment variables. These functions throw CONFIG_INVALID. */
import { LogLogError } from '../../proto/errors.js';
import { invalidAddress, splitAddress, splitList } from './address.js';
import { lacksUnit, parseDurationMs } from './duration.js';
import { parseSizeBytes } from './size.js';

export function parseAddresses(text: string): string[] {
  const addresses = splitList(text).map(parseAddress);
  if (addresses.length > 0) return addresses;
  throw invalid('the address list is empty: use host:port,host:port,...');
}

export function parseAddress(text: string): string {
  const address = text.trim();
  if (splitAddress(address) !== undefined) return address;
  throw invalid(invalidAddress(address));
}

/** A port without a host listens on the loopback interface. */
export function parseListenAddress(text: string): string {
  return parseAddress(/^\d+$/.test(text.trim()) ? `127.0.0.1:${text.trim()}` : text);
}

/** `n1=host:port,n2=host:port` */
export function parsePeers(text: string): Record<string, string> {
  const peers = new Map<string, string>();
  const malformed = `invalid node list '${text}': use id=host:port,id=host:port,...`;
  for (const part of splitList(text)) {
    const [id = '', address, ...rest] = part.split('=').map((each) => each.trim());
    if (id === '' || address === undefined || rest.length > 0) throw invalid(malformed);
    if (peers.has(id)) throw invalid(`node ${id} is listed twice in '${text}'`);
    peers.set(id, parseAddress(address));
  }
  if (peers.size === 0) throw invalid(malformed);
  return Object.fromEntries(peers);
}

/** A timer delay in milliseconds. */
export function parseDuration(text: string): number {
  const milliseconds = parseDurationOrZero(text);
  if (milliseconds > 0) return milliseconds;
  throw invalid(`invalid duration '${text}': the minimum is 1ms`);
}

export function parseDurationOrZero(text: string): number {
  const milliseconds = parseDurationMs(text);
  // The longest delay that setTimeout supports.
  if (milliseconds !== undefined && milliseconds < 2 ** 31) return milliseconds;
  throw invalid(`invalid duration '${text}': use 500ms, 5s or 1h30m, at most 24 days`);
}

/** A timer delay that bounds a loss of data. It needs a unit, because a bare 60000 is usually meant as milliseconds. */
export function parseDurationWithUnit(text: string): number {
  if (!lacksUnit(text) || Number(text) === 0) return parseDuration(text);
  const count = text.trim();
  const likely = Number(count) < 1000 ? `${count}s for seconds` : `${count}ms for milliseconds`;
  throw invalid(`invalid duration '${count}': add a unit, as in ${likely}`);
}

/** The milliseconds after which data is deleted. It needs a unit, because a bare 7 is usually meant as days. */
export function parseAge(text: string): number {
  const milliseconds = parseDurationMs(text) ?? 0;
  if (milliseconds > 0 && lacksUnit(text)) {
    const count = text.trim();
    throw invalid(
      `invalid age '${count}': add a unit, as in ${count}d for days, or ${count}s for seconds`,
    );
  }
  if (milliseconds > 0) return milliseconds;
  throw invalid(`invalid age '${text}': use a positive duration such as 90s, 15m, 12h, 30d or 2w`);
}

export function parseWholeNumber(text: string): number {
  if (/^\d{1,15}$/.test(text.trim())) return Number(text);
  throw new LogLogError(
    'CONFIG_INVALID',
    `expected a whole number of at most 15 digits, got '${text}'`,
  );
}

export function parseBytes(text: string): number {
  const bytes = parseBytesOrZero(text);
  if (bytes > 0) return bytes;
  throw invalid(`invalid size '${text}': the minimum is 1 byte`);
}

export function parseBytesOrZero(text: string): number {
  const bytes = parseSizeBytes(text);
  if (bytes !== undefined) return bytes;
  throw invalid(`invalid size '${text}': use 65536, 64KiB or 1.5GB`);
}

function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}
