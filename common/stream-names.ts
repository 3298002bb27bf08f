/**
 * Percent-encoding in stream names. `u/a@b` and `u/a%40b` are two spellings of one name. `%2F` is not a path separator,
 * so it is never equivalent to `/`.
 */

/** One percent-encoded byte, or one character that has a percent-encoded spelling in common use. */
const escapable = /%[\dA-Fa-f]{2}|[^\w./-]/gu;

const unreserved = /^[\w.~-]$/;

/** Characters that the URL parser leaves unescaped in a path. */
const literal = /^[!$&'()*+,:;=@[\]^|~]$/;

/** True if the name consists of characters that clients do not escape. */
export function isPlainName(name: string): boolean {
  return /^[\w./-]*$/.test(name);
}

/** The same string for every spelling of a name. It preserves prefixes, so it can be used to compare them. */
export function canonicalName(name: string): string {
  return name.replace(escapable, canonicalUnit);
}

/**
 * Decodes needless escapes of plain characters, so that `%61dmin` cannot get around a rule for `admin`. Everything
 * that real encoders produce stays as written: `authorize` callbacks and version 0.1.0 compare that spelling.
 */
export function normalizedName(name: string): string {
  return name.replace(escapable, (unit) => {
    const canonical = canonicalUnit(unit);
    const isKept = literal.test(unit) || (unit.length === 3 && !isPlainName(canonical));
    return isKept ? unit : canonical;
  });
}

/** Splits a name into consecutive parts, and returns the possible spellings of each. */
export function spellingsByPart(name: string): string[][] {
  const parts = canonicalName(name).match(/%..|~|[^%~]+/g) ?? [];
  return parts.map((part) => {
    if (isPlainName(part)) return [part];
    const [, high = '', low = ''] = part === '~' ? '%7E' : part;
    const escapes = bothCases(high).flatMap((a) => bothCases(low).map((b) => `%${a}${b}`));
    const character = String.fromCharCode(Number.parseInt(high + low, 16));
    return literal.test(character) ? [character, ...escapes] : escapes;
  });
}

function bothCases(digit: string): string[] {
  return [...new Set([digit, digit.toLowerCase()])];
}

function canonicalUnit(unit: string): string {
  const bytes = unit.length === 3 ? Buffer.from(unit.slice(1), 'hex') : Buffer.from(unit);
  const character = bytes.toString('latin1');
  if (unreserved.test(character)) return character;
  return bytes.toString('hex').toUpperCase().replace(/../g, '%$&');
}

/** Whether `streams shard` could have given a log this name. */
export function isShardName(log: string): boolean {
  return /^streams-[0-9a-f]{8}-\d{2,}$/.test(log);
}
