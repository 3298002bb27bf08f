/** Durations such as `500ms`, `1h30m` and `7 days`. Months and years have no fixed length and are rejected. */

const units: readonly (readonly [names: RegExp, milliseconds: number])[] = [
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  // Case matters here: `6M` often means months, and a retention of six minutes would delete data.
  [/^m$/, 60_000],
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
  [/^(w|weeks?)$/i, 604_800_000],
];

/** Whether the text is a number without a unit, which is read as seconds. */
export function lacksUnit(text: string): boolean {
  return /^\d+(\.\d+)?$/.test(text.trim());
}

/** Whole milliseconds, or undefined. Units must be in descending order. */
export function parseDurationMs(input: string): number | undefined {
  const text = lacksUnit(input) ? `${input.trim()}s` : input.trim();
  let totalMs = 0;
  let previousUnitMs = Infinity;
  let parsedLength = 0;
  for (const [term, count, name = ''] of text.matchAll(/(\d+(?:\.\d+)?)\s*([a-z]+)\s*/giy)) {
    const unitMs = units.find(([names]) => names.test(name))?.[1];
    if (unitMs === undefined || unitMs >= previousUnitMs) return undefined;
    totalMs += Number(count) * unitMs;
    previousUnitMs = unitMs;
    parsedLength += term.length;
  }
  const rounded = Math.round(totalMs);
  const isComplete = parsedLength > 0 && parsedLength === text.length;
  return isComplete && Number.isSafeInteger(rounded) ? rounded : undefined;
}

/** Uses the largest unit that divides the duration. */
export function formatDuration(milliseconds: number): string {
  const largestFirst = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000 });
  const [name, unitMs] = largestFirst.find(
    ([, each]) => milliseconds >= each && milliseconds % each === 0,
  ) ?? ['ms', 1];
  return `${milliseconds / unitMs}${name}`;
}
