/** The archive flags of `serve` and `dev`. */
import type { Option } from 'commander';
import { defaults } from '../../server/index.js';
import { flagOf } from './serve-options.js';

export interface ArchiveFlags {
  readonly archive?: string;
  /** Milliseconds. */
  readonly archiveInterval: number;
  /** Milliseconds. */
  readonly archiveRetainAge?: number;
}

export function archiveOptions(): Option[] {
  return (['archive', 'archiveIntervalMs', 'archiveRetainAgeMs'] as const).map(flagOf);
}

/** The same settings as arguments of `serve`. */
export function archiveArguments({
  archive,
  archiveInterval,
  archiveRetainAge,
}: ArchiveFlags): string[] {
  return [
    ...(archive === undefined ? [] : ['--archive', archive]),
    ...(archiveInterval === defaults.archiveIntervalMs
      ? []
      : ['--archive-interval', `${archiveInterval}ms`]),
    ...(archiveRetainAge === undefined ? [] : ['--archive-retain-age', `${archiveRetainAge}ms`]),
  ];
}
