/** Sizes such as `65536`, `1.5GB` and `512Mi`. As in Kubernetes, `G` is 1000^3 and `Gi` is 1024^3. */

const prefixes = 'KMGTP';

/** Bytes, rounded down, or undefined. Units are case-insensitive. */
export function parseSizeBytes(text: string): number | undefined {
  const match = /^(\d+)(?:\.(\d+))?\s*(?:([KMGTP])(i)?)?B?$/i.exec(text.trim());
  if (match === null) return undefined;
  const [, whole = '', fraction = '', prefix, binary] = match;
  // In `65.536`, the dot is probably a thousands separator.
  if (prefix === undefined && fraction !== '') return undefined;
  const power = prefix === undefined ? 0 : prefixes.indexOf(prefix.toUpperCase()) + 1;
  const unit = (binary === undefined ? 1000n : 1024n) ** BigInt(power);
  const bytes = Number((BigInt(whole + fraction) * unit) / 10n ** BigInt(fraction.length));
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}
