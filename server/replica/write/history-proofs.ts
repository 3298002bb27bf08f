/** The leader's side of positions: it checks those in `expect`, and finds the proof of a batch that is appended again. */
import type { Chain } from '../../../proto/batch.js';
import { LogLogError } from '../../../proto/errors.js';
import {
  foreignPosition,
  hasProof,
  lostPosition,
  noProof,
  offsetOfPosition,
  proofOf,
} from '../../../proto/position.js';
import type { Store } from '../store.js';

/** Resolves to the chain value of the batch that ends at the offset; undefined if this node no longer has it. */
export type ChainLookup = (end: number) => Promise<Chain | undefined>;

/** The chain value of the last entries of an earlier release, which the state of the log lacks. */
interface OldEntries {
  /** The chain value of `dataPoint` when the lookup began. It identifies the history. */
  readonly history: Chain;
  result?: { readonly chain: Chain | undefined };
}

export class HistoryProofs {
  readonly #logId: string;
  readonly #store: Pick<Store, 'tip'>;
  readonly #lookUp: ChainLookup;
  #old: OldEntries | undefined;

  constructor(logId: string, store: Pick<Store, 'tip'>, lookUp: ChainLookup) {
    this.#logId = logId;
    this.#store = store;
    this.#lookUp = lookUp;
  }

  /** Never rejects: the entries are in the log even if their header cannot be read. */
  async proofAt(end: number): Promise<string> {
    const chain = await this.#lookUp(end).catch(() => undefined);
    return chain === undefined ? noProof : proofOf(chain);
  }

  /** Why an append that expects this position is rejected. Call `delayOf` first. */
  conflictOf(position: string): LogLogError | undefined {
    const foreign = foreignPosition(position, this.#logId);
    if (foreign !== undefined) return foreign;
    const { dataEnd, dataPoint } = this.#store.tip;
    const offset = offsetOfPosition(position);
    if (offset < dataEnd) return laterEntries(position, dataEnd);
    if (offset === 0) return undefined;
    if (offset > dataPoint.end) return lostPosition(position);
    const old = offset === dataEnd ? this.#old?.result?.chain : undefined;
    const chain = offset === dataPoint.end ? dataPoint.chain : old;
    if (chain !== undefined) return hasProof(position, chain) ? undefined : lostPosition(position);
    const reason = `the log cannot confirm position ${position}; take the current one from end()`;
    return new LogLogError('CONDITION_FAILED', reason, { end: dataEnd });
  }

  /** Returns a retryable error while the proof of the position is being read. */
  delayOf(position: string): LogLogError | undefined {
    const { dataEnd, dataPoint } = this.#store.tip;
    const offset = offsetOfPosition(position);
    if (offset === 0 || offset !== dataEnd || offset === dataPoint.end) return undefined;
    if (this.#old?.history !== dataPoint.chain) {
      const old: OldEntries = { history: dataPoint.chain };
      this.#old = old;
      this.#lookUp(dataEnd).then(
        (chain) => (old.result = { chain }),
        () => (this.#old = undefined),
      );
    }
    if (this.#old.result !== undefined) return undefined;
    return new LogLogError('UNAVAILABLE', `the leader is still verifying position ${position}`);
  }
}

export function laterEntries(expected: number | string, dataEnd: number): LogLogError {
  const reason = `expected no entries after ${expected}, but the last ones end at ${dataEnd}`;
  return new LogLogError('CONDITION_FAILED', reason, { end: dataEnd });
}
