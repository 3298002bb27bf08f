/** Between BullMQ's jobs and options and those of the machine. BullMQ passes on much of what its users give it. */
import type { JobJson, JobsOptions, KeepJobs, RepeatableOptions } from 'bullmq';
import { farExceeds } from '../../../common/json-length.js';
import type { ParentReference } from '../state/job-record.js';
import { fieldBytesMax, msMax } from '../../core/limits.js';
import type { NewJob } from '../state/new-job.js';
import type { RequestOf } from '../../operations.js';
import type { JobWithData } from '../state/reads.js';
import type { Scheduler, SchedulerSettings } from '../state/scheduler-record.js';
import { invalidArgument } from './errors.js';

/** BullMQ's flag on a parent reference for each behavior. */
const failureFlags = { fail: 'fpof', continue: 'cpof', ignore: 'idof', remove: 'rdof' } as const;

/** A whole number in the machine's range. NaN stays, and is refused with the name of its field. */
export function whole(value: number): number {
  return Math.min(Math.max(Math.ceil(value), 0), msMax);
}

/** Zero, negative values and NaN switch an option off. */
export function positive(value: number | null | undefined): number | undefined {
  return Number(value) > 0 ? whole(Number(value)) : undefined;
}

/** Returns the value. The machine checks the exact size of its JSON text. */
export function encodable<Value>(field: string, value: Value, bytesMax: number): Value {
  if (!farExceeds(value, bytesMax)) return value;
  const message = `${field} may have at most ${bytesMax} bytes, got several times as many`;
  throw invalidArgument(message, { limit: bytesMax });
}

/** Null options are dropped, as with Redis. JSON would also turn `attempts: Infinity` into null, and so into no retries. */
function optionsJsonOf(options: object): string {
  encodable('options', options, fieldBytesMax);
  try {
    const json = JSON.stringify(options);
    if (!json.includes('null')) return json;
  } catch {
    // Redis stores a BigInt as a number. Any other error is thrown again below.
  }
  return JSON.stringify(options, (_, value: unknown) => {
    if (typeof value === 'bigint') return Number(value);
    return value === Infinity ? Number.MAX_SAFE_INTEGER : (value ?? undefined);
  });
}

export function newJobOf(json: JobJson, id: string | undefined, hasChildren?: boolean): NewJob {
  const { delay, priority, lifo, deduplication } = json.opts as JobsOptions;
  return {
    id: id ? String(id) : undefined,
    name: String(json.name ?? ''),
    data: json.data ?? '{}',
    options: optionsJsonOf(json.opts),
    timestamp: whole(json.timestamp),
    delay: positive(delay),
    priority: priority ? Number(priority) : undefined,
    lifo: lifo ? true : undefined,
    hasChildren,
    parent: json.parent && parentReferenceOf(json.parent),
    scheduler: json.repeatJobKey,
    deduplication: deduplication
      ? {
          id: String(deduplication.id),
          ttl: positive(deduplication.ttl),
          extend: Boolean(deduplication.extend),
          replace: Boolean(deduplication.replace),
          reschedule: Boolean(deduplication.reschedule),
          keepLastIfActive: Boolean(deduplication.keepLastIfActive),
        }
      : undefined,
  };
}

function parentReferenceOf(parent: NonNullable<JobJson['parent']>): ParentReference {
  const behaviors = Object.keys(failureFlags) as (keyof typeof failureFlags)[];
  const onFailure = behaviors.find((behavior) => parent[failureFlags[behavior]]);
  return { queue: parent.queueKey, id: String(parent.id), onFailure };
}

export function jobJsonOf({ job, data }: JobWithData): JobJson {
  const { id, parent, scheduler } = job;
  const opts = JSON.parse(job.options) as JobsOptions;
  const json = {
    id,
    name: job.name,
    data,
    // The machine has chosen the time of a scheduler's job after BullMQ prepared its options.
    opts: scheduler === undefined ? opts : { ...opts, jobId: id, delay: firstDelayOf(job) },
    progress: job.progress === undefined ? 0 : (JSON.parse(job.progress) as unknown),
    delay: job.delay ?? 0,
    priority: job.priority ?? 0,
    timestamp: job.timestamp,
    attemptsStarted: job.attemptsStarted ?? 0,
    attemptsMade: job.attemptsMade ?? 0,
    stalledCounter: job.stalls ?? 0,
    finishedOn: job.finishedOn,
    processedOn: job.processedOn,
    processedBy: job.processedBy,
    repeatJobKey: scheduler,
    deduplicationId: job.deduplicationId,
    failedReason: job.failedReason,
    deferredFailure: job.deferredFailure,
    stacktrace: job.stacktrace,
    returnvalue: job.returnValue,
    parentKey: parent && `${parent.queue}:${parent.id}`,
    parent: parent && {
      id: parent.id,
      queueKey: parent.queue,
      ...(parent.onFailure && { [failureFlags[parent.onFailure]]: true }),
    },
  };
  return json as JobJson;
}

