/**
 * Which ticks of a schedule have been appended. The record is the sequence of its stream, so it changes atomically with
 * each tick. During a deployment several calendars apply, and each has its own progress.
 *
 * The sequence is `TIME HEX`. TIME is that of the newest tick, plus a millisecond for each change since then. HEX is
 * the progress as JSON, followed by the digest of the writer's calendar. A record of release 0.3.0 has only the digest.
 */
import { Calendar } from './calendar.js';

/** The calendars that were used last are kept. */
const calendarsMax = 4;

const digestLength = 16;

export interface Progress {
  readonly calendar: Calendar;
  /** Every tick after `fromMs` and up to `untilMs` has been appended. */
  readonly fromMs: number;
  readonly untilMs: number;
  /** An instance with `missed: 'all'` needs the ticks up to this time, so the others must not skip them. */
  readonly keepUntilMs: number;
}

export interface TickRecord {
  readonly timeMs: number;
  readonly digest: string;
  /** Empty if release 0.3.0 wrote the record. */
  readonly progress: readonly Progress[];
}

type Stored = [expression: string, timeZone: string, from: number, until: number, keep: number];

/** Undefined if the sequence is not a record. `own` need not be parsed again. */
export function readRecord(sequence: string | undefined, own: Calendar): TickRecord | undefined {
  const [, time = '', hex = ''] = /^(\S+Z) ([\da-f]+)$/.exec(sequence ?? '') ?? [];
  const timeMs = Date.parse(time);
  if (Number.isNaN(timeMs)) return undefined;
  const json = Buffer.from(hex.slice(0, -digestLength), 'hex').toString();
  return { timeMs, digest: hex.slice(-digestLength), progress: progressIn(json, own) };
}

/** The calendars of the record that each calendar has read last. Parsing one costs far more than a tick. */
const lastRead = new WeakMap<Calendar, readonly Calendar[]>();

function progressIn(json: string, own: Calendar): Progress[] {
  const parsed = [own, ...(lastRead.get(own) ?? [])];
  const read = ([expression, zone, fromMs, untilMs, keepUntilMs]: Stored): Progress[] => {
    const known = parsed.find((each) => each.expression === expression && each.timeZone === zone);
    // Another release of Node.js may know more zones.
    const calendar = known ?? attempt(() => new Calendar(expression, zone));
    return calendar === undefined ? [] : [{ calendar, fromMs, untilMs, keepUntilMs }];
  };
  const progress = attempt(() => (JSON.parse(json) as Stored[]).flatMap(read)) ?? [];
  lastRead.set(
    own,
    progress.map(({ calendar }) => calendar),
  );
  return progress;
}

function attempt<Value>(work: () => Value): Value | undefined {
  try {
    return work();
  } catch {
    return undefined;
  }
}

export function writeRecord(timeMs: number, own: Progress, others: readonly Progress[]): string {
  const stored = [own, ...others]
    .slice(0, calendarsMax)
    .map(({ calendar, fromMs, untilMs, keepUntilMs }): Stored => {
      return [calendar.expression, calendar.timeZone, fromMs, untilMs, keepUntilMs];
    });
  const hex = Buffer.from(JSON.stringify(stored)).toString('hex');
  return `${new Date(timeMs).toISOString()} ${hex}${own.calendar.digest}`;
}

export function hasAppended({ calendar, fromMs, untilMs }: Progress, tickMs: number): boolean {
  return fromMs < tickMs && tickMs <= untilMs && calendar.has(tickMs);
}

/** Whether an instance with `missed: 'latest'` may skip the tick in favor of a newer one. */
export function isSuperseded({ timeMs, progress }: TickRecord, tickMs: number): boolean {
  const isKept = progress.some(
    ({ calendar, keepUntilMs }) => tickMs <= keepUntilMs && calendar.has(tickMs),
  );
  return timeMs >= tickMs + 1000 && !isKept;
}
