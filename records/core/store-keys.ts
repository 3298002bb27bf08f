/** The keys of the store. They are a stored format. */
import { createHash } from 'node:crypto';

export const rootKey = 'root';

/** The first character of every other key. */
export const prefixes = {
  queueByName: 'n',
  queue: 'q',
  session: 's',
  lock: 'l',
  /** The keys of applications. */
  key: 'k',
  expiry: 'x',
  garbage: 'g',
} as const;

export const jobStates = [
  'waiting',
  'prioritized',
  'delayed',
  'active',
  'waiting-children',
  'completed',
  'failed',
] as const;

export type JobState = (typeof jobStates)[number];

/** The character after the prefix of a queue. Each state is an index of job IDs, in the order of their turns. */
export const sections = {
  waiting: 'W',
  prioritized: 'P',
  delayed: 'D',
  active: 'A',
  'waiting-children': 'H',
  completed: 'C',
  failed: 'F',
  job: 'j',
  data: 'd',
  attachment: 'a',
  deduplication: 'k',
  scheduler: 's',
  schedulersByTime: 't',
  events: 'e',
  eventResults: 'r',
  metrics: 'm',
} as const;

/** The character after the prefix of a job's attachments: its log, its children by their outcome, and the job that follows it. */
export const attachments = {
  logs: 'l',
  unprocessed: 'u',
  processed: 'p',
  ignored: 'i',
  failed: 'f',
  successor: 's',
} as const;

export type Attachment = keyof typeof attachments;

/** A non-negative integer in base 36 after its number of digits, so that text order is numeric order. */
export function sortable(value: number): string {
  const digits = value.toString(36);
  return digits.length.toString(36) + digits;
}

/** Reads a `sortable` number at a position of a key. */
export function numberAt(key: string, at: number): { value: number; end: number } {
  const end = at + 1 + Number.parseInt(key.charAt(at), 36);
  return { value: Number.parseInt(key.slice(at + 1, end), 36), end };
}

/** Orders the children of a parent, so that a number can be a cursor. It is never 0, which ends a scan. */
export function childHash(jobKey: string): number {
  return 1 + textHash(jobKey);
}

/** The first 48 bits of its SHA-256. */
export function textHash(text: string): number {
  return createHash('sha256').update(text).digest().readUIntBE(0, 6);
}

/** The least text after all keys with this prefix, whose last character must not be the largest. */
export function endOf(prefix: string): string {
  return prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
}
