/** The meaning of cron expressions: across changes of a zone's offset, and in the dialects of other schedulers. */
import assert from 'node:assert/strict';
import t from 'tap';
import { Calendar } from '../../../streams/workers/calendar.js';
import { fc, runs } from '../../support/seeds.js';
import type { Fields, Readings } from '../../streams/calendar-oracle.js';
import {
  dayMs,
  daysOfYear,
  expectedTicks,
  hourMs,
  localClock,
  readingsOf,
  timesOfDay,
} from '../../streams/calendar-oracle.js';

function ticksOf(cron: string, zone: string, from: string, count: number): string[] {
  let timeMs = Date.parse(from);
  const calendar = new Calendar(cron, zone);
  return Array.from({ length: count }, () =>
    new Date((timeMs = calendar.next(timeMs))).toISOString().slice(5, 16),
  );
}

t.test(
  'a skipped time runs when the gap ends, a repeated one once, and intervals continue',
  async (t) => {
    const berlin = (cron: string, from: string, count: number) =>
      ticksOf(cron, 'Europe/Berlin', from, count);
    t.same(berlin('30 2 * * *', '2027-03-27T00:00Z', 3), [
      '03-27T01:30',
      '03-28T01:00',
      '03-29T00:30',
    ]);
    t.same(berlin('30 2 * * *', '2027-10-30T00:00Z', 3), [
      '10-30T00:30',
      '10-31T00:30',
      '11-01T01:30',
    ]);
    t.same(berlin('30 2 * * *', '2027-10-31T01:10Z', 1), ['11-01T01:30']);
    t.same(berlin('0 * * * *', '2027-10-30T23:30Z', 3), [
      '10-31T00:00',
      '10-31T01:00',
      '10-31T02:00',
    ]);
    t.same(berlin('0 * * * *', '2027-03-27T23:30Z', 3), [
      '03-28T00:00',
      '03-28T01:00',
      '03-28T02:00',
    ]);
    t.same(ticksOf('0 0 * * *', 'America/Santiago', '2027-09-03T12:00Z', 3), [
      '09-04T04:00',
      '09-05T04:00',
      '09-06T03:00',
    ]);
  },
);

t.test('the latest missed tick is the last of them all', async (t) => {
  const crons = fc.constantFrom('30 2 * * *', '*/20 1-3 * * *', '0 * * * *', '15,45 2 * * 0');
  const changes = fc.constantFrom('2027-03-27T20:00Z', '2027-10-30T20:00Z');
  const property = fc.property(crons, changes, fc.nat(12 * 3_600_000), (cron, from, lengthMs) => {
    const calendar = new Calendar(cron, 'Europe/Berlin');
    const first = calendar.next(Date.parse(from) - 86_400_000);
    const untilMs = Math.max(first, Date.parse(from) + lengthMs);
    let last = first;
    while (calendar.next(last) <= untilMs) last = calendar.next(last);
    return calendar.latest(first, untilMs) === last;
  });
  t.doesNotThrow(() => fc.assert(property, { numRuns: 60 }));
});

t.test('lists, ranges and steps of fixed times run once in both nights', async (t) => {
  for (const cron of ['30 2,14 * * *', '30 2-2 * * *', '30 2-23/12 * * *', '0,30 30 2 * * *'])
    t.same(ticksOf(cron, 'Europe/Berlin', '2027-03-27T20:00Z', 1), ['03-28T01:00'], cron);
  t.same(ticksOf('0,30 2 * * *', 'Europe/Berlin', '2027-10-30T20:00Z', 3), [
    '10-31T00:00',
    '10-31T00:30',
    '11-01T01:00',
  ]);
  t.same(ticksOf('30 23 * * *', 'America/Nuuk', '2027-03-27T12:00Z', 1), ['03-28T01:00']);
  t.same(ticksOf('@hourly', 'Europe/Berlin', '2027-10-30T23:30Z', 2), [
    '10-31T00:00',
    '10-31T01:00',
  ]);
});

function compare(fields: Fields, readings: Readings, probe: number): void {
  const { zone, fromMs, toMs } = readings;
  const cron = fields.map(({ text }) => text).join(' ');
  const calendar = new Calendar(cron, zone);
  // Refused as ambiguous.
  if (calendar.objection(fromMs)?.message.includes('both')) return;
  const expected = expectedTicks(fields, readings);
  const ticks: number[] = [];
  for (let timeMs = calendar.next(fromMs); timeMs <= toMs; timeMs = calendar.next(timeMs))
    ticks.push(timeMs);
  const label = `${cron} in ${zone} after ${new Date(fromMs).toISOString()}`;
  assert.deepEqual(ticks, expected, label);
  const afterMs = fromMs + (probe % (toMs - fromMs));
  const nextMs = expected.find((timeMs) => timeMs > afterMs);
  if (nextMs !== undefined) assert.equal(calendar.next(afterMs), nextMs, `${label}: ${afterMs}`);
}

/** The hours around every distinct change of an offset in a year. Zones that change alike are represented by one. */
function transitionsIn(year: number): Readings[] {
  const found = new Map<string, Readings>();
  for (const zone of Intl.supportedValuesOf('timeZone')) {
    const clock = localClock(zone);
    const offsetMs = (timeMs: number): number => clock(timeMs) - timeMs;
    const spanMs = 512 * hourMs;
    for (let startMs = Date.UTC(year, 0); startMs < Date.UTC(year + 1, 0); startMs += spanMs) {
      const [before, after] = [offsetMs(startMs), offsetMs(startMs + spanMs)];
      if (before === after) continue;
      let lastMs = startMs;
      for (let stepMs = spanMs / 2; stepMs >= hourMs; stepMs /= 2)
        if (offsetMs(lastMs + stepMs) === before) lastMs += stepMs;
      const key = `${lastMs} ${before} ${after}`;
      if (!found.has(key))
        found.set(key, readingsOf(zone, lastMs - 4 * hourMs, lastMs + 6 * hourMs));
    }
  }
  return [...found.values()];
}

