/** Validation of operations. Any client with the append permission can write a command, so `apply` trusts none. */
import { fieldBytesMax, msMax, nameBytesMax } from './limits.js';
import { Refusal } from './refusal.js';

/** Returns a valid value, or throws a Refusal that names `field`. */
export type Check<Value> = (value: unknown, field: string) => Value;

export type Checked<Of> = Of extends Check<infer Value> ? Value : never;

export type Fields = Readonly<Record<string, Check<unknown>>>;

type OptionalNames<Of extends Fields> = {
  [Name in keyof Of]: undefined extends Checked<Of[Name]> ? Name : never;
}[keyof Of];

export type Shape<Of extends Fields> = {
  readonly [Name in Exclude<keyof Of, OptionalNames<Of>>]: Checked<Of[Name]>;
} & { readonly [Name in OptionalNames<Of>]?: Checked<Of[Name]> };

function invalid(field: string, expected: string): Refusal {
  return new Refusal('invalid', `${field} must be ${expected}`);
}

export function text(bytesMax = fieldBytesMax): Check<string> {
  return (value, field) => {
    if (typeof value !== 'string') throw invalid(field, 'a string');
    if (3 * value.length <= bytesMax || Buffer.byteLength(value) <= bytesMax) return value;
    const bytes = Buffer.byteLength(value);
    throw new Refusal('invalid', `${field} may have at most ${bytesMax} bytes, got ${bytes}`);
  };
}

/** Text that is stored as UTF-8 without escapes. A lone surrogate would read back differently from the disk. */
export function wellFormed(bytesMax: number): Check<string> {
  const checkLength = text(bytesMax);
  return (value, field) => {
    const checked = checkLength(value, field);
    if (checked.isWellFormed()) return checked;
    throw invalid(field, 'well-formed Unicode');
  };
}

export function integer(min = 0, max = msMax): Check<number> {
  return (value, field) => {
    // Adding 0 turns -0, which JSON does not preserve, into 0.
    if (Number.isInteger(value) && Number(value) >= min && Number(value) <= max)
      return Number(value) + 0;
    throw invalid(field, `an integer from ${min} to ${max}`);
  };
}

export const name = wellFormed(nameBytesMax);
export const milliseconds = integer();

export const flag: Check<boolean | undefined> = (value, field) => {
  if (value === undefined || typeof value === 'boolean') return value;
  throw invalid(field, 'true or false');
};

export function oneOf<const Value extends string>(...values: Value[]): Check<Value> {
  return (value, field) => {
    if (values.includes(value as Value)) return value as Value;
    throw invalid(field, `one of ${values.join(', ')}`);
  };
}

/** Null is not accepted: JSON writes it for NaN and Infinity. */
export function optional<Value>(check: Check<Value>): Check<Value | undefined> {
  return (value, field) => (value === undefined ? undefined : check(value, field));
}

export function list<Value>(check: Check<Value>, lengthMax: number): Check<readonly Value[]> {
  return (value, field) => {
    if (!Array.isArray(value)) throw invalid(field, 'an array');
    if (value.length <= lengthMax) return value.map((item) => check(item, field));
    throw new Refusal(
      'invalid',
      `${field} may have at most ${lengthMax} items, got ${value.length}`,
    );
  };
}

/** Returns a copy with exactly these fields in this order, which is therefore safe to store. */
export function shape<Of extends Fields>(fields: Of): Check<Shape<Of>> {
  const checks = Object.entries(fields);
  return (value, field) => {
    if (typeof value !== 'object' || value === null) throw invalid(field, 'an object');
    const checked: Record<string, unknown> = {};
    for (const [key, check] of checks)
      checked[key] = check((value as Record<string, unknown>)[key], key);
    return checked as Shape<Of>;
  };
}
