/** Recognizes cron expressions that mean something else in another scheduler, and translates them. */

export interface Misreading {
  readonly reason: string;
  /** What the author may have meant, in our dialect. */
  readonly equivalents: readonly (readonly [expression: string, meaning?: string])[];
}

const weekdays = ['SUN', 'MON', 'TUE', 'WED', 'THU', 'FRI', 'SAT'];
const months = ['JAN', 'FEB', 'MAR', 'APR', 'MAY', 'JUN', 'JUL', 'AUG', 'SEP', 'OCT', 'NOV', 'DEC'];

/** The first and last value of each field, from the second to the year. */
const bounds = [
  ['0', '59'],
  ['0', '59'],
  ['0', '23'],
  ['1', '31'],
  ['JAN', 'DEC'],
  ['SUN', 'SAT'],
  ['1970', '2199'],
] as const;

/** A weekday, as opposed to a step or an ordinal. */
const weekdayNumber = /(?<![/#\d])([0-7])(?!\d)(L?)/g;

const longName = new RegExp(`\\b(${[...weekdays, ...months].join('|')})[A-Z]{1,6}\\b`, 'g');

export function misreadingOf(expression: string): Misreading | undefined {
  const text = expression.trim().toUpperCase();
  const [, zone, rest = ''] = /^\s*(?:CRON_)?TZ=(\S+)\s+(.*)$/.exec(expression) ?? [];
  if (zone !== undefined)
    return { reason: 'the time zone belongs in the option timeZone', equivalents: [[rest]] };
  if (/^(RATE\(|@EVERY\b)/.test(text))
    return { reason: 'intervals are not supported', equivalents: intervalAsCron(text) };
  const wrapped = /^CRON\((.*)\)$/.exec(text)?.[1];
  const fields = (wrapped ?? text).trim().split(/\s+/);
  if (fields.length < 5 || fields.length > 7) return undefined;
  const abbreviated = fields.map((field) => field.replace(longName, abbreviation));
  if (abbreviated.join() !== fields.join())
    return { reason: 'names have three letters', equivalents: [[abbreviated.join(' ')]] };
  if (fields.length === 6) {
    const isEventBridge = wrapped !== undefined || fields[2] === '?' || fields[4] === '?';
    if (isEventBridge || /^\d{4}/.test(fields[5] ?? ''))
      return {
        reason: `${isEventBridge ? 'it is in the format of EventBridge' : 'it ends with a year'}, but six fields begin with the second`,
        equivalents: [[written(withNames(['0', ...fields], isEventBridge ? 1 : 0))]],
      };
  }
  const all = fields.length === 5 ? ['0', ...fields] : fields;
  const mayBeQuartz = fields.length === 7 || (fields.length === 6 && text.includes('?'));
  return (mayBeQuartz ? weekdayNumbers(all) : undefined) ?? bothDays(all) ?? foreignSyntax(all);
}

/** `FRIL` is not a long name, but the last Friday of a month. */
function abbreviation(name: string, short: string): string {
  return name === `${short}L` ? name : short;
}

/** Quartz counts from 1 for Sunday. Spring has the same syntax, and counts from 0. */
function weekdayNumbers(fields: readonly string[]): Misreading | undefined {
  const numbers = [...(fields[5] ?? '').matchAll(weekdayNumber)].map(([, digit]) => digit);
  if (numbers.length === 0 || numbers.includes('0') || fields[5] === '1-7') return undefined;
  return {
    reason: 'weekday 1 is Sunday in Quartz, and Monday in cron and Spring',
    equivalents: [
      [written(withNames(fields, 1)), 'Quartz'],
      [written(withNames(fields, 0)), 'cron'],
    ],
  };
}

/** In POSIX, either day field may match. Vixie cron requires both if one begins with `*`, and Spring always. */
function bothDays(fields: readonly string[]): Misreading | undefined {
  const [, , , day = '', , weekday = ''] = fields;
  if (/^[*?](,|$)/.test(day) || /^([*?](,|$)|\+)/.test(weekday)) return undefined;
  const both = [written(fields.with(5, `+${weekday}`)), 'both'] as const;
  const reason = 'a day can be meant to match both the day of the month and the weekday, or either';
  const [, from, to] = /^(\d+)-(\d+)$/.exec(day) ?? [];
  const isOneWeek = Number(to) - Number(from) === 6;
  if (!isOneWeek && !day.startsWith('*') && !weekday.startsWith('*')) return undefined;
  const days = isOneWeek ? `${from},${Number(from) + 1}-${to}` : day.replace(/^\*/, '1-31');
  const either = fields.with(3, days).with(5, weekday.replace(/^\*/, 'SUN-SAT'));
  return { reason, equivalents: [both, [written(either), 'either']] };
}

function foreignSyntax(fields: readonly string[]): Misreading | undefined {
  if (fields.some((field, index) => field.includes('?') && index !== 3 && index !== 5))
    return {
      reason: '? is allowed only as the day of the month or the weekday',
      equivalents: [[written(fields), 'every value']],
    };
  if (fields.every((field, index) => standard(field, index) === field)) return undefined;
  return {
    reason: 'a step needs * or a range before it, a range must ascend, and L needs a weekday',
    equivalents: [[written(fields)]],
  };
}

function withNames(fields: readonly string[], sunday: 0 | 1): string[] {
  const named = (_: string, digit: string, last: string): string =>
    `${weekdays[(Number(digit) - sunday + 7) % 7]}${last && '#L'}`;
  return fields.with(5, (fields[5] ?? '').replace(weekdayNumber, named));
}

/** The shortest form of six or seven fields. */
function written(given: readonly string[]): string {
  const fields = given.map((field, index) => standard(field.replaceAll('?', '*'), index));
  if (fields[6] === '*') fields.pop();
  return (fields.length === 6 && fields[0] === '0' ? fields.slice(1) : fields).join(' ');
}

/** Rewrites `5/15`, `/15`, `22-2`, and the weekday `L` of Quartz. */
function standard(field: string, index: number): string {
  const [first, last] = bounds[index] ?? bounds[0];
  const valueOf = (text: string): number =>
    months.indexOf(text) + 1 || (weekdays.includes(text) ? weekdays.indexOf(text) : Number(text));
  const rewritten = (item: string): string => {
    if (index === 5 && item === 'L') return last;
    const [, start, step] = /^(\d*|[A-Z]{3})(\/\d+)$/.exec(item) ?? [];
    if (step !== undefined) return start === '' ? `*${step}` : `${start}-${last}${step}`;
    const [, from = '', to = ''] = /^(\w+)-(\w+)$/.exec(item) ?? [];
    if (!(valueOf(from) > valueOf(to)) || to === 'SUN') return item;
    return index === 5 && from === '7' ? `0-${to}` : `${from}-${last},${first}-${to}`;
  };
  return field.split(',').map(rewritten).join(',');
}

/** Only an interval that divides the next larger unit has an equivalent. */
function intervalAsCron(text: string): Misreading['equivalents'] {
  const [, count, unit] = /^(?:RATE\(|@EVERY)\s*(\d+)\s*([SMHD])[A-Z]*\)?$/.exec(text) ?? [];
  const seconds = Number(count) * ({ S: 1, M: 60, H: 3600, D: 86_400 }[unit ?? ''] ?? Number.NaN);
  const every = (unitSeconds: number, perNext: number): string | undefined => {
    const step = seconds / unitSeconds;
    if (!Number.isInteger(step) || step >= perNext || perNext % step !== 0) return undefined;
    return step === 1 ? '*' : `*/${step}`;
  };
  const [second, minute, hour] = [every(1, 60), every(60, 60), every(3600, 24)];
  if (second !== undefined) return [[`${second} * * * * *`]];
  if (minute !== undefined) return [[`${minute} * * * *`]];
  if (hour !== undefined) return [[`0 ${hour} * * *`]];
  return seconds === 86_400 ? [['0 0 * * *']] : [];
}
