/**
 * A reduction can be interrupted after any message, and later resume from a cache or a checkpoint. The reducer must not
 * be able to tell, but JSON loses shared references, `undefined` properties, `-0` and null prototypes. A state that has
 * any of these is therefore also saved as a table of its objects.
 */
import { shown } from '../../common/option-types.js';

/** A JSON primitive, the index of an object in the table, or a value that JSON lacks. */
type Cell = string | number | boolean | null | [number | 'undefined' | '-0'];

type Kind = 'array' | 'object' | 'bare';
type Row = [kind: Kind, properties: [key: string, value: Cell][]];

/** The table repeats array indexes, so it is larger than the JSON. It must fit into one log entry. */
export const exactBytesMax = 6 * 2 ** 20;

/**
 * A quick test for the usual state, which JSON preserves: ordinary objects and arrays of this realm, each reached once.
 * If it fails, the state may still be valid.
 */
export function isPlainTree(state: unknown): boolean {
  const objects = new Set<object>();
  const isPlain = (value: unknown): boolean => {
    if (typeof value === 'string' || typeof value === 'boolean' || value === null) return true;
    if (typeof value !== 'object') return Number.isFinite(value) && !Object.is(value, -0);
    return objects.size < objects.add(value).size;
  };
  if (!isPlain(state)) return false;
  // The set grows during the loop.
  for (const object of objects) {
    const isArray = Array.isArray(object);
    if (Object.getPrototypeOf(object) !== (isArray ? Array : Object).prototype) return false;
    const keys = Reflect.ownKeys(object);
    // The keys of an array are its indexes, then `length`, and then any others.
    if (isArray && (keys.pop() !== 'length' || keys.length !== object.length)) return false;
    for (const key of keys) {
      const property = Object.getOwnPropertyDescriptor(object, key);
      if (typeof key !== 'string' || !property?.enumerable || !isPlain(property.value))
        return false;
    }
  }
  return true;
}

/** Undefined if JSON preserves the state. Throws for properties that cannot be saved. The state has no cycles. */
export function encodeExact(state: unknown): string | undefined {
  const indexes = new Map<object, number>();
  let isLossy = false;
  const cellOf = (value: unknown): Cell => {
    if (value === undefined || Object.is(value, -0)) {
      isLossy = true;
      return [value === undefined ? 'undefined' : '-0'];
    }
    if (typeof value === 'string' || typeof value === 'boolean' || value === null) return value;
    if (Number.isFinite(value)) return value as number;
    if (typeof value !== 'object') throw unsupported(shown(value));
    if (indexes.has(value)) isLossy = true;
    else indexes.set(value, indexes.size);
    return [indexes.get(value) ?? 0];
  };
  const root = cellOf(state);
  const rows: Row[] = [];
  // The map grows during the loop.
  for (const object of indexes.keys()) {
    const kind = kindOf(object);
    const properties = propertiesOf(object).map(([key, value]): [string, Cell] => [
      key,
      cellOf(value),
    ]);
    // An array can have named properties, as the result of `match` does.
    if (kind === 'bare' || (Array.isArray(object) && properties.length !== object.length))
      isLossy = true;
    rows.push([kind, properties]);
  }
  if (!isLossy) return undefined;
  const text = JSON.stringify([root, rows]);
  if (Buffer.byteLength(text) <= exactBytesMax) return text;
  throw new RangeError(`the state and its references exceed the limit of ${exactBytesMax} bytes`);
}

export function decodeExact(text: string): unknown {
  const [root, rows] = JSON.parse(text) as [Cell, Row[]];
  const objects = rows.map(([kind]): object =>
    kind === 'array' ? [] : kind === 'bare' ? Object.create(null) : {},
  );
  const valueOf = (cell: Cell): unknown => {
    if (!Array.isArray(cell)) return cell;
    const [name] = cell;
    return name === 'undefined' ? undefined : name === '-0' ? -0 : objects[name];
  };
  for (const [index, [, properties]] of rows.entries()) {
    for (const [key, cell] of properties) {
      // An assignment to `__proto__` would set the prototype.
      Object.defineProperty(objects[index], key, {
        value: valueOf(cell),
        enumerable: true,
        writable: true,
        configurable: true,
      });
    }
  }
  return valueOf(root);
}

function kindOf(object: object): Kind {
  if (Array.isArray(object)) return 'array';
  return Object.getPrototypeOf(object) === null ? 'bare' : 'object';
}

function propertiesOf(object: object): [string, unknown][] {
  const keys = Reflect.ownKeys(object).filter((key) => key !== 'length' || !Array.isArray(object));
  return keys.map((key) => {
    const property = Object.getOwnPropertyDescriptor(object, key);
    if (typeof key === 'string' && property?.enumerable && 'value' in property)
      return [key, property.value];
    throw unsupported(`the accessor, symbol or non-enumerable property ${String(key)}`);
  });
}

function unsupported(what: string): TypeError {
  return new TypeError(`the state must be a JSON value, but contains ${what}`);
}
