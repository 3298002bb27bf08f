/** The archive flags of `dev`. */
import { defaults } from '../../server/index.js';

export interface ArchiveFlags {
  readonly archive?: string;
  /** Milliseconds. */
  readonly archiveInterval: number;
  /** Milliseconds. */
  readonly archiveRetainAge?: number;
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
