/** A reply whose offsets are meaningful within one history of the log. */
export interface InLineage {
  /**
   * Identifies the history. Restore and recover start a new lineage, in which the offsets of lost
   * entries are reused.
   */
  readonly lineage: number;
}

/** A reader or store that has no lineage yet is compatible with every one. */
export function lineagesDiffer(one: number | undefined, other: number | undefined): boolean {
  return one !== undefined && other !== undefined && one !== other;
}
