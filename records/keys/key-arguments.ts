/** Checks and encodes the arguments of `keys`. No message shows a key or a value, which may be secret. */
import { types } from 'node:util';
import type { OptionTypes } from '../../common/option-types.js';
import { checkOptions, optionTypes } from '../../common/option-types.js';
import type { Value } from '../../machine/store/store-values.js';
import { checkFinite, checkLossless } from '../../common/json-kinds.js';
import { farExceeds } from '../../common/json-length.js';
import { LogLogError } from '../../proto/errors.js';
import { msMax, nameBytesMax, valueBytesMax } from '../core/limits.js';
import type { EncodedValue } from './encoded-value.js';

/** Options of the methods of `keys`. Each method accepts only some of them. */
export interface KeyOptions {
  /** The time to live in milliseconds. By default, `set` stores a key that never expires. */
  readonly ttlMs?: number | undefined;
  /** Makes `set` keep the key's current expiry. `ttlMs` then applies only if the key has none. False by default. */
  readonly keepTtl?: boolean | undefined;
  /** The version that the key must have, or null if it must be absent. */
  readonly expect?: number | null;
  /** The amount that `increment` adds; 1 by default. It may be negative. */
  readonly by?: number | undefined;
  /** Called once by `watch`, when the loop has processed the keys that existed at its start, even if there were none. */
  readonly onCaughtUp?: (() => void) | undefined;
  /** Aborting it ends the call. A write that has begun may still take effect. */
  readonly signal?: AbortSignal | undefined;
}

const { ttlMs, keepTtl, expect, by, onCaughtUp, signal }: OptionTypes<KeyOptions> = {
  ttlMs: {
    what: `a positive number of milliseconds up to ${msMax}, or Infinity`,
    accepts: (value) =>
      typeof value === 'number' && value > 0 && (value <= msMax || value === Infinity),
  },
  keepTtl: optionTypes.flag,
  expect: {
    what: 'the version of the key, or null',
    insteadOfUndefined: 'null if the key must be absent, as in found?.version ?? null',
    accepts: (value) => value === null || (Number.isSafeInteger(value) && Number(value) > 0),
  },
  by: { what: 'a safe integer', accepts: Number.isSafeInteger },
  onCaughtUp: optionTypes.callback,
  signal: optionTypes.signal,
};

export const keyOptionTypes: {
  readonly set: OptionTypes<Pick<KeyOptions, 'ttlMs' | 'keepTtl' | 'expect' | 'signal'>>;
  readonly increment: OptionTypes<Pick<KeyOptions, 'ttlMs' | 'by' | 'signal'>>;
  readonly update: OptionTypes<Pick<KeyOptions, 'ttlMs' | 'signal'>>;
  readonly delete: OptionTypes<Pick<KeyOptions, 'expect' | 'signal'>>;
  readonly watch: OptionTypes<Pick<KeyOptions, 'signal' | 'onCaughtUp'>>;
} = {
  set: { ttlMs, keepTtl, expect, signal },
  increment: { ttlMs, by, signal },
  update: { ttlMs, signal },
  delete: { expect, signal },
  watch: { signal, onCaughtUp },
};

/** For the calls whose only option is `signal`. They ignore the index that `Array.map` passes. */
export function signalIn(
  call: string,
  options: Pick<KeyOptions, 'signal'> | undefined,
): AbortSignal | undefined {
  if (options === undefined || typeof options === 'number') return undefined;
  checkOptions(call, options, { signal });
  return options.signal;
}

export function wholeTtlMs({ ttlMs = Infinity }: KeyOptions): number | undefined {
  return ttlMs === Infinity ? undefined : Math.ceil(ttlMs);
}

export function checkKey(key: unknown, what = 'a key', bytesMin = 1): void {
  const expected = `${what} must be a string of ${bytesMin} to ${nameBytesMax} bytes`;
  if (typeof key !== 'string') throw invalid(`${expected}, got ${kindOf(key)}`);
  if (
    key.length < bytesMin ||
    (3 * key.length > nameBytesMax && Buffer.byteLength(key) > nameBytesMax)
  )
    throw invalid(`${expected}, got ${Buffer.byteLength(key)}`);
  if (!key.isWellFormed()) throw invalid(`${what} must be well-formed Unicode`);
}

export function encodeValue(value: unknown): EncodedValue {
  const encoded = encodeByJsonRules(value);
  if (encoded.json === undefined) return encoded;
  checkLossless(value);
  checkFinite('value', value, encoded.json);
  return encoded;
}

/** Like `encodeValue`, but a nested Set or Map becomes `{}`, NaN becomes null, and a function is dropped. */
export function encodeByJsonRules(value: unknown): EncodedValue {
  if (types.isUint8Array(value)) {
    checkSize(value.length);
    return { base64: Buffer.from(value.buffer, value.byteOffset, value.length).toString('base64') };
  }
  const json = hasNoJsonForm(value) ? undefined : stringified(value);
  if (json === undefined)
    throw invalid(`a value must be JSON or a Uint8Array, got ${kindOf(value)}`);
  if (3 * json.length > valueBytesMax) checkSize(Buffer.byteLength(json));
  return { json };
}

export function decodeValue({ json, base64 = '' }: EncodedValue): Value {
  return json === undefined ? Buffer.from(base64, 'base64') : (JSON.parse(json) as Value);
}

/** `JSON.stringify` would turn these into `null` or `{}` without an error. */
function hasNoJsonForm(value: unknown): boolean {
  if (typeof value === 'number') return !Number.isFinite(value);
  if (types.isDate(value)) return Number.isNaN(value.getTime());
  if (typeof value !== 'object' || value === null || 'toJSON' in value) return false;
  return !Array.isArray(value) && kindOf(value) !== 'Object';
}

function stringified(value: unknown): string | undefined {
  try {
    if (!farExceeds(value, valueBytesMax)) return JSON.stringify(value);
  } catch (cause) {
    const message =
      'a value must be JSON or a Uint8Array; this one has a BigInt or a cycle, is nested too deeply, or its toJSON has thrown';
    throw new LogLogError('INVALID_ARGUMENT', message, { cause });
  }
  throw tooLarge('several times as many');
}

function checkSize(bytes: number): void {
  if (bytes > valueBytesMax) throw tooLarge(String(bytes));
}

function tooLarge(got: string): LogLogError {
  const message = `a value may have at most ${valueBytesMax} bytes, got ${got}; store large data in a stream`;
  return new LogLogError('INVALID_ARGUMENT', message, { limit: valueBytesMax });
}

/** Such as `undefined`, `NaN`, `Map` or `Promise`. */
function kindOf(value: unknown): string {
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value);
  if (typeof value !== 'object') return typeof value;
  if (types.isDate(value) && Number.isNaN(value.getTime())) return 'an invalid Date';
  return value === null
    ? 'null'
    : Object.prototype.toString.call(value).slice('[object '.length, -1);
}

function invalid(message: string): LogLogError {
  return new LogLogError('INVALID_ARGUMENT', message);
}
