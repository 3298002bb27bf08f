/** What commands share: their options, and a client for the time of one command. */
import { Command, Option } from 'commander';
import { splitList } from '../../common/parse/address.js';
import { lacksUnit } from '../../common/parse/duration.js';
import { defaultClientPort, parsePeerHosts } from '../../common/parse/host-lists.js';
import { invalidOrigin, parseOrigin } from '../../common/parse/origin.js';
import { parseDuration } from '../../common/parse/setting-values.js';
import { parseTimeOrAge } from '../../common/parse/time.js';
import { hasSecret } from '../../common/secret/secret-variables.js';
import { addressList } from '../../common/settings/syntax.js';
import type { Client } from '../../index.js';
import type { DirectoryClient } from '../../embed/directory/connect.js';
import { LogLogError } from '../../proto/errors.js';
import { isPosition } from '../../proto/position.js';
import { checkLogName } from '../../proto/logs.js';
import type { TargetOptions } from './target.js';
import { callTimeoutMs, targetOf } from './target.js';

export * from '../../common/parse/setting-values.js';
export { callTimeoutMs };

/** The nodes of `loglog dev`. All three, so that commands work while one of them is down. */
export const defaultCluster = ['127.0.0.1:7600', '127.0.0.1:7610', '127.0.0.1:7620'];

/** After a command has failed, its client gets this long to close. */
const closeTimeoutMs = 1000;

/** A day. */
const secondsMax = 86_400;

export interface ClusterOptions extends TargetOptions {
  readonly log?: string | undefined;
}

export interface JsonOption {
  readonly json?: true;
}

export interface NodeOption {
  readonly node?: string;
}

export const clusterOption = () =>
  new Option('--cluster <host:port,...>', 'client addresses of one or more nodes')
    .env('LOGLOG_CLUSTER')
    .default(listedHosts() ?? defaultCluster, "the 'loglog dev' cluster")
    .argParser((text) => addressList(defaultClientPort)(text, hasSecret(process.env)));

/** With the variables of a node that has a secret, commands reach its cluster at the default client port. */
function listedHosts(): string[] | undefined {
  const list = process.env['LOGLOG_PEERS'];
  if (list === undefined || !hasSecret(process.env)) return undefined;
  try {
    const addresses = Object.values(parsePeerHosts(list, true));
    return [...new Set(addresses.map((each) => each.replace(/\d+$/, String(defaultClientPort))))];
  } catch {
    // The node reports its own settings.
    return undefined;
  }
}

export const logOption = (): Option =>
  new Option(
    '--log <name>',
    'use this named log, or _machines, instead of the default log',
  ).argParser(parseLogName);

export const lineageOption = (): Option =>
  new Option(
    '--lineage <number>',
    "fail unless the log has this lineage, as printed by 'loglog end --json'",
  ).argParser(parseOffset);

export const nodeOption = () => new Option('--node <id>', 'read from this node only');

export const jsonOption = () => new Option('--json', 'print one JSON object per line');

/** `limits` names what may take this long; `byDefault` is shown. */
export const timeoutOption = (limits: string, byDefault = 'none') =>
  new Option(
    '--timeout <duration>',
    `timeout for ${limits}, such as 500ms or 2m (default: ${byDefault})`,
  ).argParser(parseDuration);

/** A command that connects to a cluster, and can print its result as JSON. */
export function commandOnCluster(name: string, summary: string): Command {
  return new Command(name).summary(summary).addOption(jsonOption()).addOption(clusterOption());
}

export const logLevels = ['debug', 'info', 'warn', 'error', 'silent'] as const;
export type LogLevel = (typeof logLevels)[number];

export const logLevelOption = (level: LogLevel) =>
  new Option('--log-level <level>', 'minimum level of log messages on standard error')
    .choices(logLevels)
    .argParser(parseLogLevel)
    .default(level);

function parseLogLevel(text: string): LogLevel {
  const name = text.trim().toLowerCase().replace('warning', 'warn');
  const level = logLevels.find((each) => each === name);
  if (level !== undefined) return level;
  throw invalid(`invalid log level '${text}': use one of ${logLevels.join(', ')}`);
}

export interface RetentionOptions {
  readonly retainBytes?: number;
  /** Milliseconds. */
  readonly retainAge?: number;
  /** Bytes. */
  readonly retainFree?: number;
}

/** For `addHelpText('after', …)`. */
export function examples(...commands: readonly string[]): string {
  return ['', commands.length === 1 ? 'Example:' : 'Examples:', ...commands]
    .map((line, index) => (index < 2 ? line : `  ${line}`))
    .join('\n');
}

/**
 * Connects, calls `work` and closes the client whatever happens. `--timeout` limits the wait for
 * the first node; `work` applies it to the rest.
 */
