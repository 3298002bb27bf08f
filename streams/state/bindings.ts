/** The prefixes that have a reducer. A group must not trim under them. */
import type { KeyValues } from '../../machine/store/key-values.js';
import type { GroupSettings } from './groups.js';
import { trimsUnder } from './groups.js';
import { Rejected } from './rejected.js';

export const bindingsKey = 'reducers';

/** The prefixes that have a reducer, in canonical spelling. */
export function boundPrefixes(store: KeyValues): string[] {
  return store.get<string[]>(bindingsKey) ?? [];
}

/** `bound` has the prefixes with a reducer. */
export function checkNoReducer(group: GroupSettings, bound: readonly string[]): void {
  const prefix = bound.find((each) => trimsUnder(group, each));
  if (prefix === undefined) return;
  throw new Rejected(
    'INVALID_ARGUMENT',
    `option trim of consume would discard the input of the reducer for '${prefix}'; omit it, and call streams.trim`,
  );
}
