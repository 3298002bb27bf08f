/** Faults in schedules. */
import type { Mutation } from './mutation.js';
import { breaks } from './mutation.js';

const once = 'every tick runs once';

export const scheduleMutations: readonly Mutation[] = [
  breaks(once, 'tick-in-gap', 'drops a tick that daylight saving skips', [
    'localMs < changeMs + offsetMs && !this.#isHourly',
    'false',
    'Calendar',
  ]),
  breaks(once, 'tick-repeated', 'runs a fixed time again when daylight saving repeats it', [
    'tickMs >= repeatedUntilMs',
    'true',
    'Calendar',
  ]),
  breaks(once, 'tick-of-two-calendars', 'appends a tick again for each expression that has it', [
    'fromMs < tickMs && tickMs <= untilMs',
    'false',
    'hasAppended',
  ]),
  breaks(
    once,
    'reserved-tick-skipped',
    "lets one instance skip a tick that another's options require",
    ['&& !isKept', '', 'isSuperseded'],
  ),
  breaks(once, 'reservation-overwritten', 'lets a tick overwrite a concurrent reservation', [
    'this.#append({ sequence, ifMatch, producer }, bytes)',
    'this.#append({ sequence, ifMatch }, bytes)',
    'Ticker',
  ]),
  breaks(
    'a stream has one worker at a time',
    'letters-overlap',
    'runs the dead letters of a schedule concurrently',
    ["change.action === 'retry' && isSchedule(group)", 'false', 'resolveFailures'],
  ),
];
