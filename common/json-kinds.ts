/** Finds the values that `JSON.stringify` loses without an error. Streams, keys and stores reject them. */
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
 * after `JSON.stringify`, which rejects cycles.
 */
export function checkLossless(value: unknown): void {
  const lost = lostValueIn(value);
  if (lost === undefined) return;
  const steps = lost.path.map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`));
  const message = `value${printable(steps.join(''))} has the type ${lost.kind}, which JSON cannot store; convert it to a JSON value, such as an array`;
  throw new LogLogError('INVALID_ARGUMENT', message);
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
