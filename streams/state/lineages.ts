/**
 * Machine version 6: ids that a restore never reuses.
 *
 * The id of a command is its log offset plus one, plus the shift of its lineage. A restore or recovery reuses log offsets, so
 * it appends the command `restored`, which raises the shift by a random amount. The ids of the lost commands then lie in a
 * gap between two lineages. Stream offsets and feed positions contain such an id, which reveals that their history is lost.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';

const lineagesKey = 'lineages';

/** The first shift is below this, so that the ids of most logs remain small integers, which V8 formats faster. */
const firstShiftMax = 2 ** 28;

/** A restore raises the shift by less than twice this. Ids stay exact for more than 60,000 consecutive restores. */
const restoreShiftMin = 2 ** 36;

/** A restore or recovery appends it, at whichever version the machine has (lineages.ts). */
export interface RestoredCommand {
  readonly op: 'restored';
  readonly lineage: number;
  /** The log offset at which the surviving history ends. */
  readonly end: number;
}

export interface Lineage {
  /** The log offset from which the commands belong to it. */
  readonly offset: number;
  readonly shift: number;
  readonly isRestored: boolean;
}

/** In order. The commands before the first have no shift. */
export type Lineages = readonly Lineage[];

const noLineages: Lineages = [];

export function lineagesIn(store: Pick<KeyValues, 'get'>): Lineages {
  return store.get<Lineage[]>(lineagesKey) ?? noLineages;
}

/** Like `lineagesIn`, but the value stays decoded in the store. */
export function activeLineagesIn(store: KeyValues): Lineages {
  return rawOf(store).shared<Lineage[]>(lineagesKey)?.value ?? noLineages;
}

/** The id of the command at an offset of the last lineage. */
export function idAt(lineages: Lineages, offset: number): number {
  return (lineages.at(-1)?.shift ?? 0) + offset + 1;
}

/** Every lower id was assigned before the last restore. It is 0 if there was none. */
export function restoredId(lineages: Lineages): number {
  const last = lineages.at(-1);
  return last?.isRestored === true ? idAt(lineages, last.offset) : 0;
}

/** The shift of the lineage that has this id. Undefined if the id lies in a gap. */
export function shiftOf(lineages: Lineages, id: number): number | undefined {
  const index = lineages.findLastIndex(({ offset, shift }) => id > shift + offset);
  const shift = lineages[index]?.shift ?? 0;
  return id <= shift + (lineages[index + 1]?.offset ?? Infinity) ? shift : undefined;
}

/** A backup from before the first stream gets no `restored` command, so the first shift depends on the time. */
export function beginFirstLineage(store: KeyValues, offset: number, timeMs: number): void {
  if (store.has(lineagesKey)) return;
  const first: Lineage = { offset, shift: timeMs % firstShiftMax, isRestored: false };
  store.set(lineagesKey, [first]);
}

/** `lineage` is the random number of the log's new lineage, so two restores of one backup differ. */
export function applyRestored(store: KeyValues, { lineage, end }: RestoredCommand): void {
  const earlier = lineagesIn(store);
  const shift = (earlier.at(-1)?.shift ?? 0) + restoreShiftMin + (lineage % restoreShiftMin);
  const next: Lineage = { offset: end, shift, isRestored: true };
  store.set(lineagesKey, [...earlier, next]);
}
