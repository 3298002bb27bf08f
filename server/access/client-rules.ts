/** What a client may do at a node. */
import { canonicalName } from '../../common/stream-names.js';
import { machineLogName } from '../../proto/machine-log.js';
import { isLogName } from '../../proto/logs.js';

/** Every client may ask for the status of a node; `observe` adds its metrics. `delete` concerns only HTTP streams. */
export const rights = ['read', 'append', 'delete', 'admin', 'observe'] as const;
export type Right = (typeof rights)[number];

/** At a node. Absent: as much as it can take. */
export interface ClientLimits {
  readonly connections?: number;
  /** Writers and readers that are open at a time. */
  readonly streams?: number;
  /** Counts entry bytes in both directions. */
  readonly bytesPerSecond?: number;
  readonly appendsPerSecond?: number;
}

export interface ClientRules {
  readonly name: string;
  readonly rights: ReadonlySet<Right>;
  /** Paths, each with those below it, or prefixes that end in `*`. The client can use only these streams, over HTTP. */
  readonly streams?: readonly string[];
  /** Log names, optionally followed by `$`, prefixes that end in `*`, or `defaultLog`. The rights apply to these logs only. */
  readonly logs?: readonly string[];
  readonly limits: ClientLimits;
}

/** Who signs the JSON web tokens that are accepted. */
export interface JwtRules {
  /** The address or the file of a JSON web key set. */
  readonly keys: string;
  readonly issuer: string;
  readonly audience: string;
}

export interface AccessRules {
  /** By name, as in the certificate or the JSON web token. */
  readonly clients: ReadonlyMap<string, ClientRules>;
  /** By the SHA-256 of their tokens, in hexadecimal. */
  readonly tokens: ReadonlyMap<string, ClientRules>;
  readonly jwt?: JwtRules;
}

export function isRight(value: unknown): value is Right {
  return rights.some((right) => right === value);
}

/** Stands for the default log. No named log starts with an underscore. */
export const defaultLog = '_default';

/** The name under which rules grant a log. The reserved log has the permissions of the default log. */
export function permissionName(log: string): string {
  return log === machineLogName ? defaultLog : log;
}

export const everyLog = '*';

/** An empty name is invalid, so that a missing value in a template does not grant every log. */
export function isLogPattern(value: unknown): value is string {
  if (value === defaultLog || value === everyLog) return true;
  return (
    typeof value === 'string' && !value.startsWith('_') && isLogName(value.replace(/[$*]$/, ''))
  );
}

/** The end of a denial, for an operator who took a name for a prefix. */
export const namesAreExact = 'names are exact, and a prefix ends in *';

/** A name that ends in a separator was meant as a prefix, and would grant nothing. Returns advice for such a name. */
export function prefixAdvice(name: string): string | undefined {
  return /[-_.:]$/.test(name) ? `${namesAreExact}: write '${name}*'` : undefined;
}

/** Without `logs`, only the rights of operators extend beyond the default log. */
export function coversLog({ logs }: ClientRules, right: Right, log: string): boolean {
  if (logs === undefined) return log === defaultLog || right === 'admin' || right === 'observe';
  return logs.some((pattern) => matchesLog(pattern, log));
}

function matchesLog(pattern: string, log: string): boolean {
  if (pattern.endsWith('*')) return log.startsWith(pattern.slice(0, -1));
  return pattern === log || pattern === `${log}$`;
}

export function coversStream({ streams }: ClientRules, path: string): boolean {
  if (streams === undefined) return true;
  const name = canonicalName(path);
  return streams.some((pattern) => matchesStream(pattern, name));
}

function matchesStream(pattern: string, name: string): boolean {
  if (pattern.endsWith('*')) return name.startsWith(canonicalName(pattern.slice(0, -1)));
  const granted = canonicalName(pattern);
  return name === granted || name.startsWith(granted.endsWith('/') ? granted : `${granted}/`);
}

/** Whether the client may know the log's name and status. It needs that of the default log to connect. */
export function seesLog(rules: ClientRules, log: string): boolean {
  return log === defaultLog || [...rules.rights].some((right) => coversLog(rules, right, log));
}
