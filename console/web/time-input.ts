/** The times that a user can go to. */

/** Returns the ISO 8601 form of a date with an optional time and zone. Undefined if there is no such time. */
export function isoTimeOf(text: string): string | undefined {
  const [, date, clock = '00:00', zone = 'Z'] =
    /^(\d{4}-\d\d-\d\d)(?:[ T]([\d:.]+)(Z|[+-][\d:]+)?)?$/.exec(text) ?? [];
  const time = `${date}T${clock}${zone}`;
  if (date === undefined || !(Date.parse(time) >= 0)) return undefined;
  // The parser moves 30 February into March.
  return new Date(date).toISOString().startsWith(date) ? time : undefined;
}
