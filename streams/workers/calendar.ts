/**
 * The ticks of a cron expression in a time zone. They depend on neither the host's zone nor its clock. The library
 * finds the matching local times, and this file maps them to instants, because the library drops or doubles some
 * of them when the zone's offset changes.
 */
import { createHash } from 'node:crypto';
import { Cron } from 'croner';
import { shown } from '../../common/option-types.js';
import { invalid } from '../api/call-arguments.js';
import type { Misreading } from './cron-dialects.js';
import { misreadingOf } from './cron-dialects.js';
import { TimeZone } from './time-zone.js';

const expressionLengthMax = 256;

/** Calendars that alternate this often without a common tick are taken to have none. */
const sharedStepsMax = 200;
const secondMs = 1000;

/** No zone changes its offset twice within this time, or by more. */
const dayMs = 86_400_000;

export class Calendar {
  readonly expression: string;
  readonly timeZone: string;
  /** Differs between expressions and zones. */
  readonly digest: string;
  readonly #cron: Cron;
  readonly #zone: TimeZone;
  /** Such an expression ignores skipped times. */
  readonly #isHourly: boolean;
  /** Such an expression also ticks in the second pass through repeated times. */
  readonly #isInterval: boolean;

  /** Throws INVALID_ARGUMENT if the expression or the zone cannot be parsed. See also `objection`. */
  constructor(expression: string, timeZone: string) {
    if (typeof expression !== 'string' || expression.length > expressionLengthMax)
      throw refusal(expression, unparsable);
    this.#zone = new TimeZone(timeZone);
    const parsed = parse(expression);
    if (typeof parsed === 'string') throw refusal(expression, misreadingOf(expression) ?? parsed);
    this.#cron = parsed;
    this.expression = expression;
    this.timeZone = timeZone;
    this.digest = createHash('sha256')
      .update(`${timeZone} ${expression}`)
      .digest('hex')
      .slice(0, 16);
    const fields = expression.trim().split(/\s+/);
    const [minute = '0', hour] = fields.length > 5 ? fields.slice(1) : fields;
    this.#isHourly =
      hour === undefined
        ? /^@hourly$/i.test(minute)
        : new Cron(`0 ${hour} * * *`, { utcOffset: 0 })
            .nextRuns(24, new Date(-1))[23]
            ?.getTime() ===
          (23 * dayMs) / 24;
    this.#isInterval = this.#isHourly || /[*/?]/.test(minute);
  }

  /** The reason to refuse a new schedule with this calendar: it is ambiguous, or has no tick after `nowMs`. */
  objection(nowMs: number): Error | undefined {
    const reason =
      misreadingOf(this.expression) ??
      (this.next(nowMs) === Infinity ? 'no future date matches it' : undefined);
    return reason === undefined ? this.#zone.objection() : refusal(this.expression, reason);
  }

  /** The first tick after a time; Infinity if there is none. */
  next(afterMs: number): number {
    let fromMs = Math.floor(afterMs / secondMs) * secondMs;
    let offsetMs = this.#zone.offsetMs(fromMs);
    // `offsetMs` applies just after `fromMs`.
    for (let knownMs = fromMs; ;) {
      const localMs = this.#cron.nextRun(new Date(fromMs + offsetMs))?.getTime() ?? Infinity;
      const tickMs = localMs - offsetMs;
      const changeMs = this.#zone.changeBetween(knownMs, Math.min(tickMs, knownMs + dayMs));
      if (changeMs !== undefined) {
        offsetMs = this.#zone.offsetMs(changeMs);
        if (localMs < changeMs + offsetMs && !this.#isHourly) return changeMs;
        [fromMs, knownMs] = [changeMs - secondMs, changeMs];
        continue;
      }
      if (tickMs === Infinity) return tickMs;
      if (tickMs > knownMs + dayMs) fromMs = Math.max(knownMs + dayMs, tickMs - dayMs);
      else {
        const repeatedUntilMs = this.#isInterval ? -Infinity : this.#repeatedUntil(tickMs);
        if (tickMs >= repeatedUntilMs) return tickMs;
        fromMs = repeatedUntilMs - secondMs;
      }
      knownMs = fromMs;
      offsetMs = this.#zone.offsetMs(fromMs);
    }
  }

  has(timeMs: number): boolean {
    return this.next(timeMs - 1) === timeMs;
  }

  /** The first tick of both calendars after `afterMs` and up to `untilMs`. Undefined also if the search takes too long. */
  firstShared(other: Calendar, afterMs: number, untilMs: number): number | undefined {
    let tickMs = this.next(afterMs);
    for (let step = 0; step < sharedStepsMax && tickMs <= untilMs; step += 1) {
      const otherMs = other.next(tickMs - 1);
      if (otherMs === tickMs) return tickMs;
      tickMs = otherMs > untilMs ? otherMs : this.next(otherMs - 1);
    }
    return undefined;
  }

  /** The last tick up to `untilMs`, given one of them. It bisects, because an outage can cover millions of ticks. */
  latest(tickMs: number, untilMs: number): number {
    let found = tickMs;
    for (let endMs = untilMs; found < endMs && this.next(found) <= untilMs;) {
      const middleMs = Math.floor((found + endMs) / 2);
      const next = this.next(middleMs);
      if (next <= untilMs) found = next;
      else endMs = middleMs;
    }
    return found;
  }

  /** The end of the second pass, if the clocks were set back in the day before `timeMs`. */
  #repeatedUntil(timeMs: number): number {
    const zone = this.#zone;
    const changeMs = zone.changeBetween(timeMs - dayMs, timeMs);
    if (changeMs === undefined) return -Infinity;
    return changeMs + zone.offsetMs(changeMs - secondMs) - zone.offsetMs(changeMs);
  }
}

const unparsable = `expected five to seven fields of integers, names and operators, in at most ${expressionLengthMax} characters`;

/** Returns the reason if that fails. */
function parse(expression: string): Cron | string {
  // The library would read text with a colon as a date.
  if (!/^[\w\s*/,#@?+-]*$/.test(expression)) return unparsable;
  try {
    return new Cron(expression, { utcOffset: 0 });
  } catch (error) {
    return (error as Error).message.replace(/^CronPattern: |\.$/g, '');
  }
}

function refusal(expression: unknown, cause: Misreading | string): Error {
  const { reason, equivalents = [] } = typeof cause === 'string' ? { reason: cause } : cause;
  const choices = equivalents
    .filter(([each]) => typeof parse(each) !== 'string' && misreadingOf(each) === undefined)
    .map(([each, meaning]) => `${shown(each)}${meaning === undefined ? '' : ` (${meaning})`}`);
  const remedy =
    choices.length > 0
      ? `use ${choices.join(' or ')}`
      : "for example, '30 2 * * *' is 02:30 every day";
  return invalid(`invalid cron expression ${shown(expression)}: ${reason}; ${remedy}`);
}
