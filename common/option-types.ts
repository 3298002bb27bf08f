/** Checks options when they are passed in: JavaScript has no compiler to find a typing error. */
import { types } from 'node:util';
import type { ErrorCode } from '../proto/errors.js';
import { LogLogError } from '../proto/errors.js';
import { isPosition } from '../proto/position.js';
import { printable } from './printable.js';

interface OptionType {
  /** Ends the sentence "option X must be …". */
  readonly what: string;
  readonly code?: ErrorCode;
  /** Set for a condition, which must not be undefined. Ends the sentence "pass …, or omit the option". */
  readonly insteadOfUndefined?: string;
  accepts(value: unknown): boolean;
}

/** One type for every option of `Options`: the compiler notices a missing one. */
export type OptionTypes<Options> = { readonly [Name in keyof Options]-?: OptionType };

const isInteger = (value: unknown, min: number) =>
  Number.isSafeInteger(value) && Number(value) >= min;
const isOffset = (value: unknown) => isInteger(value, 0);

const optionOf = (
  type: 'string' | 'boolean' | 'number' | 'function',
  what: string,
): OptionType => ({
  what,
  accepts: (value) => typeof value === type,
});

export function integerType(min: number, max: number): OptionType {
  return {
    what: `an integer from ${min} to ${max}`,
    accepts: (value) => isInteger(value, min) && Number(value) <= max,
  };
}

export const optionTypes = {
  text: optionOf('string', 'a string'),
  flag: optionOf('boolean', 'true or false'),
  number: optionOf('number', 'a number'),
  callback: optionOf('function', 'a function'),
  object: { what: 'an object', accepts: (value) => typeof value === 'object' && value !== null },
  bytes: {
    what: 'a string or a Uint8Array',
    accepts: (value): boolean => typeof value === 'string' || types.isUint8Array(value),
  },
  token: {
    what: 'a string or a function',
    accepts: (value) => typeof value === 'string' || typeof value === 'function',
  },
  signal: { what: 'an AbortSignal', accepts: (value) => value instanceof AbortSignal },
  milliseconds: optionOf('number', 'a number of milliseconds'),
  offset: { what: 'a non-negative integer', code: 'OFFSET_INVALID', accepts: isOffset },
  place: {
    what: 'a position or a non-negative integer',
    code: 'OFFSET_INVALID',
    accepts: (value): boolean => isOffset(value) || isPosition(value),
  },
  startPlace: {
    what: "a position, a non-negative integer, 'start' or 'end'",
    code: 'OFFSET_INVALID',
    accepts: (value): boolean =>
      value === 'start' || value === 'end' || isOffset(value) || isPosition(value),
  },
  /** Infinity is no limit. */
  endPlace: {
    what: 'a position or a non-negative integer',
    code: 'OFFSET_INVALID',
    accepts: (value): boolean => value === Infinity || isOffset(value) || isPosition(value),
  },
  limit: {
    what: 'a positive integer',
    code: 'LIMIT_INVALID',
    accepts: (value) => value === Infinity || isInteger(value, 1),
  },
} as const satisfies Record<string, OptionType>;

/** Their values are never shown, whatever their type. */
const credentialOptions: ReadonlySet<string> = new Set(['secret', 'token', 'tokens']);

/**
 * Throws if `call` has no such option, an option has a wrong value, or one of `required` is missing.
 * Undefined is no value, except for a condition: `{ expect: found?.version }` must not write unconditionally.
 */
export function checkOptions<Options extends object>(
  call: string,
  options: Options,
  types: OptionTypes<Options>,
  required: readonly (keyof Options & string)[] = [],
  code: ErrorCode = 'INVALID_ARGUMENT',
): void {
  if (typeof options !== 'object' || options === null) {
    throw new LogLogError(code, `options of ${call} must be an object, got ${shown(options)}`);
  }
  for (const name of Object.keys(options)) {
    const value: unknown = options[name as keyof Options];
    const type: OptionType | undefined = Object.hasOwn(types, name)
      ? types[name as keyof Options]
      : undefined;
    if (type === undefined) {
      const names = Object.keys(types).join(', ');
      throw new LogLogError(code, `${call} has no option '${name}'; it takes ${names}`);
    }
    if (type === optionTypes.text && isTooLong(value))
      throw tooLong(`option ${name} of ${call}`, value, code);
    if (value === undefined && type.insteadOfUndefined !== undefined) {
      const message = `option ${name} of ${call} is undefined; pass ${type.insteadOfUndefined}, or omit the option`;
      throw new LogLogError(code, message);
    }
    if (value === undefined || type.accepts(value)) continue;
    const got = credentialOptions.has(name) ? `a value of type ${typeof value}` : shown(value);
    const message = `option ${name} of ${call} must be ${type.what}, got ${got}`;
    throw new LogLogError(type.code ?? code, message);
  }
  // An unknown option is reported first, because it may be the required one under another name.
  for (const name of required) {
    if (options[name] !== undefined) continue;
    const type: OptionType = types[name];
    throw new LogLogError(type.code ?? code, `${call} needs the option ${name}, ${type.what}`);
  }
}

/** For a write that has no options, and would ignore a condition. The index that `map` passes to a callback is none. */
export function checkNoOptions(call: string, options: unknown): void {
  const [name] = optionTypes.object.accepts(options) ? Object.keys(options as object) : [];
  if (name !== undefined)
    throw new LogLogError('INVALID_ARGUMENT', `${call} has no option '${name}'; it takes none`);
}

/** Far above the limit of every name, address and path. Longer text is neither parsed nor sent. */
const textLengthMax = 2 ** 20;

/** For the arguments that name nodes, which only the cluster can validate. */
export function checkLengths(call: string, values: readonly unknown[]): void {
  const text = values.find(isTooLong);
  if (text !== undefined) throw tooLong(`an argument of ${call}`, text, 'INVALID_ARGUMENT');
}

function isTooLong(value: unknown): value is string {
  return typeof value === 'string' && value.length > textLengthMax;
}

function tooLong(what: string, text: string, code: ErrorCode): LogLogError {
  return new LogLogError(code, `${what} is too long: it has ${text.length} characters`);
}

/** Twice the longest name. Longer text is not quoted in part either, because a part of a secret would not be masked. */
const shownLengthMax = 2048;

/** Short, for messages. */
export function shown(value: unknown): string {
  if (typeof value === 'string' && value.includes('PRIVATE KEY')) return 'a private key';
  if (typeof value === 'string' && value.length > shownLengthMax)
    return `text of ${value.length} characters`;
  if (typeof value === 'string') return `'${printable(value)}'`;
  if (Array.isArray(value)) return 'an array';
  if (value instanceof Map) return 'a Map';
  if (typeof value === 'function') return 'a function';
  return typeof value === 'object' && value !== null ? 'an object' : String(value);
}
