/** The offsets of a time zone from UTC. All times are whole seconds. */
import { shown } from '../../common/option-types.js';
import { invalid } from '../api/call-arguments.js';

/** These names of three letters are unambiguous. `Intl` accepts more: its BST is in Bangladesh, and its EST has no summer time. */
const plainNames = /^(UTC|UCT|GMT|[CEMW]ET|PRC|RO[CK])$/i;

export class TimeZone {
  readonly #name: string;
  readonly #format: Intl.DateTimeFormat;

  /** Throws INVALID_ARGUMENT. */
  constructor(name: string) {
    this.#name = name;
    try {
      this.#format = new Intl.DateTimeFormat('en', { timeZone: name, timeZoneName: 'longOffset' });
    } catch {
      throw invalid(`unknown time zone ${shown(name)}; use an IANA name such as 'Europe/Berlin'`);
    }
  }

  objection(): Error | undefined {
    if (!/^[a-z]{3}$/i.test(this.#name) || plainNames.test(this.#name)) return undefined;
    return invalid(
      `time zone ${shown(this.#name)} is ambiguous; use an IANA name such as 'America/New_York'`,
    );
  }

  offsetMs(timeMs: number): number {
    const [, sign, hours = 0, minutes = 0] =
      /GMT(.)(\d+):(\d+)/.exec(this.#format.format(timeMs)) ?? [];
    return (sign === '+' ? 1 : -1) * (60 * Number(hours) + Number(minutes)) * 60_000;
  }

  /** The first time of a new offset, after `fromMs` and up to `toMs`. There must be at most one. */
  changeBetween(fromMs: number, toMs: number): number | undefined {
    const offsetMs = this.offsetMs(fromMs);
    if (this.offsetMs(toMs) === offsetMs) return undefined;
    let [low, high] = [fromMs / 1000, toMs / 1000];
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (this.offsetMs(1000 * middle) === offsetMs) low = middle;
      else high = middle;
    }
    return 1000 * high;
  }
}
