/**
 * Finds streams by any spelling of their name. A stream is stored under the spelling it was created with, which is what
 * `authorize` callbacks compare.
 */
import { normalizedName, spellingsByPart } from '../../common/stream-names.js';
import type { KeyValues } from '../../machine/store/key-values.js';
import { streamKey } from '../state/stream-record.js';

/** Spellings of one prefix that a lookup follows. The spelling of the request is always tried as well. */
const spellingsMax = 16;

/** The path of the existing stream with this name, or else the path under which it would be created. */
export function storedPath(store: KeyValues, path: string): string {
  const exists = (each: string): boolean => store.has(streamKey(each));
  if (exists(path)) return path;
  return storedPrefixes(store, path).find(exists) ?? normalizedName(path);
}

/** The spellings of `prefix` that stream paths may start with. None is a prefix of another. */
export function storedPrefixes(store: KeyValues, prefix: string): string[] {
  let found = [''];
  for (const spellings of spellingsByPart(prefix)) {
    found = found
      .flatMap((start) => spellings.map((spelling) => start + spelling))
      .filter((each) => [...store.entries({ prefix: streamKey(each), limit: 1 })].length > 0)
      .slice(0, spellingsMax);
  }
  // An incomplete escape would match the escapes of other names.
  const asWritten = /%(?![\da-f]{2})/i.test(prefix) ? [] : [prefix];
  return [...new Set([...asWritten, normalizedName(prefix), ...found])];
}
