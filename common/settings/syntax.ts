/** The kinds of values that settings have. The parsers throw CONFIG_INVALID. */
import { LogLogError } from '../../proto/errors.js';
import { zoneNameLengthMax } from '../../proto/limits.js';
import type { OptionTypes } from '../option-types.js';
import { optionTypes } from '../option-types.js';
import { parseArchiveUrl } from '../parse/archive-url.js';
import { parseBoolean } from '../parse/boolean.js';
import {
  defaultClientPort,
  defaultPeerPort,
  parseHosts,
  parsePeerHosts,
} from '../parse/host-lists.js';
import * as values from '../parse/setting-values.js';

export type OptionType = OptionTypes<Record<string, unknown>>[string];

export interface Syntax<Value> {
  /** Checks the value of the option. */
  readonly type: OptionType;
  /** Reads the text of a flag, variable or key. `path` stands for `parsePath`, which needs the file system. */
  readonly parse?: ((text: string, hasSecret: boolean) => Value) | 'path';
}

export const text: Syntax<string> = { type: optionTypes.text, parse: (given) => given };
export const path: Syntax<string> = { ...text, parse: 'path' };
export const address: Syntax<string> = { ...text, parse: values.parseAddress };
export const listenAddress: Syntax<string> = { ...text, parse: values.parseListenAddress };
export const zone: Syntax<string> = { ...text, parse: parseZone };
export const archiveUrl: Syntax<string> = { ...text, parse: parseArchiveOption };
export const token: Syntax<string> = { ...text, type: optionTypes.token };
export const boolean: Syntax<boolean> = { type: optionTypes.flag, parse: parseSwitch };
export const object: Syntax<never> = { type: optionTypes.object };
export const wholeNumber: Syntax<number> = {
  type: {
    what: 'a whole number',
    accepts: (value) => Number.isSafeInteger(value) && Number(value) >= 0,
  },
  parse: values.parseWholeNumber,
};
export const size: Syntax<number> = { type: optionTypes.number, parse: values.parseBytes };
export const sizeOrZero: Syntax<number> = { ...size, parse: values.parseBytesOrZero };
export const duration: Syntax<number> = { type: optionTypes.number, parse: values.parseDuration };
export const durationOrZero: Syntax<number> = { ...duration, parse: values.parseDurationOrZero };
export const durationWithUnit: Syntax<number> = {
  ...duration,
  parse: values.parseDurationWithUnit,
};
export const age: Syntax<number> = { ...duration, parse: values.parseAge };

export const peers: Syntax<Record<string, string>> = {
  type: {
    what: "an object such as { n1: 'db1:7601', n2: 'db2:7601', n3: 'db3:7601' }",
    // A Map has no enumerable properties, so it would silently configure a single-node cluster.
    accepts: (value) =>
      optionTypes.object.accepts(value) && Array.from(value as Iterable<unknown>).length === 0,
  },
  parse: parsePeerHosts,
};

export const peerAddresses: Syntax<string[]> = {
  type: { what: "an array such as ['db1:7601', 'db2:7601']", accepts: Array.isArray },
  parse: addressList(defaultPeerPort),
};

export const clientAddresses: Syntax<string[]> = {
  type: {
    what: 'host:port, or an array of such addresses',
    accepts: (value) => typeof value === 'string' || Array.isArray(value),
  },
  parse: addressList(defaultClientPort),
};

/** With a secret, an address may omit its port. */
export function addressList(defaultPort: number): (list: string, hasSecret: boolean) => string[] {
  return (list, hasSecret) =>
    hasSecret ? parseHosts(list, defaultPort) : values.parseAddresses(list);
}

/** Lower case, so that two spellings of a host name are not taken for two zones. */
export function parseZone(name: string): string {
  if (name.length <= zoneNameLengthMax && /^[a-z0-9][\w.-]*$/i.test(name))
    return name.toLowerCase();
  throw new LogLogError(
    'CONFIG_INVALID',
    `zone (--zone) must be 1 to ${zoneNameLengthMax} letters, digits, dots, dashes or underscores, and start with a ` +
      `letter or digit, got ${JSON.stringify(name.slice(0, 80))}`,
  );
}

/** The value of the `archive` option that ends archiving. */
export const archiveOff = 'off';

export function parseArchiveOption(url: string): string {
  return url === archiveOff ? url : parseArchiveUrl(url).url;
}

function parseSwitch(word: string): boolean {
  const isOn = parseBoolean(word);
  if (isOn !== undefined) return isOn;
  throw new LogLogError('CONFIG_INVALID', `use true or false, not '${word}'`);
}