export async function withClient<T>(
  options: ClusterOptions,
  work: (client: Client, attached?: DirectoryClient) => Promise<T>,
): Promise<T> {
  const { client, attached } = await targetOf(options);
  try {
    if (options.log === undefined) return await work(client, attached);
    const named = client.log(options.log);
    await named.ready({ timeoutMs: options.timeout ?? callTimeoutMs });
    return await work(named);
  } finally {
    await client.close({ timeoutMs: closeTimeoutMs });
    await attached?.detach();
  }
}

/** For work without a deadline of its own: aborts the signal after `timeoutMs`, if given. */
export async function withinDeadline<T>(
  timeoutMs: number | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return work(new AbortController().signal);
  const signal = AbortSignal.timeout(timeoutMs);
  try {
    return await work(signal);
  } catch (error) {
    if (!signal.aborted) throw error;
    throw new LogLogError('DEADLINE', `the command timed out after ${timeoutMs} ms`, {
      cause: error,
    });
  }
}

/**
 * Rejects with DEADLINE if `promise` takes longer, and leaves the work behind it running. `what`
 * begins the message, as in "starting the nodes".
 */
export async function orDeadline<T>(
  timeoutMs: number | undefined,
  what: string,
  promise: Promise<T>,
): Promise<T> {
  if (timeoutMs === undefined) return promise;
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => {
      reject(new LogLogError('DEADLINE', `${what} timed out after ${timeoutMs} ms`));
    }, timeoutMs);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

export function parseLogName(text: string): string {
  checkLogName(text);
  return text;
}

export function parseOrigins(list: string, { allowsAny }: { allowsAny: boolean }): string[] {
  return splitList(list).map((text) => {
    const origin = parseOrigin(text);
    if (origin === undefined || (origin === '*' && !allowsAny)) throw invalid(invalidOrigin(text));
    return origin;
  });
}

export function parsePort(text: string): number {
  return parseCount('port', text, 65_535);
}

export function parseNodes(text: string): number {
  if (/^[1357]$/.test(text)) return Number(text);
  throw invalid(`a cluster must have 1, 3, 5 or 7 nodes, got '${text}'`);
}

/** `name` is that of the value, for the message. */
export function parseCount(name: string, text: string, max: number): number {
  const count = /^\d+$/.test(text) ? Number(text) : 0;
  if (count >= 1 && count <= max) return count;
  throw invalid(`${name} must be an integer between 1 and ${max}, got '${text}'`);
}

export function parseSeconds(text: string): number {
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : 0;
  if (seconds > 0 && seconds <= secondsMax) return seconds;
  throw invalid(`seconds must be a number above 0 and at most ${secondsMax}, got '${text}'`);
}

/** A bare number means seconds, but `election-timeout: 500` is usually meant as milliseconds. */
export function missingUnitWarning(option: Option, text: string): string | undefined {
  if (!option.flags.endsWith('<duration>') || !lacksUnit(text) || Number(text) === 0)
    return undefined;
  const count = text.trim();
  return `${option.name()} has no unit and is read as ${count} seconds; add one, as in ${count}ms or ${count}s`;
}

export function parseTime(text: string): Date {
  const time = new Date(parseTimeOrAge(text, Date.now()) ?? Number.NaN);
  if (!Number.isNaN(time.getTime())) return time;
  throw invalid(
    `invalid time '${text}': use an age with a unit (10m), a valid ISO 8601 date (2026-01-31, ` +
      '2026-01-31T12:00+01:00) or a Unix time',
  );
}

export function parseOffset(text: string): number {
  const offset = /^\d+$/.test(text) ? Number(text) : Number.NaN;
  if (Number.isSafeInteger(offset)) return offset;
  const message = `offset must be an integer between 0 and 2^53 - 1, got '${text}'`;
  throw new LogLogError('OFFSET_INVALID', message);
}

/** A position or an offset. */
export function parsePlace(text: string): string | number {
  if (isPosition(text)) return text;
  if (!text.startsWith('p')) return parseOffset(text);
  const message = `a position is 'p' and 40 digits or letters, as printed by 'loglog end --position'; got '${text}'`;
  throw new LogLogError('OFFSET_INVALID', message);
}

/** Like `parsePlace`, or 'start' or 'end'. */
export function parsePosition(text: string): string | number {
  return text === 'start' || text === 'end' ? text : parsePlace(text);
}

export function parseLimit(text: string): number {
  const limit = /^\d+$/.test(text) ? Number(text) : 0;
  if (Number.isSafeInteger(limit) && limit >= 1) return limit;
  throw new LogLogError('LIMIT_INVALID', `limit must be a positive integer, got '${text}'`);
}

export function invalid(message: string): LogLogError {
  return new LogLogError('CONFIG_INVALID', message);
}

const defaultCommands = new WeakMap<Command, Command>();

/** Adds the subcommand that runs if none is named. Commander does not reveal which one that is. */
export function withDefault(parent: Command, command: Command): Command {
  defaultCommands.set(parent, command);
  return parent.addCommand(command, { isDefault: true });
}

/** The options that may follow the command's name. */
export function optionsAfter(command: Command): readonly Option[] {
  return [...command.options, ...(defaultCommands.get(command)?.options ?? [])];
}
