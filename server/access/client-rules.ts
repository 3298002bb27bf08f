/** What a client may do at a node. */
import { canonicalName } from '../../common/stream-names.js';
import { isLogName } from '../../proto/logs.js';

/** Every client may ask for the status of a node; `observe` adds its metrics. */
export const rights = ['read', 'append', 'admin', 'observe'] as const;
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
  /** Begins of the names of streams. A client that has them uses these streams over HTTP, and nothing else. */
  readonly streams?: readonly string[];
  /** Prefixes of log names, exact names that end in `$`, `defaultLog` or `everyLog`. The rights apply to these logs only. */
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

export const everyLog = '*';

/** An empty prefix is invalid, so that a missing value in a template does not grant every log. */
export function isLogPrefix(value: unknown): value is string {
  if (value === defaultLog || value === everyLog) return true;
  return typeof value === 'string' && isLogName(value.replace(/\$$/, ''));
}

/** Without `logs`, only the rights of operators extend beyond the default log. */
export function coversLog({ logs }: ClientRules, right: Right, log: string): boolean {
  if (logs === undefined) return log === defaultLog || right === 'admin' || right === 'observe';
  return logs.some((prefix) => matchesLog(prefix, log));
}

function matchesLog(prefix: string, log: string): boolean {
  return prefix === everyLog || `${log}$`.startsWith(prefix);
}

/** Returns the entry that grants a log although it looks like the name of another, as `orders` grants `orders2`. */
export function looseLogPrefix({ logs }: ClientRules, log: string): string | undefined {
  const matches = logs?.filter((prefix) => matchesLog(prefix, log));
  return matches?.every((prefix) => prefix !== log && /[a-z0-9]$/.test(prefix))
    ? matches[0]
    : undefined;
}

/** Returns the entry that grants a stream although it ends inside a word, as `users/1` grants `users/10`. */
export function looseStreamPrefix({ streams }: ClientRules, path: string): string | undefined {
  if (streams === undefined) return undefined;
  const name = canonicalName(path);
  const matches = streams
    .map((prefix) => canonicalName(prefix))
    .filter((prefix) => name.startsWith(prefix));
  const endsInsideWord = ({ length }: string): boolean =>
    /^[a-z0-9]{2}$/i.test(name.charAt(length - 1) + name.charAt(length));
  return matches.every(endsInsideWord) ? matches[0] : undefined;
}

export function coversStream({ streams }: ClientRules, path: string): boolean {
  if (streams === undefined) return true;
  const name = canonicalName(path);
  return streams.some((prefix) => name.startsWith(canonicalName(prefix)));
}

/** Whether the client may know the log's name and status. It needs that of the default log to connect. */
export function seesLog(rules: ClientRules, log: string): boolean {
  return log === defaultLog || [...rules.rights].some((right) => coversLog(rules, right, log));
}
