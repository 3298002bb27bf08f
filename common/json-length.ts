/** Recognizes a value that is far too large before it is encoded, which could take seconds or exhaust the heap. */
import { kindOf } from './json-kinds.js';

/** A smaller excess is cheap to encode, and its error can then state the exact size. */
export const excessFactor = 4;

/** Deeper values are left to the encoder, like cycles. */
const depthMax = 100;

/** True only if the JSON text of the value certainly has over `excessFactor` times `limit` bytes. The time is proportional to `limit`. */
export function farExceeds(value: unknown, limit: number): boolean {
  const budget = excessFactor * limit;
  return leastLength(value, budget, []) > budget;
}

/** A lower bound, which is not counted further once it exceeds `budget`. It is NaN after a cycle. */
function leastLength(value: unknown, budget: number, ancestors: object[]): number {
  if (typeof value === 'string') return value.length || 1;
  if (typeof value !== 'object' || value === null) return typeof value === 'number' ? 1 : 0;
  const object = value as Record<string, unknown>;
  if (typeof object['toJSON'] === 'function') return Buffer.isBuffer(value) ? value.length : 0;
  if (ArrayBuffer.isView(value)) return (value as Partial<Uint8Array>).length ?? 0;
  if (ancestors.length >= depthMax || ancestors.includes(value)) return NaN;
  let length = 1;
  ancestors.push(value);
  if (Array.isArray(value)) {
    for (let index = 0; index < value.length && length <= budget; index += 1)
      length += Math.max(1, leastLength(value[index], budget - length, ancestors));
  } else if (Object.getPrototypeOf(value) === Object.prototype || kindOf(value) === 'Object') {
    for (const key in object) {
      if (!(length <= budget)) break;
      // A getter is left to the encoder, because a second call could return another value.
      const member: unknown = Object.getOwnPropertyDescriptor(object, key)?.value;
      length += leastLength(member, budget - length, ancestors);
    }
  }
  ancestors.pop();
  return length;
}
