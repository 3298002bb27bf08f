/** Numbers and times for display. */
export { formatElapsed as duration } from '../../common/wording.js';

export const absent = '–';

/** In UTC, like the command line and the logs of the nodes. */
export function timestamp(timeMs: number): string {
  return new Date(timeMs).toISOString().replace('T', ' ').slice(0, -1);
}

/** An application chooses the times of its jobs, which may be beyond the range of dates. */
export function timeToSeconds(timeMs: number | undefined): string {
  if (timeMs === undefined || Number.isNaN(new Date(timeMs).getTime())) return absent;
  return timestamp(timeMs).slice(0, -'.000'.length);
}
