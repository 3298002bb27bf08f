/** Numbers and times for display. */
import type { Retention } from '../backend/console-messages.js';

export const absent = '–';

function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Number(value.toPrecision(3));
}

export function size(bytes: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  const power = Math.floor(Math.log2(Math.max(1, bytes)) / 10);
  return `${rounded(bytes / 1024 ** power)} ${units[power]}`;
}

export function duration(ms: number): string {
  if (ms < 1000) return `${rounded(ms)} ms`;
  if (ms < 120_000) return `${rounded(ms / 1000)} s`;
  if (ms < 7_200_000) return `${Math.round(ms / 60_000)} min`;
  if (ms < 172_800_000) return `${Math.round(ms / 3_600_000)} h`;
  return `${Math.round(ms / 86_400_000)} days`;
}

/** In UTC, like the command line and the logs of the nodes. */
export function timestamp(timeMs: number): string {
  return new Date(timeMs).toISOString().replace('T', ' ').slice(0, -1);
}

export function retentionText(retention: Retention): string {
  const { retainBytes, retainAgeMs, retainFreeBytes, archiveRetainAgeMs } = retention;
  const limits = [
    retainBytes && size(retainBytes),
    retainAgeMs && duration(retainAgeMs),
    retainFreeBytes && `${size(retainFreeBytes)} free`,
    archiveRetainAgeMs && `${duration(archiveRetainAgeMs)} in the archive`,
  ];
  return limits.filter(Boolean).join(', ') || 'Unlimited';
}
