/**
 * Machine version 4: time without a leader does not count against a lease. The log shows a change of leader as a new
 * term, so the time between the last command of one term and the first of the next is an outage. A lease records the
 * total of the outages when it is renewed, and a command that finds it expired first extends it by those since then.
 *
 * In an idle log this would overestimate. The sweeper therefore submits a command when a term begins, about every second
 * while a lease is running, and when its node stops. A log that has never had a lease records nothing.
 */
import type { KeyValues } from '../../machine/store/key-values.js';
import { rawOf } from '../../machine/store/key-values.js';

const outagesKey = 'outages';

/** How often `lastMs` is written. An outage appears up to this much longer. */
const resolutionMs = 100;

interface Outages {
  /** The term and time of the last command. */
  readonly term: number;
  readonly lastMs: number;
  readonly totalMs: number;
}

function outagesIn(store: KeyValues): Outages | undefined {
  return rawOf(store).shared<Outages>(outagesKey)?.value;
}

/** Precedes the work of a command. */
export function noteTerm(store: KeyValues, term: number, timeMs: number, hasLease: boolean): void {
  const last = outagesIn(store);
  if (last === undefined ? !hasLease : last.term === term && timeMs - last.lastMs < resolutionMs)
    return;
  const outageMs = last === undefined || last.term === term ? 0 : timeMs - last.lastMs;
  const totalMs = (last?.totalMs ?? 0) + outageMs;
  store.set(outagesKey, { term, lastMs: timeMs, totalMs } satisfies Outages);
}

/** Whether a term has begun whose outage no command has ended yet. */
export function isOutageOpen(store: KeyValues, term: number): boolean {
  return (outagesIn(store)?.term ?? term) < term;
}

/** The time from which the end of this term would count as an outage. Undefined if no command of the term has noted it. */
export function countedUntilMs(store: KeyValues, term: number): number | undefined {
  const last = outagesIn(store);
  return last?.term === term ? last.lastMs : undefined;
}

/** What a lease records. Undefined before the first outage, and so in every earlier version. */
export function outagesMs(store: KeyValues): number | undefined {
  return outagesIn(store)?.totalMs || undefined;
}

/** The end of a lease, extended by the outages since it recorded `recordedMs`. */
export function extendedEndMs(store: KeyValues, endMs: number, recordedMs = 0): number {
  return endMs + (outagesMs(store) ?? 0) - recordedMs;
}
