/**
 * The chain value at the end of a batch. Logs that share a point are identical before it, so state that was derived
 * from the log carries one as its proof.
 */
export interface ChainPoint {
  readonly end: number;
  readonly chain: string;
}
