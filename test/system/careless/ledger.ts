/** What the careless host's processes were told, and which of it the named cluster must still have. */
export type Kind = 'key' | 'stream' | 'shard';

export interface Write {
  readonly kind: Kind;
  readonly value: string;
  readonly writer: string;
}

interface Holding {
  readonly holder: string;
  readonly fromMs: number;
  readonly toMs: number;
  readonly isRevoked: () => boolean;
}

export class Ledger {
  /** Broken invariants. */
  readonly violations: string[] = [];
  acknowledged = 0;
  grants = 0;
  #required: Write[] = [];
  #holdings: Holding[] = [];
  /** Counts the steps that discard data. A call that overlaps one may belong to the discarded data. */
  #history = 0;
  #isDiscarding = false;

  /** Call it before a write. The result records its acknowledgement. */
  begin(write: Write): () => void {
    const [history, overlaps] = [this.#history, this.#isDiscarding];
    return () => {
      this.acknowledged += 1;
      if (!overlaps && history === this.#history) this.#required.push(write);
    };
  }

  /** Call it before a request for the lock. The result records the time for which the holder has certainly had it. */
  beginLock(): (holding: Holding) => void {
    const [history, overlaps] = [this.#history, this.#isDiscarding];
    return (holding) => {
      this.grants += 1;
      if (!overlaps && history === this.#history) this.#holdings.push(holding);
    };
  }

  /** The writes that a copy of the data has if it is taken from now on. */
  get required(): readonly Write[] {
    return [...this.#required];
  }

  /** Runs a step after which, according to the manual, only the writes in `kept` remain. */
  async discard(kept: readonly Write[], step: () => Promise<unknown>): Promise<void> {
    this.checkLocks();
    [this.#history, this.#isDiscarding] = [this.#history + 1, true];
    await step();
    [this.#required, this.#holdings, this.#isDiscarding] = [[...kept], [], false];
  }

  checkStored(where: string, required: readonly Write[], stored: Record<Kind, string[]>): void {
    for (const [kind, values] of Object.entries(stored)) {
      const present = new Set(values);
      if (present.size < values.length) this.violations.push(`${where} has a ${kind} write twice`);
      const lost = required.filter((write) => write.kind === kind && !present.has(write.value));
      if (lost[0] === undefined) continue;
      const first = `${lost[0].value} of ${lost[0].writer}`;
      this.violations.push(
        `${where} lacks ${lost.length} acknowledged ${kind} writes, such as ${first}`,
      );
    }
  }

  checkLocks(): void {
    const holdings = this.#holdings.filter(({ isRevoked }) => !isRevoked());
    holdings.sort((one, other) => one.fromMs - other.fromMs);
    for (const [index, later] of holdings.entries()) {
      const earlier = holdings[index - 1];
      if (earlier !== undefined && later.fromMs < earlier.toMs)
        this.violations.push(`${earlier.holder} and ${later.holder} have held the lock together`);
    }
  }
}
