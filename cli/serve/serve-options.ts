/** The flags of `loglog serve`, made from the table of settings. */
import { Option } from 'commander';
import { formatDuration } from '../../common/parse/duration.js';
import { parsePath } from '../../common/paths.js';
import { hasSecret } from '../../common/secret/secret-variables.js';
import type { Setting, SettingName } from '../../common/settings/table.js';
import { settingRows, settingTable } from '../../common/settings/table.js';
import type { LogLevel } from '../shared/command-options.js';
import { logLevelOption, parseOrigins, timeoutOption } from '../shared/command-options.js';
import type { ConsoleFlags } from './serve-console.js';
import type { StreamsFlags } from './serve-streams.js';
import { parseThreads, streamsPort } from './serve-streams.js';

/** These flags depend on other parts of the command line. */
const refinements: Partial<Record<SettingName, (option: Option) => Option>> = {
  streams: (option) => option.preset(`127.0.0.1:${streamsPort}`),
  streamsOrigins: (option) => option.argParser((list) => parseOrigins(list, { allowsAny: true })),
  streamsThreads: (option) => option.argParser(parseThreads),
  consoleOrigins: (option) => option.argParser((list) => parseOrigins(list, { allowsAny: false })),
  logLevel: () => logLevelOption('info'),
  timeout: () => timeoutOption('startup'),
};

const inMebibytes = (bytes: number): string => `${bytes / 2 ** 20}MiB`;

export function flagOf(name: SettingName): Option {
  const { flag, help, heading, parse, integer }: Setting = settingTable[name];
  const option = new Option(flag, help);
  if (heading !== undefined) option.helpGroup(heading);
  if (parse === 'path') option.argParser(parsePath);
  else if (!option.isBoolean()) option.argParser((text) => parse?.(text, hasSecret(process.env)));
  const value = integer?.default ?? 0;
  const shown = flag.endsWith('<duration>') ? formatDuration : inMebibytes;
  // The defaults 0 and Infinity turn a limit off, and are not shown.
  if (value > 0 && value < Infinity) option.default(value, shown(value));
  return refinements[name]?.(option) ?? option;
}

const rows = settingRows.filter(([, { acceptedBy, flag }]) => acceptedBy.serve && flag !== '');

/** The flags that configure the node, keyed by the option names of `Node.start`. */
export const nodeOptions: Readonly<Record<string, Option>> = Object.fromEntries(
  rows.flatMap(([name, { acceptedBy }]) => (acceptedBy.start ? [[name, flagOf(name)]] : [])),
);

/** For the process around the node. */
export const processOptions = rows.flatMap(([name, row]) =>
  row.acceptedBy.start ? [] : flagOf(name),
);

export interface ProcessOptions extends StreamsFlags, ConsoleFlags {
  /** Streams are kept there, too. */
  readonly data: string;
  readonly logLevel: LogLevel;
  /** Milliseconds. */
  readonly timeout?: number;
}
