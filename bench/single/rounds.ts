/** Lets systems take turns, and prints their costs side by side. */
import { median, pairedRatio, ratioText } from '../ratio.js';
import { table } from '../report.js';
import { rotated } from '../run.js';

export const current = 'this checkout';

/** Costs by the title of their row. Lower is better. */
export type Costs = Readonly<Record<string, number>>;

export class Rounds {
  readonly #count: number;
  readonly #signal: AbortSignal;
  /** The costs of each round, by row and by system. */
  readonly #rows = new Map<string, Map<string, number[]>>();

  constructor(count: number, signal: AbortSignal) {
    this.#count = count;
    this.#signal = signal;
  }

  /** Gives each system one turn per round, in a rotating order. */
  async run<System>(
    systems: ReadonlyMap<string, System>,
    turn: (system: System, round: number) => Promise<Costs>,
  ): Promise<void> {
    for (let round = 0; round < this.#count; round += 1) {
      for (const [name, system] of rotated([...systems], round)) {
        this.#signal.throwIfAborted();
        for (const [title, cost] of Object.entries(await turn(system, round))) {
          const row = this.#rows.get(title) ?? new Map<string, number[]>();
          this.#rows.set(title, row.set(name, [...(row.get(name) ?? []), cost]));
        }
      }
    }
  }

  /** Medians. Each other system also has its cost divided by that of this checkout. */
  get markdown(): string[] {
    const names = new Set([current, ...[...this.#rows.values()].flatMap((row) => [...row.keys()])]);
    const rows = [...this.#rows].map(([title, row]) => {
      const cells = [...names].map((name) => {
        const costs = row.get(name);
        if (costs === undefined) return '–';
        const figure = Number(median(costs).toPrecision(3)).toLocaleString('en');
        return name === current
          ? figure
          : `${figure}; ${ratioText(pairedRatio(costs, row.get(current) ?? []))}`;
      });
      return [title, ...cells];
    });
    return table([['workload', ...names], ...rows]);
  }
}
