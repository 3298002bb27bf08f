/**
 * The values that MessagePack has and JSON lacks: dates, and numbers that are not finite. The Redis adapters preserve them.
 *
 * A message keeps their JSON forms in place, and describes the real values in a separate tree with the same keys.
 * For `{ data: ['e', { at: new Date(5), max: Infinity }] }`, the tree is
 * `{ data: { 1: { at: 5, max: 'Infinity' } } }`.
 */
import { types } from 'node:util';

/** A number is the time of a Date in milliseconds. */
type Leaf = number | 'Invalid Date' | 'NaN' | 'Infinity' | '-Infinity';

export interface TypeTree {
  [key: string]: TypeTree | Leaf;
}

/** Describes a value that JSON would change. `json` is its JSON form. */
export function leafOf(value: unknown, json: unknown): Leaf | undefined {
  if (typeof json === 'number' && !Number.isFinite(json) && !types.isDate(value))
    return String(json) as Leaf;
  if (typeof value !== 'object' || !types.isDate(value)) return undefined;
  const timeMs = value.getTime();
  const isValid = !Number.isNaN(timeMs);
  // A subclass may have a JSON form of its own, which a plain Date would lose. One from another realm has the usual form.
  const isPlain =
    value.toJSON === Date.prototype.toJSON ||
    json === (isValid ? new Date(timeMs).toISOString() : null);
  if (!isPlain) return undefined;
  return isValid ? timeMs : 'Invalid Date';
}

/** Replaces the JSON forms in `parsed`. Unknown leaves and keys are ignored, so that later releases can add types. */
export function restoreTypes(parsed: unknown, tree: unknown): unknown {
  if (typeof tree === 'number') return new Date(tree);
  if (tree === 'Invalid Date') return new Date(NaN);
  if (tree === 'NaN' || tree === 'Infinity' || tree === '-Infinity') return Number(tree);
  if (!isObject(parsed) || !isObject(tree)) return parsed;
  for (const [key, branch] of Object.entries(tree)) {
    // An inherited `__proto__` would lead into a prototype.
    if (Object.hasOwn(parsed, key)) parsed[key] = restoreTypes(parsed[key], branch);
  }
  return parsed;
}

function isObject(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null;
}