/** The ID of a scheduler's job ends with its time. */
function firstDelayOf({ id, timestamp }: JobWithData['job']): number {
  return Math.max(0, Number(id.slice(id.lastIndexOf(':') + 1)) - timestamp) || 0;
}

export function retentionOf(
  setting: boolean | number | KeepJobs | undefined,
): RequestOf<'finish'>['keep'] {
  const given: { count?: number; age?: number; limit?: number } =
    typeof setting === 'number'
      ? { count: setting }
      : setting === true
        ? { count: 0 }
        : setting || {};
  const { count = -1, age = -1 } = given;
  return {
    count: count !== null && count >= 0 ? whole(count) : undefined,
    ageMs: age !== null && age >= 0 ? whole(age * 1000) : undefined,
    limit: positive(given.limit),
  };
}

function truncationNote(text: string): string {
  return `... [truncated from ${Buffer.byteLength(text)} bytes]`;
}

/** The result has at most `lengthMax` characters, including a note if it is truncated. */
function shortened(text: string, lengthMax: number): string {
  if (text.length <= lengthMax) return text;
  const note = truncationNote(text);
  return text.slice(0, lengthMax - note.length).toWellFormed() + note;
}

/** A long row is truncated, because logging must not fail a job. */
export function logRowOf(given: string | undefined): string {
  const row = String(given ?? '');
  if (Buffer.byteLength(row) <= fieldBytesMax) return row;
  const note = truncationNote(row);
  // It encodes whole characters only.
  const { read } = new TextEncoder().encodeInto(row, new Uint8Array(fieldBytesMax - note.length));
  return row.slice(0, read) + note;
}

/** A failure must be recorded however long its texts are, so they are shortened, and the oldest traces are dropped. */
export function failureOf(
  fields: { failedReason?: unknown; stacktrace?: string } | undefined,
): RequestOf<'retry'>['failure'] {
  if (fields === undefined) return undefined;
  const { failedReason, stacktrace } = fields;
  const lengthMax = Math.floor(fieldBytesMax / 3);
  const text = typeof failedReason === 'string' ? failedReason : JSON.stringify(failedReason);
  const reason = text && shortened(text, lengthMax);
  if (stacktrace === undefined || stacktrace.length <= lengthMax) return { reason, stacktrace };
  // An escape takes up to six characters.
  const traces = (JSON.parse(stacktrace) as unknown[]).map((each) =>
    JSON.stringify(shortened(String(each), Math.floor(lengthMax / 8))),
  );
  let length = traces.reduce((sum, each) => sum + each.length + 1, 1);
  while (length > lengthMax) length -= (traces.shift()?.length ?? 0) + 1;
  return { reason, stacktrace: `[${traces.join()}]` };
}

export function schedulerSettingsOf(
  given: RepeatableOptions,
  data: string | undefined,
  template: JobsOptions,
): SchedulerSettings {
  return {
    name: String(given.name),
    data: data ?? '{}',
    options: optionsJsonOf(template),
    pattern: given.pattern || undefined,
    tz: given.tz || undefined,
    every: given.every ? Math.ceil(given.every) : undefined,
    offset: positive(given.offset),
    startDate: positive(given.startDate),
    endDate: positive(given.endDate),
    limit: positive(given.limit),
  };
}

export function iterationOf(
  timeMs: number | undefined,
  options: JobsOptions,
): RequestOf<'upsertScheduler'>['next'] {
  return {
    timeMs: positive(timeMs),
    options: optionsJsonOf(options),
    priority: options.priority ? Number(options.priority) : undefined,
    lifo: Boolean(options.lifo),
  };
}

/** The fields from which BullMQ builds the description of a job scheduler. */
export function schedulerFieldsOf(scheduler: Scheduler): Record<string, string> {
  const { data, options, ...settings } = scheduler.settings;
  const fields = {
    ...settings,
    ic: scheduler.iterations,
    offset: scheduler.offsetMs,
    data: data === '{}' ? undefined : data,
    opts: options === '{}' ? undefined : options,
  };
  return Object.fromEntries(
    Object.entries(fields).flatMap(([key, value]) =>
      value === undefined ? [] : [[key, String(value)]],
    ),
  );
}
