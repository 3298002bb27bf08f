/** Finds the values that `JSON.stringify` loses without an error. Streams, keys and stores reject them. */
import { types } from 'node:util';
import { LogLogError } from '../proto/errors.js';
import { printable } from './printable.js';

export function kindOf(value: unknown): string {
  return Object.prototype.toString.call(value).slice('[object '.length, -1);
}

/** JSON would turn a Promise, a Map or an ArrayBuffer into {}, and drop a function or a symbol. */
const jsonKinds: ReadonlySet<string> = new Set([
  'Object',
  'Array',
  'String',
  'Number',
  'Boolean',
  'Null',
  'Undefined',
]);

/** Looks neither at properties nor at `toJSON`. */
export function hasJsonKind(value: unknown): boolean {
  return typeof value === 'string' || typeof value === 'number' || jsonKinds.has(kindOf(value));
}

/** Deeper values are not examined. */
const depthMax = 100;

/**
 * Throws INVALID_ARGUMENT if JSON would lose a part of the value. The message shows no data, which may be secret. Call it
 * after `JSON.stringify`, which rejects cycles. State machines call it in `apply`, so what it rejects is a stored format.
 */
export function checkLossless(value: unknown): void {
  const lost = lostValueIn(value);
  if (lost === undefined) return;
  const message = `value${pathOf(lost)} has the type ${lost.kind}, which JSON cannot store; convert it to a JSON value, such as an array`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}

/**
 * Throws INVALID_ARGUMENT if `json`, the text of `value`, has null in place of a non-finite number or an invalid date. The
 * message begins with `name`. Most texts contain no null at all, and then the value is not examined. Like `checkLossless`,
 * this is a stored format.
 */
export function checkFinite(name: string, value: unknown, json: string): void {
  const lost = json.includes('null') ? nonFiniteIn(value, '') : undefined;
  if (lost === undefined) return;
  const message = `${name}${pathOf(lost)} is ${lost.kind}, which JSON would store as null; correct it, or pass null or a string instead`;
  throw new LogLogError('INVALID_ARGUMENT', message);
}

function pathOf({ path }: LostValue): string {
  const steps = path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`));
  return printable(steps.join(''));
}

interface LostValue {
  readonly path: (string | number)[];
  readonly kind: string;
}

/** Returns the first lost value. A replacer would make `JSON.stringify` several times slower. A `toJSON` method is trusted. */
function lostValueIn(value: unknown, depth = 0): LostValue | undefined {
  if (typeof value === 'function' || typeof value === 'symbol')
    return { path: [], kind: kindOf(value) };
  if (typeof value !== 'object' || value === null || depth > depthMax) return undefined;
  const object = value as Record<string, unknown>;
  if (typeof object['toJSON'] === 'function') return undefined;
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index += 1) {
      const lost = lostValueIn(value[index], depth + 1);
      if (lost !== undefined) return { ...lost, path: [index, ...lost.path] };
    }
    return undefined;
  }
  if (object.constructor !== Object && !hasJsonKind(value))
    return { path: [], kind: kindOf(value) };
  for (const key in object) {
    // V8 removes this form of the test from a for-in loop.
    if (!Object.prototype.hasOwnProperty.call(object, key)) continue;
    const lost = lostValueIn(object[key], depth + 1);
    if (lost !== undefined) return { ...lost, path: [key, ...lost.path] };
  }
  return undefined;
}

/** Visits what `JSON.stringify` has visited, so it also examines the result of a `toJSON` method. */
function nonFiniteIn(given: unknown, key: string | number): LostValue | undefined {
  if (typeof given !== 'object' || given === null) return nonFiniteNumber(given);
  const { toJSON } = given as { readonly toJSON?: unknown };
  if (typeof toJSON !== 'function') return nonFiniteInMembers(given);
  // Formatting a valid date again would be slow.
  if (toJSON === Date.prototype.toJSON && Number.isFinite(Number(given))) return undefined;
  const json: unknown = toJSON.call(given, String(key));
  if (json !== null)
    return typeof json === 'object' ? nonFiniteInMembers(json) : nonFiniteNumber(json);
  // Like a Date, an invalid date of Luxon, Day.js or Moment has the JSON null and the value NaN.
  return Number.isNaN(given.valueOf?.()) ? { path: [], kind: 'an invalid date' } : undefined;
}

function nonFiniteInMembers(value: object): LostValue | undefined {
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length; index += 1) {
      const lost = nonFiniteIn(value[index], index);
      if (lost !== undefined) return { ...lost, path: [index, ...lost.path] };
    }
    return undefined;
  }
  if (value.constructor !== Object && types.isNumberObject(value))
    return nonFiniteNumber(Number(value));
  for (const key in value) {
    if (!Object.prototype.hasOwnProperty.call(value, key)) continue;
    const lost = nonFiniteIn((value as Record<string, unknown>)[key], key);
    if (lost !== undefined) return { ...lost, path: [key, ...lost.path] };
  }
  return undefined;
}

function nonFiniteNumber(value: unknown): LostValue | undefined {
  if (typeof value !== 'number' || Number.isFinite(value)) return undefined;
  return { path: [], kind: String(value) };
}
