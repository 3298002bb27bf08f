/**
 * Dates and times. `Date.parse` is unsuitable for input: it accepts 30 February, guesses at non-ISO
 * formats, and switches between UTC and local time depending on the format.
 */
import { lacksUnit, parseDurationMs } from './duration.js';

const rfc3339 = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/i;

const month = String.raw`(?<year>\d{4})-(?<month>\d\d)`;
const time = String.raw`(?<hour>\d\d):(?<minute>\d\d)(?::(?<second>\d\d)(?:[.,](?<fraction>\d+))?)?`;
const zone = String.raw`Z|UTC|GMT|(?<sign>[+-])(?<zoneHour>\d\d)(?::?(?<zoneMinute>\d\d))?`;
const iso8601 = new RegExp(`^${month}(?:-(?<day>\\d\\d)(?:[T ]${time}(?: ?(?:${zone}))?)?)?$`, 'i');

/** Unix milliseconds of an RFC 3339 timestamp, or undefined. Seconds and a zone are required. */
export function parseRfc3339(text: string): number | undefined {
  return rfc3339.test(text) ? parseIsoTime(text) : undefined;
}

/** Unix milliseconds of an ISO 8601 date with an optional time, or undefined. The default zone is UTC. */
export function parseIsoTime(text: string): number | undefined {
  const fields = iso8601.exec(text)?.groups;
  if (fields === undefined) return undefined;
  const field = (name: string, absent = 0): number => Number(fields[name] ?? absent);
  const date = new Date(0);
  date.setUTCFullYear(field('year'), field('month') - 1, field('day', 1));
  // A day or month that does not exist overflows into another month.
  if (date.getUTCMonth() !== field('month') - 1) return undefined;
  if (field('hour') > 23 || field('minute') > 59 || field('second') > 60) return undefined;
  if (field('zoneHour') > 23 || field('zoneMinute') > 59) return undefined;
  const zoneMinutes =
    (fields['sign'] === '-' ? -1 : 1) * (60 * field('zoneHour') + field('zoneMinute'));
  const milliseconds = Number((fields['fraction'] ?? '').padEnd(3, '0').slice(0, 3));
  date.setUTCHours(field('hour'), field('minute') - zoneMinutes, field('second'), milliseconds);
  // A leap second can only be the last second of a UTC day.
  const isMidnight = date.getUTCHours() === 0 && date.getUTCMinutes() === 0;
  return field('second') === 60 && !isMidnight ? undefined : date.getTime();
}

/**
 * Unix milliseconds of an ISO 8601 time, a Unix time in seconds or milliseconds, or a duration before
 * `nowMs`. Undefined for anything else. The duration needs a unit: if 7 days or the year 2026 were read as seconds, a
 * reader would skip entries.
 */
export function parseTimeOrAge(input: string, nowMs: number): number | undefined {
  const text = input.trim();
  if (/^\d{10}(\.\d+)?$/.test(text)) return Math.round(Number(text) * 1000);
  if (/^\d{13}$/.test(text)) return Number(text);
  const basicDate = /^(20\d\d)(0[1-9]|1[0-2])(0[1-9]|[12]\d|3[01])$/.exec(text);
  if (basicDate !== null) return parseIsoTime(basicDate.slice(1).join('-'));
  if (lacksUnit(text)) return undefined;
  const ageMs = parseDurationMs(text);
  return ageMs === undefined ? parseIsoTime(text) : nowMs - ageMs;
}