t.test('ticks agree with a brute-force calendar at the transitions of all zones', async (t) => {
  // Samoa skipped 30 December 2011.
  const samoa = readingsOf('Pacific/Apia', Date.UTC(2011, 11, 30), Date.UTC(2011, 11, 31));
  const transitions = [...transitionsIn(2027), samoa];
  t.ok(transitions.length > 40, `${transitions.length} transitions`);
  for (const readings of transitions)
    fc.assert(
      fc.property(timesOfDay, fc.nat(), (fields, probe) => compare(fields, readings, probe)),
      { numRuns: runs(10, 200) },
    );
});

t.test('days agree with a brute-force calendar over a leap year', async (t) => {
  const years = ['Europe/Berlin', 'America/Santiago', 'America/Havana'].map((zone) =>
    readingsOf(zone, Date.UTC(2028, 0), Date.UTC(2028, 0) + 366 * dayMs, hourMs),
  );
  const property = fc.property(daysOfYear, fc.nat(2), fc.maxSafeNat(), (fields, index, probe) =>
    compare(fields, years[index] ?? assert.fail(), probe),
  );
  t.doesNotThrow(() => fc.assert(property, { numRuns: runs(40, 500) }));
});

function refusalOf(cron: string, zone = 'UTC'): string | undefined {
  try {
    return new Calendar(cron, zone).objection(Date.UTC(2027, 0))?.message;
  } catch (error) {
    return (error as Error).message;
  }
}

t.test('an expression of another dialect is refused with its equivalent', async (t) => {
  const cases = {
    '0 12 * * ? *': "'0 12 * * *'",
    'cron(0/15 8-17 ? * 2-6 *)': "'0-59/15 8-17 * * MON-FRI'",
    '15 10 ? * 6L 2027-2030': "'0 15 10 * * FRI#L 2027-2030'",
    '0 9 ? * 2#1 *': "'0 9 * * MON#1'",
    '0/10 20-2 ? * FRI-MON *': "'0-59/10 20-23,0-2 * * FRI-SAT,SUN-MON'",
    '0 18 L * ? *': "'0 18 L * *'",
    '0 12 * * 1 2030': "'0 0 12 * * MON 2030'",
    '0 0 12 ? * 2': "'0 12 * * MON' (Quartz) or '0 12 * * TUE' (cron)",
    '30 0 12 ? * 1,7 *': "'30 0 12 * * SUN,SAT' (Quartz) or '30 0 12 * * MON,SUN' (cron)",
    '0 0 12 ? * 2-6/2': "'0 12 * * MON-FRI/2' (Quartz) or '0 12 * * TUE-SAT/2' (cron)",
    '0 0 12 ? * L': "'0 12 * * SAT'",
    '0 0 12 1/5 * ?': "'0 12 1-31/5 * *'",
    '0 0 * NOV-FEB *': "'0 0 * NOV-DEC,JAN-FEB *'",
    '? 3 * * *': "'* 3 * * *' (every value)",
    '0 9 1-7 * MON': "'0 9 1-7 * +MON' (both) or '0 9 1,2-7 * MON' (either)",
    '0 9 */2 * MON': "'0 9 */2 * +MON' (both) or '0 9 1-31/2 * MON' (either)",
    '0 9 15 * */2': "'0 9 15 * +*/2' (both) or '0 9 15 * SUN-SAT/2' (either)",
    'rate(5 minutes)': "'*/5 * * * *'",
    'rate(1 day)': "'0 0 * * *'",
    '@every 30s': "'*/30 * * * * *'",
    '@every 120m': "'0 */2 * * *'",
    'CRON_TZ=Asia/Tokyo 0 6 * * *': "'0 6 * * *'",
    '0 9 * april-june Monday': "'0 9 * APR-JUN MON'",
  };
  for (const [cron, equivalent] of Object.entries(cases))
    t.equal(refusalOf(cron)?.split('; use ')[1], equivalent, cron);
  for (const cron of [
    'rate(7 minutes)',
    '@every 1h30m',
    '@every 0s',
    'H 2 * * *',
    '0 12 L-3 * ? *',
    '@reboot',
  ])
    t.match(refusalOf(cron), /; for example, /, cron);
  for (const zone of ['BST', 'EST', 'ist']) t.match(refusalOf('@daily', zone), /is ambiguous/);
});

t.test('an expression that means the same everywhere is accepted', async (t) => {
  const cases = {
    '0 0 12 * * ?': '01-01T12:00',
    '0 0 12 ? * MON-FRI *': '01-01T12:00',
    '0 0 12 ? * 0': '01-03T12:00',
    '0 12 ? * 6-7': '01-02T12:00',
    '0 12 * * sat-sun': '01-02T12:00',
    '0 12 13 * MON': '01-04T12:00',
    '0 12 1-7 * +MON': '01-04T12:00',
    '0 12 * * MON#2': '01-11T12:00',
    '0 12 * * 5L': '01-29T12:00',
    '0 12 L 2 *': '02-28T12:00',
    '0 12 2W * *': '01-01T12:00',
    '@monthly': '02-01T00:00',
  };
  for (const [cron, first] of Object.entries(cases))
    t.same(
      [refusalOf(cron), ...ticksOf(cron, 'UTC', '2027-01-01T00:00Z', 1)],
      [undefined, first],
      cron,
    );
});
