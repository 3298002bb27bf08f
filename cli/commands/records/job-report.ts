/** How `loglog jobs` prints queues and jobs. Names, data and errors are untrusted text. */
import { printable } from '../../../common/printable.js';
import { formatElapsed, formatSize, queueName } from '../../../common/wording.js';
import type { QueueSummary } from '../../../proto/job-summary.js';
import type { JobDetails, JobRow } from '../../../records/inspector.js';
import { jobStates } from '../../../records/inspector.js';
import { formatTable } from '../../shared/output.js';
import type { Table } from './record-command.js';

/** How much of a job's data or result the text output shows. */
const previewLengthMax = 2000;

/** The reverse of `queueName`. */
export function storedName(queue: string): string {
  return queue.includes(':') ? queue : `bull:${queue}`;
}

export const queueTable: Table<QueueSummary> = {
  titles: ['queue', ...jobStates, 'oldest wait'],
  none: 'there are no queues',
  leftCount: 1,
  rows: ({ name, counts, oldestWaitMs, paused }) => [
    [
      queueName(name),
      ...jobStates.map((state) => String(counts[state] ?? 0)),
      oldestWaitMs === 0 ? '-' : formatElapsed(oldestWaitMs),
      ...(paused ? ['paused'] : []),
    ],
  ],
};

export function jobTable(none: string): Table<JobRow> {
  return {
    titles: ['id', 'name', 'state', 'attempts', 'time', 'error'],
    none,
    rows(job) {
      const started = job.state === 'active' ? job.processedOn : undefined;
      const time = timeText(job.finishedOn ?? job.dueOn ?? started ?? job.timestamp);
      const error = job.state === 'completed' ? undefined : job.failedReason;
      return [[job.id, job.name, job.state, String(job.attemptsMade), time, error ?? '']];
    },
  };
}

export function jobLines(job: JobDetails): string[] {
  const { parent, stacktrace, logs, logCount } = job;
  const time = (timeMs: number | undefined): string | undefined =>
    timeMs === undefined ? undefined : timeText(timeMs);
  const facts = {
    job: job.id,
    queue: queueName(job.queue),
    name: job.name,
    state: job.state,
    attempts: `${job.attemptsMade} (limit ${job.attemptsMax})`,
    added: time(job.timestamp),
    due: time(job.dueOn),
    started: time(job.processedOn),
    finished: time(job.finishedOn),
    worker: job.processedBy,
    parent: parent && `${queueName(parent.queue)} ${parent.id}`,
    children: job.children === 0 ? undefined : String(job.children),
    data: preview(job.data),
    options: preview(job.options),
    progress: preview(job.progress),
    result: preview(job.returnValue),
    error: job.failedReason,
  };
  const rows = Object.entries(facts).flatMap(([name, value]) => (value ? [[name, value]] : []));
  const earlier =
    stacktrace.length > 1 ? ` (the last of ${stacktrace.length}; use --json for all)` : '';
  const omitted = logCount > logs.length ? ` (the last ${logs.length} of ${logCount} rows)` : '';
  return [
    ...formatTable(rows, 2),
    ...section(`stack trace${earlier}`, stacktrace.at(-1)?.split('\n') ?? []),
    ...section(`log${omitted}`, logs),
  ];
}

export function jobJson({ data, options, progress, returnValue, ...job }: JobDetails): string {
  const fields = Object.entries({ data, options, progress, returnValue });
  const parsed = fields.map(([name, json]) => [name, json && parsedOrText(json)]);
  return printable(JSON.stringify({ ...job, ...Object.fromEntries(parsed) }));
}

/** The indentation keeps a stored line from passing for one of ours. */
function section(title: string, lines: readonly string[]): string[] {
  if (lines.length === 0) return [];
  return ['', `${title}:`, ...lines.map((line) => `  ${printable(line)}`)];
}

function preview(json: string | undefined): string | undefined {
  if (json === undefined || json.length <= previewLengthMax) return json;
  const size = formatSize(Buffer.byteLength(json));
  return `${json.slice(0, previewLengthMax).toWellFormed()}… (${size}; use --json for all)`;
}

function timeText(timeMs: number): string {
  return new Date(timeMs).toISOString();
}

function parsedOrText(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    return json;
  }
}
