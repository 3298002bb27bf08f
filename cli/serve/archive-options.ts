/** The archive flags of `serve` and `dev`. */
import { Option } from 'commander';
import { formatDuration } from '../../common/parse/duration.js';
import { defaults, parseArchiveOption } from '../../server/index.js';
import { parseAge, parseDuration } from '../shared/command-options.js';

export interface ArchiveFlags {
  readonly archive?: string;
  /** Milliseconds. */
  readonly archiveInterval: number;
  /** Milliseconds. */
  readonly archiveRetainAge?: number;
}

/** The archive flags, keyed by the option names of `Node.start`. */
export function archiveOptions(): Record<
  'archive' | 'archiveIntervalMs' | 'archiveRetainAgeMs',
  Option
> {
  const option = (flags: string, what: string): Option =>
    new Option(flags, what).helpGroup('Archive (retention then only frees disk space):');
  const { archiveIntervalMs } = defaults;
  return {
    archive: option(
      '--archive <url>',
      "copy the log to s3://bucket/prefix or file:///path; 'off' ends archiving",
    ).argParser(parseArchiveOption),
    archiveIntervalMs: option('--archive-interval <duration>', 'how often new entries are uploaded')
      .default(archiveIntervalMs, formatDuration(archiveIntervalMs))
      .argParser(parseDuration),
    archiveRetainAgeMs: option(
      '--archive-retain-age <duration>',
      'maximum entry age in the archive, such as 365d',
    ).argParser(parseAge),
  };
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
