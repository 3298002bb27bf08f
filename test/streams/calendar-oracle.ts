/**
 * A second implementation of schedules' calendars, which shares no code with the first. It reads the local clock of
 * every minute from `Intl`, and compares it with sets of values. Expressions are generated together with those sets.
 */
import { fc } from '../support/seeds.js';

const minuteMs = 60_000;
export const hourMs = 60 * minuteMs;
export const dayMs = 24 * hourMs;

interface Field {
  readonly text: string;
  readonly values: readonly number[];
}

export type Fields = readonly [
  minute: Field,
  hour: Field,
  day: Field,
  month: Field,
  weekday: Field,
];

function field(
  min: number,
  max: number,
  likely: readonly number[],
  names = '',
): fc.Arbitrary<Field> {
  const value = fc.oneof(fc.constantFrom(...likely), fc.integer({ min, max }));
  const ends = fc.tuple(value, value).map((pair) => pair.toSorted((a, b) => a - b));
  const step = fc.integer({ min: 2, max: Math.ceil(max / 2) });
  const span = (text: string, from = min, to = max, by = 1): Field => ({
    text,
    values: Array.from({ length: Math.floor((to - from) / by) + 1 }, (_, i) => from + i * by),
  });
  const item = fc.oneof(
    value.map((one) => span(`${one}`, one, one)),
    value.map((one) => span(names.split(' ')[one - min] || `${one}`, one, one)),
    ends.map(([from, to]) => span(`${from}-${to}`, from, to)),
    fc.tuple(ends, step).map(([[from, to], by]) => span(`${from}-${to}/${by}`, from, to, by)),
  );
  const list = fc.array(item, { minLength: 1, maxLength: 3 }).map((items) => ({
    text: items.map(({ text }) => text).join(),
    values: items.flatMap(({ values }) => values),
  }));
  return fc.oneof(
    { weight: 4, arbitrary: list },
    fc.constant(span('*')),
    step.map((by) => span(`*/${by}`, min, max, by)),
  );
}

const every: Field = { text: '*', values: Array.from({ length: 32 }, (_, i) => i) };
const minutes = field(0, 59, [0, 15, 30, 45, 59]);
const hours = field(0, 23, [0, 1, 2, 3, 23]);
const weekdays = field(0, 7, [0, 6, 7], 'SUN MON tue WED THU FRI SAT');
const months = field(1, 12, [2, 3, 10], 'JAN FEB mar APR MAY JUN JUL AUG SEP OCT NOV DEC');
const orEvery = (given: fc.Arbitrary<Field>) => fc.oneof(given, fc.constant(every));

/** Expressions that tick on most days. */
export const timesOfDay: fc.Arbitrary<Fields> = fc.tuple(
  minutes,
  hours,
  fc.constant(every),
  fc.constant(every),
  fc.oneof({ weight: 4, arbitrary: fc.constant(every) }, weekdays),
);

/** Expressions with one tick, at a whole hour, on some days. */
export const daysOfYear: fc.Arbitrary<Fields> = fc.tuple(
  fc.constant({ text: '0', values: [0] }),
  fc.constantFrom(0, 1, 2, 3, 23).map((hour) => ({ text: `${hour}`, values: [hour] })),
  orEvery(field(1, 31, [1, 28, 29, 30, 31])),
  orEvery(months),
  orEvery(weekdays),
);

/** What the zone's clock shows at each instant, as if that were UTC. */
export function localClock(timeZone: string): (timeMs: number) => number {
  const format = new Intl.DateTimeFormat('sv', {
    timeZone,
    dateStyle: 'short',
    timeStyle: 'short',
  });
  return (timeMs) => Date.parse(`${format.format(timeMs).replace(' ', 'T')}Z`);
}

/** Consecutive readings of a clock. */
export interface Readings {
  readonly zone: string;
  readonly fromMs: number;
  readonly toMs: number;
  readonly stepMs: number;
  readonly localMs: readonly number[];
}

export function readingsOf(
  zone: string,
  fromMs: number,
  toMs: number,
  stepMs = minuteMs,
): Readings {
  const clock = localClock(zone);
  const length = (toMs - fromMs) / stepMs + 1;
  const localMs = Array.from({ length }, (_, i) => clock(fromMs + i * stepMs));
  return { zone, fromMs, toMs, stepMs, localMs };
}

function matches([minute, hour, day, month, weekday]: Fields, localMs: number): boolean {
  const date = new Date(localMs);
  if (!minute.values.includes(date.getUTCMinutes()) || !hour.values.includes(date.getUTCHours()))
    return false;
  const isDay = day.values.includes(date.getUTCDate());
  const isWeekday = weekday.values.some((each) => each % 7 === date.getUTCDay());
  const isEither = day.text !== '*' && weekday.text !== '*';
  return (
    month.values.includes(date.getUTCMonth() + 1) &&
    (isEither ? isDay || isWeekday : isDay && isWeekday)
  );
}

/** The ticks after the first reading, by the rules of the guide. */
export function expectedTicks(fields: Fields, { fromMs, stepMs, localMs }: Readings): number[] {
  const isHourly = new Set(fields[1].values).size === 24;
  const isInterval = isHourly || /[*/]/.test(fields[0].text);
  const ticks: number[] = [];
  let highestMs = localMs[0] ?? 0;
  for (const [index, nowMs] of localMs.entries()) {
    let isTick = (nowMs > highestMs || isInterval) && matches(fields, nowMs);
    for (let skippedMs = highestMs + stepMs; skippedMs < nowMs; skippedMs += stepMs)
      isTick ||= !isHourly && matches(fields, skippedMs);
    if (isTick && index > 0) ticks.push(fromMs + index * stepMs);
    highestMs = Math.max(highestMs, nowMs);
  }
  return ticks;
}
